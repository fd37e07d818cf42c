// Connects the services on a server's main port to the rest of the server.
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "kv/cluster/zone_layout.h"
#include "server/config/running_settings.h"
#include "server/join/node_questions.h"
#include "server/log/logging.h"
#include "server/membership/peer_levels.h"
#include "server/membership/zone_spread.h"
#include "server/node/node_replication.h"
#include "server/os/open_files.h"
#include "server/os/process_end.h"
#include "server/replica/audit/audit_task.h"
#include "server/rpc/supervisor_client.h"

namespace kv739::server {

absl::Status NodeReplication::Listen() {
  RpcServerOptions options;
  options.listen = identity_->bind();
  options.also_listen = config_.also_listen;
  options.address = self_.address.ToString();
  options.tick_ms = settings_.tick_ms;
  options.client_sockets = &client_sockets_;
  options.access = credentials_.access;
  options.tls_connection_age_s = settings_.tls_grpc_connection_age_s;
  options.stop_delay_ms = settings_.stop_delay_ms;
  StreamLimits& stream = options.key_value.stream;
  const MemoryLimits& memory = settings_.memory;
  stream.max_waiting_bytes = memory.results_of_connection;
  stream.max_total_bytes = memory.results;
  stream.events->limit = memory.sent_events;
  options.key_value.watch.events = stream.events;
  stream.max_unfinished_bytes = memory.unfinished_requests;
  options.max_grpc_bytes = memory.grpc;
  ForwardLimits forward;
  forward.bytes = memory.forwarded;
  forward.group_bytes = memory.forwarded_to_group;
  forward.watch_bytes = memory.fetched_events;
  forwarder_ = EmbeddedClient::Make(
      &maps_,
      {self_.address.ToString(), forward, credentials_.access, options.counts});
  options.forwarder = forwarder_.get();
  options.forward_by_default = settings_.forward_grpc;
  options.admin = MakeAdminRules();
  options.snapshots.bytes_per_second = settings_.snapshot_send_bytes_per_s;
  options.transport.cluster_id = directory_->identity().cluster_id;
  options.transport.self = self_.id;
  options.transport.incarnation = directory_->identity().incarnation;
  options.transport.check_peer = [this](raft::NodeId peer,
                                        uint64_t incarnation) {
    return directory_->CheckPeer(peer, incarnation);
  };
  options.transport.max_queue_bytes = settings_.max_peer_queue_bytes;
  options.transport.process = process_;
  options.transport.heartbeat_interval =
      absl::Milliseconds(settings_.heartbeat_ticks * settings_.tick_ms);
  options.transport.strangers = strangers_;
  options.generation = maps_.Get()->generation;
  options.problems = [this] {
    std::vector<std::string> problems = ReadCondition().Problems();
    if (maps_.Get()->recovery.running()) {
      problems.emplace_back(
          "a recovery is in progress; finish it with `kv739 recover apply`");
    }
    for (const PeerState& peer : rpc_->Peers()) {
      if (peer.too_old) problems.push_back(DescribeOldPeer(peer.address));
    }
    if (std::string move = address_keeper_->Problem(); !move.empty()) {
      problems.push_back(std::move(move));
    }
    if (!maps_.Get()->opened()) problems.emplace_back(kNotOpened);
    return problems;
  };
  options.notices = [this] {
    std::vector<std::string> notices = identity_->security()->Read().notices;
    std::string tokens = TokenExpiryNotice(*maps_.Get(), absl::Now());
    if (!tokens.empty()) notices.push_back(std::move(tokens));
    std::string host = HostRiskNotice(*maps_.Get(), OwnHost());
    if (!host.empty()) notices.push_back(std::move(host));
    if (config_.membership.discovery && config_.machine.empty() &&
        config_.zone.empty()) {
      notices.emplace_back(
          "its machine is unknown, so the voters of a group may share one; set "
          "KV739_MACHINE, on Kubernetes to spec.nodeName");
    }
    if (settings_.encryption_accept_plaintext) {
      notices.emplace_back(
          "encryption.accept_plaintext is set; remove it after the conversion");
    }
    return notices;
  };
  options.resources = [this] { return storage_->ReadResources(); };
  options.encryption = [this] { return directory_->encryption(); };
  options.ready = [this] {
    return readiness_.Poll(readiness_sources_, MonotonicTime()).empty();
  };
  options.slow_log = slow_log_;
  options.history = history_;
  options.node = MakeNodeRules();
  auto rpc = RpcServer::Create(std::move(options));
  if (!rpc.ok()) return rpc.status();
  rpc_ = *std::move(rpc);
  return absl::OkStatus();
}

AdminService::Rules NodeReplication::MakeAdminRules() {
  AdminService::Rules rules;
  rules.allow_die = settings_.allow_die;
  rules.settings =
      std::make_shared<RunningSettings>(settings_, config_.places, slow_log_);
  rules.stop = [this] {
    LogInfo(EventType::kServer, "shutdown requested");
    TellSupervisor(kv::SupervisorRequest::Verb::kStopping,
                   config_.membership.listen);
    stop_->Notify();
  };
  rules.exit_now = [this] {
    LogWarn(EventType::kServer, "immediate exit requested");
    identity_->audit_log()->Flush();
    TellSupervisor(kv::SupervisorRequest::Verb::kStopping,
                   config_.membership.listen);
    ExitAtOnce(kExitFailure);
  };
  rules.directory.is_there = [this](raft::NodeId id) {
    return host_->neighbors().IsThere(id);
  };
  rules.directory.responds = [this](raft::NodeId id) {
    return host_->neighbors().IsThere(id) && !host_->pulse().Misses(id);
  };
  rules.directory.propose = [this](const kv::DirectoryChange& change,
                                   DirectoryDone done) {
    host_->ProposeDirectoryChange(change, std::move(done));
  };
  rules.directory.space = [this](const kv::ClusterMap& map) {
    return host_->rooms().Space(map);
  };
  rules.directory.check_plan = [this](const kv::ClusterMap& before,
                                      const kv::ClusterMap& after) {
    return host_->rooms().CheckPlan(before, after);
  };
  rules.directory.group_bytes = [this](raft::GroupId group) {
    return host_->rooms().GroupBytes(group);
  };
  rules.check =
      [this](raft::GroupId group,
             absl::AnyInvocable<void(absl::StatusOr<AuditResult>)> done) {
        host_->Call(RequestAudit(group, std::move(done)));
      };
  rules.hurry_check = [this](raft::GroupId group, absl::Duration within) {
    host_->Call(HurryAudit(
        group,
        static_cast<uint64_t>(within / absl::Milliseconds(settings_.tick_ms))));
  };
  rules.compact = [this](CompactDone done) {
    storage_->reclaimer()->Compact(std::move(done));
  };
  rules.recover = [this](absl::string_view step, Host::RecoverDone done) {
    host_->Recover(step, std::move(done));
  };
  return rules;
}

NodeService::Rules NodeReplication::MakeNodeRules() {
  return AnswerOverTheNetwork(
      &maps_, directory_, strangers_.get(),
      {[this](raft::NodeId id) { return host_->neighbors().IsThere(id); },
       [this](raft::NodeId id, const InquireCall& call) {
         return rpc_->transport()->FollowMove(id, call.address,
                                              call.new_address, call.process);
       }},
      [this](const kv::DirectoryChange& change, DirectoryDone done) {
        // A second server would make the old address permanent.
        if (config_.membership.single && address_keeper_->IsMoving()) {
          done({absl::UnavailableError("the server is changing its address"), 0,
                ""});
          return;
        }
        absl::Status free = CheckAddressIsFree(
            *maps_.Get(), std::get<kv::AddNode>(change).node,
            [this](raft::NodeId id) { return host_->neighbors().IsThere(id); });
        if (!free.ok()) return done({std::move(free), 0, ""});
        host_->ProposeDirectoryChange(change, std::move(done));
      });
}

Condition NodeReplication::ReadCondition() const {
  Condition condition;
  storage_->ReadCondition(&condition);
  condition.slow_requests = slow_log_->counts();
  condition.open_files = LowestFreeDescriptor();
  condition.files_for_clients = CurrentOpenFiles().for_clients;
  condition.security = identity_->security()->Read();
  condition.token_expires_unix = EarliestTokenExpiry(*maps_.Get());
  condition.groups_at_zone_risk = kv::GroupsAtZoneRisk(*maps_.Get());
  condition.host = OwnHost();
  condition.groups_at_host_risk =
      kv::GroupsAtHostRisk(*maps_.Get(), condition.host);
  condition.strangers = strangers_->Recent();
  return condition;
}

ReadinessSources NodeReplication::MakeReadinessSources() {
  return {[this] {
            return ServerState{
                self_.id, maps_.Get(), ReadCondition(),
                stop_->HasBeenNotified(), [this](raft::NodeId peer) {
                  return forwarder_->IsConnected(identity_->KnownAddress(peer));
                }};
          },
          [this](absl::AnyInvocable<void(HostStats)> done) {
            host_->CollectStats(std::move(done));
          }};
}

}  // namespace kv739::server
