#include "server/frontend/http/admin/cluster_state.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "client/admin/report/event_view.h"
#include "client/admin/report/load_view.h"
#include "client/admin/report/slow_view.h"
#include "client/admin/report/status_json.h"
#include "kv/text/text.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/http/exceptions.h"
#include "server/os/usable_memory.h"

namespace kv739::http_frontend {
namespace {

using admin::kPerServer;

// A member that has not moved for so long stands still.
constexpr absl::Duration kStandstill = absl::Seconds(2);
constexpr absl::Duration kTooOld = absl::Minutes(1);
// Servers name 16 of each group.
constexpr size_t kBusiestSlots = 256;
constexpr size_t kSlowRequests = 100;
constexpr size_t kEvents = 100;
// Longer than the console's pauses.
constexpr absl::Duration kUnusedClientTime = absl::Seconds(15);

// The answers of all servers take much memory, and so do their connections.
bool IsLargeCluster(const kv::ClusterMap& map) {
  return map.nodes.size() > kv::kMostServersOfFullMesh;
}

bool HasResponded(const admin::GroupView& group) {
  return absl::c_any_of(group.members, [](const admin::MemberView& member) {
    return member.reachable;
  });
}

http::Response AskTop(admin::ClusterClient* client) {
  v1::GetStatusRequest question;
  question.set_load(true);
  return JsonAnswer(admin::LoadJson(
      admin::BuildLoad(client->Ask(kPerServer, question), kBusiestSlots)));
}

http::Response AskEvents(admin::ClusterClient* client) {
  v1::GetStatusRequest question;
  question.set_log_lines(kEvents);
  return JsonAnswer(admin::EventJson(
      admin::BuildEvents(client->Ask(kPerServer, question), kEvents)));
}

http::Response AskSlow(admin::ClusterClient* client) {
  v1::GetStatusRequest question;
  question.set_slow_requests(true);
  return JsonAnswer(admin::SlowJson(
      admin::BuildSlow(client->Ask(kPerServer, question), kSlowRequests)));
}

http::Response AskNamespaces(admin::ClusterClient* client) {
  const admin::ClusterAnswers answers = client->Ask(kPerServer);
  if (!answers.map) {
    return Failure(kv::Failure(kv::Code::kUnavailable,
                               "no server responded; see /v1/status"));
  }
  return JsonAnswer(
      {{"namespaces", admin::NamespacesJson(admin::BuildNamespaces(answers),
                                            /*with_keys=*/true)}});
}

http::Response AskBackups(admin::ClusterClient* client) {
  const admin::ClusterView view = admin::FetchView(client);
  // An empty list would mean that there are no backups.
  if (absl::c_none_of(view.groups, HasResponded)) {
    return Failure(kv::Failure(kv::Code::kUnavailable,
                               "no replica responded; see /v1/status"));
  }
  return JsonAnswer(
      {{"backups", admin::BackupsJson(view.backups, /*with_keys=*/true)},
       {"closed", view.closed
                      ? admin::ClosedKeysJson(*view.closed, /*with_keys=*/true)
                      : Json(nullptr)}});
}

}  // namespace

Json MapJson(const kv::ClusterMap& map) {
  Json json = {{"cluster_id", HexId(map.cluster_id)}, {"epoch", map.epoch}};
  const auto address_of = [&map](raft::NodeId id) {
    const kv::NodeInfo* const node = map.FindNode(id);
    return node == nullptr ? HexId(id.value()) : node->address.ToString();
  };
  json["servers"] = Json::array();
  for (const kv::NodeInfo& node : map.nodes) {
    json["servers"].push_back(
        {{"server", node.address.ToString()},
         {"id", HexId(node.id.value())},
         {"metrics", node.metrics_port},
         {"http", node.http_port},
         {"membership", node.state == kv::NodeState::kActive    ? "active"
                        : node.state == kv::NodeState::kLeaving ? "leaving"
                                                                : "left"}});
    if (!node.zone.empty()) json["servers"].back()["zone"] = node.zone;
  }
  json["groups"] = Json::array();
  for (const kv::GroupInfo& group : map.groups) {
    Json members = Json::array();
    for (const raft::NodeId id : group.members)
      members.push_back(address_of(id));
    json["groups"].push_back(
        {{"id", group.id.value()}, {"members", std::move(members)}});
  }
  json["slots"] = Json::array();
  for (size_t first = 0; first < map.slots.size();) {
    size_t last = first;
    while (last + 1 < map.slots.size() &&
           map.slots[last + 1] == map.slots[first]) {
      ++last;
    }
    json["slots"].push_back({first, last, map.slots[first].value()});
    first = last + 1;
  }
  return json;
}

void SharedQuestion::Ask(http::Reply reply) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return reply(Stopping());
  waiting_.push_back(std::move(reply));
  if (waiting_.size() > 1) return;
  if (thread_ == nullptr)
    thread_ = std::make_unique<server::BackgroundThread>();
  thread_->Run([this] { Answer(); });
}

void SharedQuestion::Answer() {
  http::Response response =
      Failure(kv::Failure(kv::Code::kInternal, "internal error"));
  http::RunCatching([&] { response = ask_(); });
  std::vector<http::Reply> waiting;
  {
    const std::lock_guard lock(mutex_);
    waiting.swap(waiting_);
  }
  for (http::Reply& reply : waiting) reply(response);
}

void SharedQuestion::Stop() {
  std::unique_ptr<server::BackgroundThread> thread;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    thread = std::move(thread_);
  }
  thread.reset();
  const std::lock_guard lock(mutex_);
  for (http::Reply& reply : std::exchange(waiting_, {})) reply(Stopping());
}

ClusterState::ClusterState(std::function<Map()> map,
                           const kv::ClientSecurity& security)
    : map_(std::move(map)),
      // The server has them open already.
      security_(std::make_shared<GrpcSecurity>(
          kv::MakeTls(security).value_or(nullptr), security.prefers())) {
  const auto add = [this](Report report, auto ask) {
    questions_.try_emplace(report, [this, ask] {
      const auto client = Client();
      if (client == nullptr) return Stopping();
      http::Response response = ask(client.get());
      if (IsLargeCluster(*map_())) server::ReturnFreedMemoryNow();
      return response;
    });
  };
  add(Report::kStatus, std::bind_front(&ClusterState::AskStatus, this));
  add(Report::kTop, AskTop);
  add(Report::kEvents, AskEvents);
  add(Report::kSlow, AskSlow);
  add(Report::kBackups, AskBackups);
  add(Report::kNamespaces, AskNamespaces);
}

void ClusterState::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    if (client_ != nullptr) client_->Cancel();
  }
  stopping_.Notify();
  if (dropper_ != nullptr) dropper_->Stop();
  for (auto& [report, question] : questions_) question.Stop();
}

std::shared_ptr<admin::ClusterClient> ClusterState::Client() {
  const Map map = map_();
  const std::lock_guard lock(mutex_);
  if (stopped_) return nullptr;
  is_used_ = true;
  if (IsLargeCluster(*map) && !std::exchange(drops_client_, true)) {
    if (dropper_ == nullptr)
      dropper_ = std::make_unique<server::BackgroundThread>();
    dropper_->Run([this] { DropClientWhenUnused(); });
  }
  if (client_ != nullptr && epoch_ == map->epoch) return client_;
  kv::ClusterFile file;
  for (const kv::NodeInfo& node : map->nodes) {
    if (node.state == kv::NodeState::kLeft) continue;
    file.servers.push_back({node.address, node.metrics_port, node.http_port});
  }
  epoch_ = map->epoch;
  client_ = std::make_shared<admin::ClusterClient>(std::move(file), security_);
  client_->RetrySlowServers();
  client_->SetCluster(kv::IdentityOf(*map));
  return client_;
}

void ClusterState::DropClientWhenUnused() {
  std::shared_ptr<admin::ClusterClient> unused;
  while (unused == nullptr &&
         !stopping_.WaitForNotificationWithTimeout(kUnusedClientTime)) {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_used_, false) || client_.use_count() > 1) continue;
    unused = std::move(client_);
    drops_client_ = false;
  }
}

http::Response ClusterState::AskStatus(admin::ClusterClient* client) {
  const absl::Time now = server::MonotonicTime();
  if (earlier_ && now - earlier_->at > kTooOld) earlier_.reset();
  const bool compare = earlier_ && now - earlier_->at >= kStandstill;
  admin::ClusterView view =
      admin::FetchView(client, kPerServer, compare ? &earlier_->view : nullptr);
  http::Response response = JsonAnswer(admin::StatusJson(view));
  if (!earlier_ || compare) earlier_ = Look{now, std::move(view)};
  return response;
}

}  // namespace kv739::http_frontend
