// What stands behind the pointers of the C interface, and the calls that the
// classic and the handle-based interface share. None of them throws beyond
// std::bad_alloc; errors are noted with Fail().
#ifndef KV739_CLIENT_HANDLE_H_
#define KV739_CLIENT_HANDLE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "client/api/results.h"
#include "client/engine/operation.h"
#include "client/lib739kv.h"
#include "client/runtime/background.h"
#include "client/runtime/client.h"
#include "kv/cluster/find_security.h"
#include "kv/request/transaction.h"

// Every call takes its own reference, so that a close beside it frees nothing
// that it still uses.
struct kv739_client {
  std::shared_ptr<kv739::client::Client> client;
  bool holds_view = false;  // it renews and closes Client::view()
};

namespace kv739::client {

// What all calls on a handle have in common, before their request is made.
int Enter(kv739_client* handle, int timeout_ms, bool synchronous,
          std::shared_ptr<Client>* client);

// A client for the cluster that `config` means, as kv739_open says.
int OpenClient(const char* config, const Client::Options& options,
               const kv::ClientSecurity& security,
               std::shared_ptr<Client>* client);

// Rejects a struct of a later header that uses fields beyond `known_size`.
// `name` is for the message.
int CheckStructSize(const void* from, size_t size, size_t least_size,
                    size_t known_size, const char* name);
// KV739_OK when the client may be used here with this timeout.
int CheckUse(const Client* client, int timeout_ms, bool synchronous);
// The same for a call of a watch or lock that waits up to `wait_ms`, and sets
// *until to the end of that time.
int CheckWaitUse(const Client* client, int wait_ms, Instant* until);
// Copies bytes of the program. `name` is for the message.
int CopyBytes(const void* data, size_t length, size_t limit, const char* name,
              std::string* to);
// KV739_OK if the program's buffers hold a listed key of `length` bytes.
int CheckListedKey(size_t length, size_t max_listed_key);
// Returns the code, and notes an error with Fail().
int Report(Outcome outcome);

// What a program gets of an operation that was done.
std::unique_ptr<kv739_result> MakeResult(Operation* operation);
// The code of an operation that has ended. Notes an error with Fail();
// otherwise sets *result unless that is null.
int Collect(Operation* operation, kv739_result** result);

// Submits the operation: KV739_OK, or an error and it is never finished.
int Start(Client* client, const std::shared_ptr<Operation>& operation,
          int timeout_ms);
// Runs a request to its end, which may be an error.
std::shared_ptr<Operation> RunSync(Client* client, kv::Request&& request,
                                   int timeout_ms);

// Waits a moment for it. If it fails, the view ends with its time to live.
void CloseView(Client* client);

// Die, Start or Leave of a client.
using ServerCall =
    std::function<int(Client*, const std::string&, bool, int, std::string*)>;
int RunOnServer(Client* client, const ServerCall& call, const char* server,
                int flag, int timeout_ms);

}  // namespace kv739::client

#endif  // KV739_CLIENT_HANDLE_H_
