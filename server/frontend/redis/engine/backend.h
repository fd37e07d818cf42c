// The cluster and the clock, as the Redis front end uses them. The listener
// implements this with the dispatcher, and tests with a fake.
//
// Threads: the listener's, unless noted. Callbacks run there too, never inside
// the call. Those that are pending when the listener stops are dropped.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_BACKEND_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_BACKEND_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/base/types.h"
#include "kv/request/request.h"
#include "server/frontend/redis/protocol/reply.h"
#include "server/request/dispatcher.h"

namespace kv739::redis {

// Who sends the commands of a connection. AUTH replaces it as a whole.
struct Identity {
  server::Sender sender;
  // Set if the connection may not write because of its host: the error.
  std::string write_denial;
};

struct EngineOptions {
  // How long a command is retried while the cluster makes no progress.
  absl::Duration timeout = absl::Milliseconds(1800);
  uint32_t max_key_bytes = kv::kMaxKeyBytes;
  uint32_t max_value_bytes = kv::kMaxValueBytes;
  // Of one command: for the values that it holds, and again for its reply.
  size_t max_command_bytes = kMaxReplyBytes;
  size_t read_memory = 128 << 20;   // of all commands; see ReadBudget
  server::Access::GetMap map = {};  // for namespaces; any thread
};

class Backend {
 public:
  using Done = absl::AnyInvocable<void(kv::Result)>;
  using Task = absl::AnyInvocable<void()>;

  virtual ~Backend() = default;

  // For permission checks, on any thread.
  virtual const server::Dispatcher& dispatcher() const = 0;
  // As Dispatcher::Execute(), which retries through leader changes.
  virtual void Execute(const server::Sender& sender, kv::Request request,
                       absl::Duration time_left, Done done) = 0;
  virtual void Post(Task task) = 0;  // any thread
  virtual void After(absl::Duration delay, Task task) = 0;
  virtual absl::Duration MonotonicTime() const = 0;  // any thread
  virtual absl::Time WallTime() const = 0;           // any thread
};

// A backend drops the large result of a read while too many wait for its
// thread. The read then fails as overloaded, with this message.
inline constexpr absl::string_view kResultDropped =
    "too many large values are being read; retry later";

// The cluster did not serve the request in time, whatever it asked for.
bool IsOutage(const kv::Result& failure);
// The error that a client gets for a failed request, starting with its code.
std::string DescribeFailure(const kv::Result& failure);

// The error if the caller may not read or write the stored key, or the keys
// with this prefix; otherwise empty. A denial goes to the audit log. Any
// thread.
std::string CheckPermission(const Backend& backend, const Identity& identity,
                            absl::string_view stored_key, bool writes);

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_BACKEND_H_
