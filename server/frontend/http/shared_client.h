// The one client of lib739kv that all requests of a gateway use.
//
// It is opened by the first request. How many operations may wait at once is
// the library's bound; those beyond it end with KV739_E_OVERLOADED.
//
// Threads: any.
#ifndef KV739_SERVER_GATEWAY_SHARED_CLIENT_H_
#define KV739_SERVER_GATEWAY_SHARED_CLIENT_H_

#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "client/lib739kv.h"
#include "kv/cluster/find_security.h"
#include "server/base/gate.h"

namespace kv739::gateway {

class SharedClient {
 public:
  static constexpr int kMaxPending = 4096;
  static constexpr int kTimeoutMs = 5000;

  // `server`, as host:port, is asked first and tells of the others.
  SharedClient(std::string server, kv::ClientSecurity security)
      : server_(std::move(server)), security_(std::move(security)) {}
  ~SharedClient() { Close(); }
  SharedClient(const SharedClient&) = delete;
  SharedClient& operator=(const SharedClient&) = delete;

  // The code of `call`, or of an opening that failed. None after Close().
  std::optional<int> Use(absl::FunctionRef<int(kv739_client*)> call);
  // What was begun since the last one travels together.
  void EndTurn();
  // Calls that wait end with KV739_E_CLOSED, or KV739_E_UNKNOWN, before it
  // returns.
  void Close();

 private:
  // KV739_OK, and client_ is there.
  int Open();

  const std::string server_;
  const kv::ClientSecurity security_;
  server::Gate gate_;
  std::mutex mutex_;  // guards the opening
  kv739_client* client_ = nullptr;
  std::atomic<bool> held_{false};
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_SHARED_CLIENT_H_
