// The strangers that this server has met recently: servers of other clusters,
// and copies of members. The status and the metrics report them.
//
// Threads: any.
#ifndef KV739_SERVER_PEER_STRANGERS_H_
#define KV739_SERVER_PEER_STRANGERS_H_

#include <cstddef>
#include <map>
#include <mutex>
#include <string>

#include "absl/time/time.h"

namespace kv739::server {

class Strangers {
 public:
  // Longer than the pauses between a stranger's attempts to connect.
  static constexpr absl::Duration kRemembered = absl::Seconds(10);
  static constexpr size_t kMaxHosts = 64;

  // Logs a new one. `what` follows "a stranger on host HOST".
  void Note(const std::string& host, const std::string& what);
  // It has turned out to be a member that moved.
  void Forget(const std::string& host);
  // A sentence for each host.
  std::map<std::string, std::string> Recent();

 private:
  struct Stranger {
    std::string sentence;
    absl::Time seen;
  };
  void Expire();  // mutex_ is held

  std::mutex mutex_;  // guards by_host_
  std::map<std::string, Stranger> by_host_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_PEER_STRANGERS_H_
