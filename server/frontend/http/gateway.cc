#include "server/frontend/http/gateway.h"

#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "server/frontend/http/host_names.h"
#include "server/frontend/http/routes.h"

namespace kv739::http_frontend {
namespace {

GuardRules Rules(const GatewayOptions& options, const GatewayParts& parts) {
  GuardRules rules;
  rules.names = options.names;
  rules.access = parts.access;
  rules.is_server = [map = parts.map](absl::string_view host) {
    const auto newest = map();
    for (const kv::NodeInfo& node : newest->nodes) {
      if (absl::EqualsIgnoreCase(node.address.host, host) ||
          absl::EqualsIgnoreCase(ShortHostName(node.address.host), host)) {
        return true;
      }
    }
    return false;
  };
  return rules;
}

// Users' bytes are no page and no script, whatever they look like.
http::Reply WithHeaders(http::Reply reply) {
  return [reply = std::move(reply)](http::Response response) mutable {
    response.headers.emplace_back("X-Content-Type-Options", "nosniff");
    response.headers.emplace_back("Cache-Control", "no-cache");
    reply(std::move(response));
  };
}

// Checks the access, and logs admin calls.
void Serve(const Services* services, const Route& route, http::Request request,
           http::Reply reply) {
  reply = WithHeaders(std::move(reply));
  auto refusal = services->guard.Refuse(request, route.access);
  if (refusal) return reply(*std::move(refusal));
  if (route.access == Guard::Access::kAdmin) {
    reply = [log = services->parts.access, request,
             reply = std::move(reply)](http::Response response) mutable {
      NoteAnswer(*log, request, request.body, response);
      reply(std::move(response));
    };
  }
  route.Run(std::move(request), std::move(reply));
}

void Register(const Services* services, const std::vector<Route>& routes,
              http::Server* server) {
  std::map<std::string, http::PathOptions> paths;
  for (const Route& route : routes) {
    std::string path = route.path;
    if (const size_t tail = path.find('{'); tail != std::string::npos) {
      path.replace(tail, std::string::npos, "*");
    }
    http::PathOptions& options = paths[path];
    options.is_public = Guard::IsPublic(route.access);
    if (!route.IsRead()) {
      options.obeys_conditions |= route.Takes(kIfMatch);
      options.obeys_ttl |= route.Takes(kTtlHeader);
      options.body_bytes = route.body_bytes;
    }
    server->SetPathOptions(path, options);
    server->Route(route.method, path, std::bind_front(Serve, services, route));
  }
}

}  // namespace

Services::Services(const GatewayOptions& options, GatewayParts server_parts)
    : parts(std::move(server_parts)),
      guard(Rules(options, parts)),
      state(parts.map, options.security),
      history(&state),
      admin_calls(options.server, &state),
      checks(options.server, &state),
      older(std::bind_front(&Services::ClientFor, this), parts.map,
            parts.is_up) {}

Gateway::Gateway(const GatewayOptions& options, GatewayParts parts)
    : services_(std::make_unique<Services>(options, std::move(parts))) {}
Gateway::~Gateway() = default;

void Gateway::AddRoutes(http::Server* server) const {
  const server::Dispatcher* const dispatcher = services_->parts.dispatcher;
  server->SetHooks({[dispatcher] { dispatcher->Hold(false); },
                    [counts = dispatcher->counts()](int status) {
                      ++counts->http_statuses.at(status);
                    }});
  Register(services_.get(), ApiRoutes(services_.get(), server->worker()),
           server);
  Register(services_.get(), ConsoleRoutes(), server);
}

void Gateway::AddProbes(http::Server* server) const {
  std::vector<Route> routes = ApiRoutes(services_.get(), server->worker());
  std::erase_if(routes, [](const Route& route) {
    return route.access != Guard::Access::kProbe;
  });
  Register(services_.get(), routes, server);
}

void Gateway::Stop() {
  services_->state.Stop();
  services_->history.Stop();
  services_->admin_calls.Stop();
  services_->checks.Stop();
}

}  // namespace kv739::http_frontend
