#include "server/node/node.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "server/base/clock.h"
#include "server/base/notification.h"
#include "server/log/logging.h"
#include "server/node/node_front_ends.h"
#include "server/node/node_identity.h"
#include "server/node/node_replication.h"
#include "server/node/node_storage.h"
#include "server/os/address_watch.h"
#include "server/os/service_manager.h"
#include "server/rpc/supervisor_client.h"

namespace kv739::server {
namespace {

// Decides the order in which the owners of a server's parts start and stop.
class NodeImpl : public Node {
 public:
  explicit NodeImpl(NodeConfig config) : config_(std::move(config)) {}
  ~NodeImpl() override { Stop(/*graceful=*/false); }

  absl::Status Start();
  void AwaitReadiness() override;
  bool removed() const override { return left_; }
  bool must_restart() const override { return must_restart_; }
  void RequestStop() override { stop_.Notify(); }
  ExitCode WaitUntilStopped() override;

 private:
  void StopIfRemoved();
  bool IsTimeToRestart(const AddressWatch::Change& change) const;
  // Stops and frees whatever has been started. A graceful stop needs a complete
  // start, and also hands over leaderships, drains requests and flushes.
  void Stop(bool graceful);

  const NodeConfig config_;
  Notification stop_;
  std::atomic<bool> left_{false};
  std::atomic<bool> replaced_{false};
  bool must_restart_ = false;
  // Each is null until the start reaches it.
  std::unique_ptr<NodeIdentity> identity_;
  std::unique_ptr<NodeStorage> storage_;
  std::unique_ptr<NodeReplication> replication_;
  std::unique_ptr<NodeFrontEnds> front_ends_;
};

absl::Status NodeImpl::Start() {
  identity_ = std::make_unique<NodeIdentity>(config_);
  if (absl::Status s = identity_->Start(); !s.ok()) return s;
  storage_ = std::make_unique<NodeStorage>(config_, identity_.get());
  replication_ = std::make_unique<NodeReplication>(config_, identity_.get(),
                                                   storage_.get(), &stop_);
  // The port comes before the data: a second server on the same port must not
  // touch anything.
  if (absl::Status s = replication_->Listen(); !s.ok()) return s;
  identity_->OpenAuditLog();
  replication_->KeepMaps();
  identity_->maps()->Listen([this] { StopIfRemoved(); });
  if (absl::Status s = storage_->Start(); !s.ok()) return s;
  if (absl::Status s = replication_->StartHost(); !s.ok()) return s;
  front_ends_ = std::make_unique<NodeFrontEnds>(
      config_, identity_.get(), storage_.get(), replication_.get());
  if (absl::Status s = front_ends_->Start(); !s.ok()) return s;
  replication_->Serve();
  front_ends_->LogListening();
  if (absl::Status s = replication_->AwaitSingle(); !s.ok()) return s;
  front_ends_->LogConsole();
  return absl::OkStatus();
}

// The thread that brought a newer map calls it, so it must not block.
void NodeImpl::StopIfRemoved() {
  const MapHolder::Map map = identity_->maps()->Get();
  const kv::NodeInfo* self = map->FindNode(identity_->self().id);
  if (self == nullptr || self->state != kv::NodeState::kLeft) return;
  if (left_.exchange(true)) return;
  const bool is_lost = map->recovery.order.IsLost(self->id);
  if (!is_lost && map->IsReplaced(self->id)) {
    replaced_ = true;
    LogError(
        EventType::kMembership,
        ReplacedError(self->address, config_.membership.data_dir).message());
  } else if (is_lost) {
    LogError(
        EventType::kMembership,
        "a recovery has declared this server lost, so the cluster rejects it; "
        "stopping. To add it again, start it with an empty data directory");
  } else {
    LogInfo(EventType::kMembership,
            "this server has left the cluster (map epoch ", map->epoch,
            "); stopping");
  }
  RequestStop();
}

// A voter's wait for a leader times out. Otherwise a script that starts a
// stopped cluster one server at a time would never reach the second one.
void NodeImpl::AwaitReadiness() {
  const absl::Time give_up = MonotonicTime() + absl::Seconds(10);
  absl::Time tell_at = MonotonicTime() + absl::Seconds(1);
  do {
    const absl::Time now = MonotonicTime();
    const auto reasons =
        replication_->readiness()->Poll(replication_->readiness_sources(), now);
    if (reasons.empty() || (now >= give_up && LacksOnlyLeaders(reasons))) {
      TellServiceManager(reasons.empty()
                             ? "READY=1\nSTATUS=serving"
                             : "READY=1\nSTATUS=started without a majority");
      return;
    }
    if (now >= tell_at) {
      tell_at = now + absl::Seconds(5);
      TellServiceManagerToWait(absl::StrJoin(reasons, "; "), absl::Seconds(30));
    }
  } while (!stop_.WaitForNotificationWithTimeout(absl::Milliseconds(50)));
}

ExitCode NodeImpl::WaitUntilStopped() {
  AddressWatch watch(identity_->bind(), replication_->rpc()->listening());
  while (!must_restart_ &&
         !stop_.WaitForNotificationWithTimeout(absl::Seconds(1))) {
    must_restart_ = IsTimeToRestart(watch.Look(MonotonicTime()));
  }
  stop_.Notify();
  if (left_ && !replaced_) {
    TellSupervisor(kv::SupervisorRequest::Verb::kStopping,
                   config_.membership.listen);
  }
  if (const uint32_t delay_ms = config_.settings.stop_delay_ms; delay_ms > 0) {
    LogInfo(EventType::kServer, "no longer ready; stopping in ", delay_ms,
            " ms (server.stop_delay_ms)");
    replication_->rpc()->BeginStop();
    front_ends_->EndKeepAlive();
    absl::SleepFor(absl::Milliseconds(delay_ms));
  }
  Stop(/*graceful=*/true);
  LogInfo(EventType::kServer, "server stopped gracefully");
  return replaced_ ? kExitUsage : kExitStopped;
}

// All names may gain an address at once. Servers that can still be reached
// therefore restart in turn, and only while no other one is missing.
bool NodeImpl::IsTimeToRestart(const AddressWatch::Change& change) const {
  const absl::Duration turn = 3 * AddressWatch::kInterval;
  if (change.gained.empty()) return false;
  const MapHolder::Map map = identity_->maps()->Get();
  const auto position =
      std::ranges::find(map->nodes, identity_->self().id, &kv::NodeInfo::id) -
      map->nodes.begin();
  if (!change.replaces && (MonotonicTime() < change.since + position * turn ||
                           !std::ranges::all_of(replication_->rpc()->Peers(),
                                                &PeerState::connected))) {
    return false;
  }
  LogInfo(EventType::kServer, identity_->bind(), " now has the address ",
          change.gained, "; restarting to listen there");
  return true;
}

void NodeImpl::Stop(bool graceful) {
  if (replication_ != nullptr) {
    // Redis stops while this server still accepts requests.
    if (front_ends_ != nullptr) front_ends_->StopRedis();
    if (graceful) replication_->HandOver();
    storage_->StopWaiting();
    replication_->StopSeekingMaps();
    if (graceful) LogInfo(EventType::kServer, "draining requests");
    if (front_ends_ != nullptr) front_ends_->StopHttp();
    replication_->StopHost(graceful ? absl::Seconds(2) : absl::ZeroDuration());
    if (graceful) LogInfo(EventType::kServer, "requests drained");
    if (front_ends_ != nullptr) front_ends_->StopMetrics();
    replication_->StopBackground();
    if (graceful) replication_->SaveMap();
    storage_->StopLog();
    if (graceful) storage_->Flush();
  }
  front_ends_.reset();
  replication_.reset();
  storage_.reset();
  identity_.reset();
}

}  // namespace

absl::StatusOr<std::unique_ptr<Node>> Node::Start(const NodeConfig& config) {
  auto node = std::make_unique<NodeImpl>(config);
  if (absl::Status status = node->Start(); !status.ok()) return status;
  return node;
}

}  // namespace kv739::server
