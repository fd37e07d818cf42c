#include "server/frontend/http/gateway.h"

#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/batch.h"
#include "server/frontend/http/batch_run.h"
#include "server/frontend/http/cluster_state.h"
#include "server/frontend/http/guard.h"
#include "server/frontend/http/host_names.h"
#include "server/frontend/http/key_client.h"
#include "server/frontend/http/keys.h"
#include "server/frontend/http/note_answer.h"
#include "server/frontend/http/older_routes.h"
#include "server/frontend/http/request.h"
#include "server/frontend/http/scan.h"
#include "server/frontend/http/steering.h"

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

// The key that a request is about, or what its keys begin with; "" when it may
// be about any.
std::string ScopeOf(const http::Request& request, absl::string_view route) {
  if (const size_t key = route.find("{key}"); key != route.npos) {
    return KeyInPath(request.path, route.substr(0, key)).value_or("");
  }
  if (route == "/set") {
    const auto body = ParseObject(request.body, {"key", "value", "if_version"});
    return body.ok() ? BytesOf(*body, "key").value_or("") : "";
  }
  const bool is_scan = route == "/v1/scan";
  if (!is_scan && route != "/get" && route != "/delete") return "";
  for (const absl::string_view part : absl::StrSplit(request.query, '&')) {
    const std::pair<absl::string_view, absl::string_view> pair =
        absl::StrSplit(part, absl::MaxSplits('=', 1));
    if (pair.first == (is_scan ? "prefix" : "key")) {
      return PercentDecode(pair.second, Part::kQuery).value_or("");
    }
  }
  return "";
}

http::Response Asset(absl::string_view text, const char* type) {
  http::Response response;
  response.content_type = type;
  response.compressible = true;
  response.body = std::string(text);
  return response;
}

// The console's, which are no routes for programs.
struct ConsoleFile {
  const char* path;
  const absl::string_view* text;
  const char* type;
};
constexpr ConsoleFile kConsole[] = {
    {"/", &kConsolePage, "text/html; charset=utf-8"},
    {"/console.css", &kConsoleStyle, "text/css; charset=utf-8"},
    {"/console.js", &kConsoleScript, "text/javascript; charset=utf-8"},
};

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
    const char* path;
    Access access;
    void (Impl::*handler)(const http::Request& request, http::Reply reply);
  };
  static const std::vector<Route>& Table();

  Impl(const GatewayOptions& options, GatewayParts parts)
      : guard_(Rules(options, parts)),
        client_(options.server, options.security),
        state_(parts.map, options.security),
        steering_(options.server, &state_),
        checks_(options.server, &state_),
        older_(
            [this](const http::Request& request) { return ClientFor(request); },
            parts.map),
        parts_(std::move(parts)) {}

  void AddRoutes(http::Server* server);
  void Stop() {
    client_.Close();
    state_.Stop();
    steering_.Stop();
    checks_.Stop();
  }

 private:
  std::shared_ptr<const std::string> PassOn(
      const http::Request& request) const {
    return parts_.access->PassOn({request.caller, request.client});
  }
  KeyClient ClientFor(const http::Request& request) {
    return {&client_, PassOn(request)};
  }

  void GetKey(const http::Request& request, http::Reply reply) {
    gateway::GetKey(ClientFor(request), request, std::move(reply));
  }
  void PutKey(const http::Request& request, http::Reply reply) {
    gateway::PutKey(ClientFor(request), request, std::move(reply));
  }
  void DeleteKey(const http::Request& request, http::Reply reply) {
    gateway::DeleteKey(ClientFor(request), request, std::move(reply));
  }
  void Scan(const http::Request& request, http::Reply reply) {
    gateway::Scan(ClientFor(request), request, std::move(reply));
  }
  // Whether it writes, and which keys it names, stands in the body.
  void Batch(const http::Request& request, http::Reply reply) {
    auto items = ParseBatch(request.body);
    if (!items.ok()) return reply(BadRequest(items.status()));
    const bool by_key = !parts_.access->IsFree(request.caller);
    for (const BatchItem& item : *items) {
      const bool writes = item.op != BatchOp::kGet;
      if (!writes && !by_key) continue;
      auto refusal = guard_.Refuse(
          request, writes ? Access::kWrite : Access::kRead, item.key);
      if (refusal) return reply(*std::move(refusal));
      if (!by_key) break;
    }
    RunBatch(ClientFor(request), *std::move(items), request.response_memory,
             std::move(reply));
  }
  void Status(const http::Request&, http::Reply reply) {
    state_.GetStatus(std::move(reply));
  }
  void Check(const http::Request& request, http::Reply reply) {
    checks_.Check(request, std::move(reply));
  }
  void Top(const http::Request&, http::Reply reply) {
    state_.GetTop(std::move(reply));
  }
  void Events(const http::Request&, http::Reply reply) {
    state_.GetEvents(std::move(reply));
  }
  void SetBalancing(const http::Request& request, http::Reply reply) {
    steering_.SetBalancing(request, std::move(reply));
  }
  void CancelMove(const http::Request& request, http::Reply reply) {
    steering_.CancelMove(request, std::move(reply));
  }
  void Map(const http::Request&, http::Reply reply) {
    state_.GetMap(std::move(reply));
  }
  void OpenApi(const http::Request&, http::Reply reply) {
    reply(Asset(kOpenApi, "application/json"));
  }

  void GetText(const http::Request& request, http::Reply reply) {
    older_.GetText(request, std::move(reply));
  }
  void PutText(const http::Request& request, http::Reply reply) {
    older_.PutText(request, std::move(reply));
  }
  void DeleteText(const http::Request& request, http::Reply reply) {
    older_.DeleteText(request, std::move(reply));
  }
  void Workers(const http::Request& request, http::Reply reply) {
    older_.Workers(request, std::move(reply));
  }
  void WorkerKeys(const http::Request& request, http::Reply reply) {
    older_.WorkerKeys(request, std::move(reply));
  }
  void OlderGet(const http::Request& request, http::Reply reply) {
    older_.Get(request, std::move(reply));
  }
  void OlderSet(const http::Request& request, http::Reply reply) {
    older_.Set(request, std::move(reply));
  }
  void OlderDelete(const http::Request& request, http::Reply reply) {
    older_.Delete(request, std::move(reply));
  }

  const Guard guard_;
  SharedClient client_;
  ClusterState state_;
  Steering steering_;
  Steering checks_;  // they take long, and must not delay the other calls
  const OlderRoutes older_;
  const GatewayParts parts_;
};

const std::vector<Gateway::Impl::Route>& Gateway::Impl::Table() {
  static const auto* const table = new std::vector<Route>{
      {"GET", "/v1/kv/{key}", Access::kRead, &Impl::GetKey},
      {"PUT", "/v1/kv/{key}", Access::kWrite, &Impl::PutKey},
      {"DELETE", "/v1/kv/{key}", Access::kWrite, &Impl::DeleteKey},
      {"GET", "/v1/scan", Access::kRead, &Impl::Scan},
      {"POST", "/v1/batch", Access::kKnown, &Impl::Batch},
      {"GET", "/v1/status", Access::kKnown, &Impl::Status},
      {"GET", "/v1/check", Access::kAdmin, &Impl::Check},
      {"GET", "/v1/top", Access::kRead, &Impl::Top},
      {"GET", "/v1/events", Access::kRead, &Impl::Events},
      {"PUT", "/v1/balancing", Access::kAdmin, &Impl::SetBalancing},
      {"DELETE", "/v1/moves/{id}", Access::kAdmin, &Impl::CancelMove},
      {"GET", "/v1/map", Access::kKnown, &Impl::Map},
      {"GET", "/openapi.json", Access::kAnybody, &Impl::OpenApi},
      {"GET", "/api/kv/{key}", Access::kRead, &Impl::GetText},
      {"POST", "/api/kv/{key}", Access::kWrite, &Impl::PutText},
      {"PUT", "/api/kv/{key}", Access::kWrite, &Impl::PutText},
      {"DELETE", "/api/kv/{key}", Access::kWrite, &Impl::DeleteText},
      {"GET", "/api/kv/workers", Access::kRead, &Impl::Workers},
      {"GET", "/api/kv/worker/{id}", Access::kRead, &Impl::WorkerKeys},
      {"GET", "/get", Access::kRead, &Impl::OlderGet},
      {"POST", "/set", Access::kWrite, &Impl::OlderSet},
      {"DELETE", "/delete", Access::kWrite, &Impl::OlderDelete},
  };
  return *table;
}

void Gateway::Impl::AddRoutes(http::Server* server) {
  server->SetTurnEnd([this] { client_.EndTurn(); });
  for (const Route& route : Table()) {
    std::string path = route.path;
    if (const size_t key = path.find('{'); key != path.npos) {
      path.replace(key, path.npos, "*");
    }
    server->Route(
        route.method, path,
        [this, &route](const http::Request& request, http::Reply reply) {
          reply = WithHeaders(std::move(reply));
          const std::string scope =
              request.caller == nullptr ? "" : ScopeOf(request, route.path);
          auto refusal = guard_.Refuse(request, route.access, scope);
          if (refusal) return reply(*std::move(refusal));
          if (route.access == Access::kAdmin) {
            reply = [access = parts_.access, request, reply = std::move(reply)](
                        http::Response response) mutable {
              NoteAnswer(*access, request, request.body, response);
              reply(std::move(response));
            };
          }
          (this->*route.handler)(request, std::move(reply));
        });
  }
  for (const ConsoleFile& file : kConsole) {
    server->Route(
        "GET", file.path,
        [this, &file](const http::Request& request, http::Reply reply) {
          reply = WithHeaders(std::move(reply));
          auto refusal = guard_.Refuse(request, Access::kAnybody);
          if (refusal) return reply(*std::move(refusal));
          http::Response response = Asset(*file.text, file.type);
          // Nothing of other sites, and in no page of theirs.
          response.headers.emplace_back(
              "Content-Security-Policy",
              "default-src 'self'; img-src 'self' data:; "
              "frame-ancestors 'none'");
          reply(std::move(response));
        });
  }
  // Whoever probes may call us as he likes.
  server->Route("GET", "/livez",
                [this](const http::Request&, http::Reply reply) {
                  reply(HealthAnswer(WhyNotAlive(parts_.health.condition())));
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
  for (const char* path : {"/livez", "/readyz", "/openapi.json"}) {
    server->SetPathOptions(path, {.is_public = true});
  }
  for (const ConsoleFile& file : kConsole) {
    server->SetPathOptions(file.path, {.is_public = true});
  }
  // Their writes go through WriteKey().
  for (const char* path : {"/v1/kv/*", "/api/kv/*", "/set", "/delete"}) {
    server->SetPathOptions(path, {.obeys_conditions = true});
  }
}
void Gateway::Stop() { impl_->Stop(); }

std::vector<RouteName> Gateway::Routes() {
  std::vector<RouteName> routes = {{"GET", "/livez"}, {"GET", "/readyz"}};
  for (const Impl::Route& route : Impl::Table()) {
    routes.push_back({route.method, route.path});
  }
  return routes;
}

}  // namespace kv739::gateway
