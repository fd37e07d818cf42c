#include "server/frontend/http/gateway.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "kv/text/transaction_json.h"
#include "server/frontend/http/admin/cluster_history.h"
#include "server/frontend/http/admin/cluster_state.h"
#include "server/frontend/http/admin/namespaces.h"
#include "server/frontend/http/admin/steering.h"
#include "server/frontend/http/admin/whoami.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/compat/older_routes.h"
#include "server/frontend/http/guard.h"
#include "server/frontend/http/host_names.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/keys/actions.h"
#include "server/frontend/http/keys/batch.h"
#include "server/frontend/http/keys/batch_run.h"
#include "server/frontend/http/keys/folders.h"
#include "server/frontend/http/keys/keys.h"
#include "server/frontend/http/keys/range.h"
#include "server/frontend/http/keys/scan.h"
#include "server/frontend/http/keys/transaction.h"
#include "server/frontend/http/note_answer.h"
#include "server/frontend/http/request.h"
#include "server/frontend/http/watch/watch.h"

namespace kv739::gateway {
namespace {

using Access = Guard::Access;

GuardRules Rules(const GatewayOptions& options, const GatewayParts& parts) {
  GuardRules rules;
  rules.remote_writes = options.remote_writes;
  rules.trust = options.trust;
  rules.addresses = options.addresses;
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

http::Response Asset(absl::string_view text, const char* type) {
  http::Response response;
  response.content_type = type;
  response.compressible = true;
  response.body = std::string(text);
  return response;
}

http::Response ConsoleAnswer(const ConsoleFile& file) {
  http::Response response = Asset(file.text, file.type);
  // Nothing from other sites, and in no page of theirs.
  response.headers.emplace_back("Content-Security-Policy",
                                "default-src 'self'; img-src 'self' data:; "
                                "base-uri 'none'; frame-ancestors 'none'");
  return response;
}

// Users' bytes are no page and no script, whatever they look like.
http::Reply WithHeaders(http::Reply reply) {
  return [reply = std::move(reply)](http::Response response) mutable {
    response.headers.emplace_back("X-Content-Type-Options", "nosniff");
    response.headers.emplace_back("Cache-Control", "no-cache");
    reply(std::move(response));
  };
}

}  // namespace

class Gateway::Impl {
 public:
  struct Route {
    const char* method;
    std::string path;
    Access access;
    http::Handler handler;
    http::PathOptions options = {};  // the same for all writes of a path
  };
  std::vector<Route> Table();

  Impl(const GatewayOptions& options, GatewayParts parts)
      : guard_(Rules(options, parts)),
        state_(parts.map, options.security),
        history_(&state_),
        steering_(options.server, &state_),
        checks_(options.server, &state_),
        older_(
            [this](const http::Request& request) { return ClientFor(request); },
            parts.map, parts.is_up),
        parts_(std::move(parts)) {}

  void AddRoutes(http::Server* server);
  void Stop() {
    state_.Stop();
    history_.Stop();
    steering_.Stop();
    checks_.Stop();
  }

 private:
  // Registers a route. Requests that `access` does not admit are rejected.
  void AddRoute(http::Server* server, Route route);
  // The requests of one turn of the HTTP server travel together.
  KeyClient ClientFor(const http::Request& request) const {
    parts_.dispatcher->Hold(true);
    return {parts_.dispatcher, request};
  }

  // Whether it writes, and which keys it names, stands in the body.
  void Batch(const http::Request& request, http::Reply reply) {
    if (const absl::Status s = RejectTtlParameter(request.query); !s.ok()) {
      return reply(BadRequest(s));
    }
    auto items = ParseBatch(request.body);
    if (!items.ok()) return reply(BadRequest(items.status()));
    if (!absl::c_all_of(*items, std::mem_fn(&kv::Request::IsRead))) {
      auto refusal = guard_.Refuse(request, Access::kWrite);
      if (refusal) return reply(*std::move(refusal));
    }
    const KeyClient client = ClientFor(request);
    for (const kv::Request& item : *items) {
      if (auto denial = client.Deny(item)) return reply(*std::move(denial));
    }
    RunBatch(client, *std::move(items), request.response_memory,
             std::move(reply));
  }

  void Transaction(const http::Request& request, http::Reply reply) {
    auto transaction = ParseTransactionRequest(request);
    if (!transaction.ok()) return reply(BadRequest(transaction.status()));
    if (transaction->Writes()) {
      auto refusal = guard_.Refuse(request, Access::kWrite);
      if (refusal) return reply(*std::move(refusal));
    }
    RunTransaction(ClientFor(request), *std::move(transaction),
                   std::move(reply));
  }

  void Folders(const http::Request& request, http::Reply reply) {
    ListFolder(parts_.map()->feature_level, ClientFor(request), request,
               std::move(reply));
  }

  void Slow(const http::Request& request, http::Reply reply) {
    state_.GetSlow(parts_.access->Check(request.caller, Role::kReader).ok(),
                   std::move(reply));
  }

  void Namespaces(const http::Request& request, http::Reply reply) {
    state_.GetNamespaces(SelectNamespaces(request, std::move(reply)));
  }

  const Guard guard_;
  ClusterState state_;
  ClusterHistory history_;
  Steering steering_;
  Steering checks_;  // they take long, and must not delay the other calls
  const OlderRoutes older_;
  const GatewayParts parts_;
};

std::vector<Gateway::Impl::Route> Gateway::Impl::Table() {
  const auto keys = [this](auto route) -> http::Handler {
    return [this, route](const http::Request& request, http::Reply reply) {
      route(ClientFor(request), request, std::move(reply));
    };
  };
  const auto state = [this](auto route) -> http::Handler {
    return [this, route](const http::Request&, http::Reply reply) {
      (state_.*route)(std::move(reply));
    };
  };
  const auto older = [this](auto route) -> http::Handler {
    return std::bind_front(route, &older_);
  };
  // Writes through WriteKey() obey If-Match and If-None-Match.
  constexpr http::PathOptions kConditions = {.obeys_conditions = true};
  constexpr http::PathOptions kConditionsAndTtl = {.obeys_conditions = true,
                                                   .obeys_ttl = true};
  std::vector<Route> table = {
      {"GET", "/v1/kv/{key}", Access::kKnown, keys(GetKey)},
      {"PUT", "/v1/kv/{key}", Access::kWrite, keys(PutKey), kConditionsAndTtl},
      {"DELETE", "/v1/kv/{key}", Access::kWrite, keys(DeleteKey),
       kConditionsAndTtl},
      {"GET", "/v1/scan", Access::kKnown, keys(Scan)},
      {"GET", "/v1/range", Access::kKnown, keys(GetRange)},
      {"GET", "/v1/range/count", Access::kKnown, keys(CountRange)},
      {"DELETE", "/v1/range", Access::kWrite, keys(DeleteRange)},
      {"GET", "/v1/folders", Access::kKnown,
       std::bind_front(&Impl::Folders, this)},
      {"POST", "/v1/batch", Access::kKnown,
       std::bind_front(&Impl::Batch, this)},
      {"POST",
       "/v1/txn",
       Access::kKnown,
       std::bind_front(&Impl::Transaction, this),
       {.body_bytes = kMaxTransactionJsonBytes}},
      {"GET", "/v1/watch", Access::kKnown, keys(WatchKeys)},
      {"GET", "/v1/status", Access::kKnown, state(&ClusterState::GetStatus)},
      {"GET", "/v1/check", Access::kAdmin,
       std::bind_front(&Steering::Check, &checks_)},
      {"GET", "/v1/top", Access::kRead, state(&ClusterState::GetTop)},
      {"GET", "/v1/events", Access::kRead, state(&ClusterState::GetEvents)},
      {"GET", "/v1/slow", Access::kKnown, std::bind_front(&Impl::Slow, this)},
      {"GET", "/v1/backups", Access::kRead, state(&ClusterState::GetBackups)},
      {"GET", "/v1/namespaces", Access::kKnown,
       std::bind_front(&Impl::Namespaces, this)},
      {"GET", "/v1/namespaces/{name}", Access::kKnown,
       std::bind_front(&Impl::Namespaces, this)},
      {"PUT", "/v1/namespaces/{name}", Access::kAdmin,
       std::bind_front(&Steering::AddNamespace, &steering_)},
      {"PATCH", "/v1/namespaces/{name}", Access::kAdmin,
       std::bind_front(&Steering::ChangeNamespace, &steering_)},
      {"DELETE", "/v1/namespaces/{name}", Access::kAdmin,
       std::bind_front(&Steering::RemoveNamespace, &steering_)},
      {"PUT", "/v1/balancing", Access::kAdmin,
       std::bind_front(&Steering::SetBalancing, &steering_)},
      {"DELETE", "/v1/moves/{id}", Access::kAdmin,
       std::bind_front(&Steering::CancelMove, &steering_)},
      {"GET", "/v1/map", Access::kKnown, state(&ClusterState::GetMap)},
      {"GET", "/v1/history", Access::kKnown,
       std::bind_front(&ClusterHistory::Get, &history_)},
      {"GET", "/v1/whoami", Access::kAnybody,
       [this](const http::Request& request, http::Reply reply) {
         reply(WhoAmI(*parts_.access, request));
       }},
      {"GET", "/openapi.json", Access::kAnybody,
       [](const http::Request&, http::Reply reply) {
         reply(Asset(OpenApiText(), "application/json"));
       }},
      {"GET", "/api/kv/{key}", Access::kKnown, older(&OlderRoutes::GetText)},
      {"POST", "/api/kv/{key}", Access::kWrite, older(&OlderRoutes::PutText),
       kConditions},
      {"PUT", "/api/kv/{key}", Access::kWrite, older(&OlderRoutes::PutText),
       kConditions},
      {"DELETE", "/api/kv/{key}", Access::kWrite,
       older(&OlderRoutes::DeleteText), kConditions},
      {"GET", "/api/kv/workers", Access::kRead, older(&OlderRoutes::Workers)},
      {"GET", "/api/kv/worker/{id}", Access::kRead,
       older(&OlderRoutes::WorkerKeys)},
      {"GET", "/get", Access::kKnown, older(&OlderRoutes::Get)},
      {"POST", "/set", Access::kWrite, older(&OlderRoutes::Set), kConditions},
      {"DELETE", "/delete", Access::kWrite, older(&OlderRoutes::Delete),
       kConditions},
  };
  for (const kv::Action action : ActionsWithRoutes()) {
    const bool takes_version =
        (kv::RowOf(action).options & kv::MaskOf(kv::Option::kIfVersion)) != 0;
    table.push_back({"POST",
                     PathBeforeKey(action) + "{key}",
                     Access::kWrite,
                     keys(std::bind_front(RunAction, action)),
                     {.obeys_conditions = takes_version, .obeys_ttl = true}});
  }
  return table;
}

void Gateway::Impl::AddRoute(http::Server* server, Route route) {
  if (const size_t key = route.path.find('{'); key != std::string::npos) {
    route.path.replace(key, std::string::npos, "*");
  }
  route.options.is_public = route.access == Access::kAnybody;
  if (route.options.is_public || absl::string_view(route.method) != "GET") {
    server->SetPathOptions(route.path, route.options);
  }
  server->Route(
      route.method, route.path,
      [this, access = route.access, handler = std::move(route.handler)](
          const http::Request& request, http::Reply reply) {
        reply = WithHeaders(std::move(reply));
        auto refusal = guard_.Refuse(request, access);
        if (refusal) return reply(*std::move(refusal));
        if (access == Access::kAdmin) {
          reply = [log = parts_.access, request,
                   reply = std::move(reply)](http::Response response) mutable {
            NoteAnswer(*log, request, request.body, response);
            reply(std::move(response));
          };
        }
        handler(request, std::move(reply));
      });
}

void Gateway::Impl::AddRoutes(http::Server* server) {
  server->SetHooks({[this] { parts_.dispatcher->Hold(false); },
                    [counts = parts_.dispatcher->counts()](int status) {
                      ++counts->http_statuses.at(status);
                    }});
  for (Route& route : Table()) AddRoute(server, std::move(route));
  for (const ConsoleFile& file : ConsoleFiles()) {
    AddRoute(server, {"GET", file.path, Access::kAnybody,
                      [&file](const http::Request&, http::Reply reply) {
                        reply(ConsoleAnswer(file));
                      }});
  }
  // A probe may use any host name, and any credentials.
  for (const char* path : {"/livez", "/readyz"}) {
    server->SetPathOptions(path, {.is_public = true});
  }
  server->Route(
      "GET", "/livez", [this](const http::Request&, http::Reply reply) {
        reply(HealthAnswer(WhyNotAlive(parts_.health.server().condition)));
      });
  server->Route("GET", "/readyz",
                [this, worker = std::weak_ptr<http::Worker>(server->worker())](
                    const http::Request&, http::Reply reply) {
                  if (const auto alive = worker.lock()) {
                    GiveReadiness(parts_.health, alive, std::move(reply));
                  }
                });
}

Gateway::Gateway(const GatewayOptions& options, GatewayParts parts)
    : impl_(std::make_unique<Impl>(options, std::move(parts))) {}
Gateway::~Gateway() = default;
void Gateway::AddRoutes(http::Server* server) const {
  impl_->AddRoutes(server);
}
void Gateway::Stop() { impl_->Stop(); }

std::vector<RouteName> Gateway::Routes() const {
  std::vector<RouteName> routes = {{"GET", "/livez"}, {"GET", "/readyz"}};
  for (const Impl::Route& route : impl_->Table()) {
    routes.push_back({route.method, route.path});
  }
  return routes;
}

}  // namespace kv739::gateway
