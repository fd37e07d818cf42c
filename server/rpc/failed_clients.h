// The gRPC clients whose calls for keys have failed at a server that cannot
// serve. After a GOAWAY, a client that has several addresses returns to the
// first one that accepts its connection, so the server refuses it once.
//
// A new connection shows only its host, and admin calls use the same port. So a
// host is refused only as often as its connections have failed, and only until
// the next GOAWAY.
//
// Threads: any.
#ifndef KV739_SERVER_RPC_FAILED_CLIENTS_H_
#define KV739_SERVER_RPC_FAILED_CLIENTS_H_

#include <atomic>
#include <mutex>
#include <set>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::server {

class FailedClients {
 public:
  // With false, it also forgets all clients.
  void SetRecording(bool recording);
  bool recording() const { return recording_; }

  // A call has failed on the connection that gRPC calls `peer`.
  void Add(absl::string_view peer);
  // The connections that have failed since the last call will be refused.
  void OnGoAway();
  // True if the new connection from `address` must be refused.
  bool TakeRefusal(absl::string_view address);

 private:
  std::atomic<bool> recording_ = false;
  std::mutex mutex_;                     // guards what follows
  std::set<std::string> failed_;         // host:port
  std::set<std::string> sent_away_;      // `failed_` at the last GOAWAY
  std::multiset<std::string> refusals_;  // hosts
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_FAILED_CLIENTS_H_
