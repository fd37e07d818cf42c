// Holds the HTTP and metrics ports until a server can serve: /livez is 200, and
// every other request, /readyz included, is 503 with what the server waits for.
//
// Threads: the one that starts the server.
#ifndef KV739_SERVER_GATEWAY_STARTUP_PROBES_H_
#define KV739_SERVER_GATEWAY_STARTUP_PROBES_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "server/auth/access.h"
#include "server/http/server.h"

namespace kv739::http_frontend {

class StartupProbes {
 public:
  struct Port {
    std::vector<std::string> hosts;
    uint16_t number = 0;  // 0: not known yet
    bool operator==(const Port&) const = default;
  };

  // Listens on these ports instead of the previous ones, with the TLS settings
  // of `access`. A port that is in use is skipped: the server reports that when
  // it opens the port itself.
  void Open(const std::vector<Port>& ports, const server::Access& access);
  bool Holds(uint16_t port) const;
  void SetReason(absl::string_view reason);
  // Frees the ports.
  void Close();

 private:
  http::Response NotReady() const;

  mutable std::mutex mutex_;  // guards reason_
  std::string reason_;
  std::vector<Port> ports_;
  std::vector<std::unique_ptr<http::Server>> servers_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_GATEWAY_STARTUP_PROBES_H_
