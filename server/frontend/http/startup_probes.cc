#include "server/frontend/http/startup_probes.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_map.h"
#include "server/frontend/http/health.h"
#include "server/http/error.h"

namespace kv739::http_frontend {

void StartupProbes::Open(const std::vector<Port>& ports,
                         const server::Access& access) {
  if (ports == ports_) return;
  Close();
  ports_ = ports;
  // Not `access` itself: its map and its log end with a start that fails, and
  // the probes go on while the server waits to retry.
  const auto tls_only = std::make_shared<const server::Access>(
      access.mode(), access.tls(),
      [map = std::make_shared<const kv::ClusterMap>()] { return map; });
  http::Limits limits;
  limits.connections = 16;
  // The ports are closed for this long at most before the server has them.
  limits.stop_time = absl::Milliseconds(20);
  for (const Port& port : ports) {
    if (port.number == 0) continue;
    auto server = std::make_unique<http::Server>(limits, tls_only);
    server->Route("GET", "/livez", [](const http::Request&, http::Reply reply) {
      reply(HealthAnswer({}));
    });
    for (const char* method : {"GET", "PUT", "POST", "PATCH", "DELETE"}) {
      server->Route(method, "/*",
                    [this](const http::Request&, http::Reply reply) {
                      reply(NotReady());
                    });
    }
    // No token is known yet, and a conditional write must get the same 503.
    server->SetPathOptions("/livez", {.is_public = true});
    server->SetPathOptions("/*", {.is_public = true, .obeys_conditions = true});
    if (server->Start(port.hosts, port.number).ok()) {
      servers_.push_back(std::move(server));
    }
  }
}

bool StartupProbes::Holds(uint16_t port) const {
  return std::ranges::any_of(
      servers_, [port](const auto& server) { return server->port() == port; });
}

void StartupProbes::SetReason(absl::string_view reason) {
  const std::lock_guard lock(mutex_);
  reason_ = std::string(reason);
}

void StartupProbes::Close() {
  servers_.clear();
  ports_.clear();
}

http::Response StartupProbes::NotReady() const {
  const std::lock_guard lock(mutex_);
  return http::Error(503, "starting",
                     absl::StrCat("this server has not started yet: ", reason_),
                     "retry later, or use another server");
}

}  // namespace kv739::http_frontend
