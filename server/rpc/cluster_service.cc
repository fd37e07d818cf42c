#include "server/rpc/cluster_service.h"

#include <unistd.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/net/certificates.h"
#include "kv/request/backup_status.h"
#include "kv739/version.h"
#include "server/auth/prefix_visibility.h"
#include "server/log/log_memory.h"
#include "server/log/logging.h"
#include "server/log/slow_log.h"
#include "server/membership/own_reports.h"
#include "server/rpc/grpc_status.h"
#include "server/rpc/history.h"

namespace kv739::server {
namespace {

v1::ReplicaStatus::Bottleneck ToBottleneck(Bottleneck bottleneck) {
  switch (bottleneck) {
    case Bottleneck::kNone:
      break;
    case Bottleneck::kCpu:
      return v1::ReplicaStatus::CPU;
    case Bottleneck::kDisk:
      return v1::ReplicaStatus::DISK;
    case Bottleneck::kLink:
      return v1::ReplicaStatus::LINK;
  }
  return v1::ReplicaStatus::NONE;
}

v1::Role ToRole(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return v1::FOLLOWER;
    case raft::Role::kCandidate:
      return v1::CANDIDATE;
    case raft::Role::kLeader:
      return v1::LEADER;
  }
  return v1::FOLLOWER;
}

static_assert(v1::LEAVING == static_cast<int>(kv::NodeState::kLeaving));
static_assert(v1::LEFT == static_cast<int>(kv::NodeState::kLeft));
static_assert(v1::FORMING == static_cast<int>(kv::GroupState::kForming));
static_assert(v1::DRAINING == static_cast<int>(kv::GroupState::kDraining));
static_assert(v1::PAUSED == static_cast<int>(kv::Balancing::kPaused));
static_assert(v1::HELD == static_cast<int>(kv::Balancing::kHeld));
static_assert(v1::BackupStatus::INCREMENTAL ==
              static_cast<int>(kv::BackupInfo::Mode::kIncremental));
static_assert(v1::BackupStatus::CONTINUOUS ==
              static_cast<int>(kv::BackupInfo::Mode::kContinuous));

void EncodeTransfer(const SnapshotTransferStats& stats,
                    v1::SnapshotTransfer* out) {
  out->set_peer(stats.peer.value());
  out->set_index(stats.index.value());
  out->set_bytes(stats.bytes);
  out->set_keys(stats.keys);
  out->set_total_bytes(stats.total_bytes);
  out->set_total_keys(stats.total_keys);
  out->set_seconds(static_cast<double>(stats.nanos) * 1e-9);
}

void EncodeDataModel(const DataModelStats& stats, v1::ReplicaStatus* out) {
  out->set_expiry_backlog_seconds(static_cast<double>(stats.expiry_backlog_ms) /
                                  1000);
  if (!stats.oldest_intent) return;
  v1::OpenTransaction* const oldest = out->mutable_oldest_transaction();
  oldest->set_home(stats.oldest_intent->home.value());
  oldest->set_seconds(static_cast<double>(stats.oldest_intent->ms) / 1000);
  oldest->set_keys(stats.oldest_intent->keys);
  oldest->set_key(stats.oldest_intent->key);
  oldest->set_others(stats.prepared - 1);
}

void EncodeBackup(const kv::BackupInfo& backup, bool names_keys,
                  v1::BackupStatus* out) {
  out->set_name(backup.name);
  out->set_mode(static_cast<v1::BackupStatus::Mode>(backup.mode));
  out->set_began_unix_ms(backup.began_unix_ms);
  out->set_point_unix_ms(backup.point_unix_ms);
  out->set_age_seconds(
      kv::BackupAgeSeconds(backup, Clock::Real()->WallMillis()));
  out->set_chain_lost(backup.chain_lost);
  out->set_delay(kv::DelayOf(backup));
  out->set_redacted(!names_keys);
  if (!names_keys) return;
  out->set_prefix(backup.prefix);
  out->set_holder(
      backup.holder.substr(0, backup.holder.rfind(kv::kBackupDelayed)));
}

void EncodeClosedKeys(const kv::RestoreState& state, bool names_keys,
                      v1::ClosedKeys* out) {
  out->set_awaits_restore(state.awaited);
  out->set_demoted(state.standby.demoted);
  if (state.standby.follows()) {
    v1::StandbyStatus* const standby = out->mutable_standby();
    standby->set_point(state.standby.number);
    standby->set_age_seconds(kv::BackupAgeSeconds(
        {.point_unix_ms = state.standby.unix_ms}, Clock::Real()->WallMillis()));
    standby->set_promoting(state.standby.promoted);
    standby->set_delay(absl::CHexEscape(state.standby.delay));
  }
  out->mutable_lost_slots()->Add(state.lost_slots.begin(),
                                 state.lost_slots.end());
  if (!state.running) return;
  const kv::Restore& running = *state.running;
  v1::RunningRestore* const restore = out->mutable_restore();
  restore->set_id(running.id);
  restore->set_point(running.point);
  restore->mutable_slots()->Add(running.slots.begin(), running.slots.end());
  restore->set_replaces(running.replaces);
  restore->set_next_slot(running.next_slot);
  restore->set_redacted(!names_keys);
  if (!names_keys) return;
  restore->set_source(running.source);
  restore->set_prefix(running.prefix);
}

void EncodeSlowRequest(const SlowRequest& slow, bool names_key,
                       v1::SlowRequest* out) {
  out->set_unix_ms(static_cast<int64_t>(slow.unix_ms));
  out->set_action(slow.label.name());
  out->set_group(slow.group.value());
  if (names_key) out->set_key(slow.key);
  out->set_value_bytes(slow.value_bytes);
  out->set_result(kv::Describe(slow.code).name);
  out->set_micros(slow.micros);
  for (size_t i = 0; i < kPhaseCount; ++i) {
    if (slow.phases[i] == 0) continue;
    v1::SlowRequest::Phase* const phase = out->add_phases();
    phase->set_name(PhaseName(static_cast<Phase>(i)));
    phase->set_micros(slow.phases[i]);
  }
}

void EncodeNamespace(const kv::Namespace& one, const Caller& caller,
                     v1::Namespace* out) {
  out->set_name(one.name);
  if (MaySeePrefix(caller, one.prefix)) out->set_prefix(one.prefix);
  out->set_sorted(one.sorted);
  out->set_max_keys(one.max_keys);
  out->set_max_bytes(one.max_bytes);
  out->set_ttl_ms(one.ttl_ms);
  out->set_max_ttl_ms(one.max_ttl_ms);
  out->set_max_keys_per_second(one.max_per_second.keys);
  out->set_max_bytes_per_second(one.max_per_second.bytes);
  out->set_full(one.full.has_value());
}

void EncodeNamespaceUsage(const NamespaceStats& stats,
                          v1::NamespaceUsage* out) {
  out->set_name(stats.name);
  out->set_keys(stats.usage.keys);
  out->set_bytes(stats.usage.bytes);
  out->set_counted(stats.counted);
  out->set_indexed(stats.indexed);
}

void EncodeNamespaceLoad(const NamespaceAccounts& accounts, uint64_t now_nanos,
                         v1::GetStatusResponse* out) {
  for (const NamespaceAccount::Report& report : accounts.Used(now_nanos)) {
    v1::NamespaceLoad* const load = out->add_namespace_load();
    load->set_name(report.name);
    load->set_keys(report.per_second.keys);
    load->set_bytes(report.per_second.bytes);
    load->set_limited(report.per_second.limited);
  }
}

std::string TrustHash(const TlsContext& tls, const kv::ClusterMap& map) {
  std::vector<std::string> parts =
      UnstoredRevocations(map, tls.ListedRevocations());
  for (pki::CertificateInfo& ca : pki::ParseCertificates(tls.texts().ca)) {
    parts.push_back(std::move(ca.pem));
  }
  std::ranges::sort(parts);
  return HashToken(absl::StrJoin(parts, ""));
}

}  // namespace

void EncodeMap(const kv::ClusterMap& map, v1::GetMapResponse* out,
               const Caller& caller) {
  out->Clear();
  out->set_cluster_id(map.cluster_id);
  out->set_epoch(map.epoch);
  out->set_groups_per_five(map.groups_per_five);
  out->set_group_size(map.group_size);
  out->set_keep_spares(map.keep_spares);
  out->set_long_redis_prefix(map.redis_prefix == kv::RedisPrefix::kLong);
  for (const kv::NodeInfo& node : map.nodes) {
    v1::Node* n = out->add_nodes();
    n->set_id(node.id.value());
    n->set_address(node.address.ToString());
    n->set_metrics_port(node.metrics_port);
    n->set_http_port(node.http_port);
    n->set_resp_port(node.resp_port);
    n->set_zone(node.zone);
    n->set_state(static_cast<v1::NodeState>(node.state));
  }
  for (const kv::GroupInfo& group : map.groups) {
    v1::Group* g = out->add_groups();
    g->set_id(group.id.value());
    for (raft::NodeId member : group.members) g->add_members(member.value());
    for (raft::NodeId member : group.target) g->add_target(member.value());
    g->set_automatic(group.automatic);
    for (raft::NodeId node : group.withdrawn) g->add_withdrawn(node.value());
    for (raft::NodeId node : group.planned) g->add_planned(node.value());
    g->set_state(static_cast<v1::GroupState>(group.state));
  }
  v1::SlotRange* range = nullptr;
  for (size_t slot = 0; slot < map.slots.size(); ++slot) {
    if (range == nullptr || range->group() != map.slots[slot].value()) {
      range = out->add_slots();
      range->set_first(static_cast<uint32_t>(slot));
      range->set_group(map.slots[slot].value());
    }
    range->set_last(static_cast<uint32_t>(slot));
  }
  out->set_feature_level(map.feature_level);
  out->set_generation(map.generation);
  const kv::Standby& standby = map.restore.standby;
  if (standby.demoted) out->mutable_closed()->set_demoted(true);
  if (standby.PromotedFrom() != 0) {
    out->mutable_promotion()->set_from_generation(standby.PromotedFrom());
    out->mutable_promotion()->set_term(standby.term);
  }
  out->set_leader_zone(map.leader_zone);
  out->set_hash_tags(map.slot_function == kv::SlotFunction::kTag);
  out->set_balancing(static_cast<v1::Balancing>(map.balancing));
  for (const kv::SlotMove& move : map.moves) {
    v1::Move* m = out->add_moves();
    m->set_id(move.id);
    m->set_from(move.from.value());
    m->set_to(move.to.value());
    m->mutable_slots()->Add(move.slots.begin(), move.slots.end());
    m->set_cancelled(move.cancelled);
  }
  for (const kv::Namespace& one : map.namespaces) {
    EncodeNamespace(one, caller, out->add_namespaces());
  }
}

void EncodeSize(const SizeStats& size, v1::DataSize* out) {
  out->set_keys(size.keys);
  out->set_bytes(size.bytes);
  out->set_exact(size.exact);
  out->set_age_seconds(static_cast<double>(size.age_ms) / 1000);
}

void EncodeResources(const Resources& resources, v1::Resources* out) {
  out->set_disk_free_bytes(resources.disk_free_bytes);
  out->set_disk_total_bytes(resources.disk_total_bytes);
  out->set_data_bytes(resources.data_bytes);
  out->set_memory_bytes(resources.memory_bytes);
  out->set_memory_limit_bytes(resources.memory_limit_bytes);
}

void EncodeReplica(const ReplicaStats& stats, uint32_t tick_ms,
                   v1::ReplicaStatus* out) {
  const raft::CoreStatus& core = stats.core;
  out->Clear();
  out->set_group(stats.group.value());
  out->set_role(ToRole(core.soft.role));
  out->set_term(core.hard.term.value());
  out->set_leader(core.soft.leader.value());
  out->set_commit(core.commit.value());
  out->set_applied(core.applied.value());
  out->set_first_index(core.first_index.value());
  out->set_last_index(core.last_index.value());
  out->set_durable_index(core.durable.value());
  out->set_log_bytes(stats.log_bytes);
  for (raft::NodeId voter : core.configuration.voters) {
    out->add_voters(voter.value());
  }
  for (const raft::PeerProgress& peer : core.peers) {
    v1::PeerStatus* p = out->add_peers();
    p->set_node(peer.id.value());
    p->set_match(peer.match.value());
    p->set_active(peer.recently_active);
    p->set_learner(peer.learner);
    p->set_silent_ms(peer.silent_ticks * tick_ms);
    p->set_needs_snapshot(peer.needs_snapshot);
    p->set_behind(peer.behind);
    p->set_too_slow(std::ranges::count(stats.too_slow, peer.id) > 0);
  }
  out->set_overload(ToBottleneck(stats.overload));
  if (stats.keeper.state != KeeperState::kSettled) {
    out->set_membership(stats.keeper.Describe());
  }
  out->set_balancing(stats.planner.text);
  for (raft::GroupId group : stats.planner.few) {
    out->add_busy_with_few(group.value());
  }
  for (raft::GroupId group : stats.planner.limited_by_disk) {
    out->add_limited_by_disk(group.value());
  }
  if (stats.move) {
    v1::MoveStatus* move = out->add_moves();
    move->set_id(stats.move->id);
    move->set_keys(stats.move->keys);
    move->set_bytes(stats.move->bytes);
    move->set_left_bytes(stats.move->left_bytes);
    move->set_changes(stats.move->changes);
    move->set_stalled_seconds(static_cast<double>(stats.move->stalled_ms) /
                              1000);
    move->set_problem(stats.move->problem);
  }
  for (const FenceStats& fence : stats.fenced) {
    v1::FencedMove* fenced = out->add_fenced();
    fenced->set_id(fence.move);
    fenced->set_seconds(static_cast<double>(fence.nanos) * 1e-9);
  }
  for (const uint64_t move : stats.taken_moves) out->add_taken_moves(move);
  for (raft::NodeId learner : stats.core.configuration.learners) {
    out->add_learners(learner.value());
  }
  for (raft::NodeId voter : stats.core.configuration.outgoing) {
    out->add_outgoing(voter.value());
  }
  out->set_changing(stats.core.changing);
  out->set_sessions(stats.sessions);
  out->set_snapshot_index(stats.snapshot_index.value());
  out->set_fault(stats.fault);
  EncodeDataModel(stats.data_model, out);
  if (stats.size) EncodeSize(*stats.size, out->mutable_size());
  for (const NamespaceStats& one : stats.namespaces) {
    EncodeNamespaceUsage(one, out->add_namespaces());
  }
  if (stats.receiving) {
    EncodeTransfer(*stats.receiving, out->mutable_receiving());
  }
  for (const SnapshotTransferStats& transfer : stats.sending) {
    EncodeTransfer(transfer, out->add_sending());
  }
}

void EncodeRates(const Rates& rates, v1::Rates* out) {
  out->set_reads(rates.reads);
  out->set_writes(rates.writes);
  out->set_bytes(rates.bytes);
}

void EncodeLoad(const GroupLoad& load, v1::GroupLoad* out) {
  EncodeRates(load.rates, out->mutable_rates());
  for (const SlotLoad& slot : load.slots) {
    v1::SlotLoad* const s = out->add_slots();
    s->set_slot(slot.slot);
    EncodeRates(slot.rates, s->mutable_rates());
  }
  for (const KeyLoad& key : load.keys) {
    v1::KeyLoad* const k = out->add_keys();
    k->set_key(key.key);
    k->set_slot(key.slot);
    EncodeRates(key.rates, k->mutable_rates());
  }
}

void EncodeLatencies(const LoopStats& stats, v1::Latencies* out) {
  DoublingHistogram reads;
  DoublingHistogram writes;
  for (const kv::Label label : kv::AllLabels()) {
    if (label.IsInternal()) continue;
    if (label.IsLongPoll()) continue;
    (label.IsRead() ? reads : writes).Merge(stats.latency_us[label.index()]);
  }
  out->mutable_reads()->Assign(reads.counts().begin(), reads.counts().end());
  out->mutable_writes()->Assign(writes.counts().begin(), writes.counts().end());
}

ClusterService::ClusterService(RpcLoop* loop, Node node)
    : loop_(loop),
      node_(std::move(node)),
      start_nanos_(loop->now_nanos()),
      get_map_(loop, kArmedCalls, kMaxCalls, &service_, "GetMap",
               [this](MapPool::Call* call) { GetMap(call); }),
      get_status_(loop, kArmedCalls, kMaxCalls, &service_, "GetStatus",
                  [this](StatusPool::Call* call) { GetStatus(call); }) {}

void ClusterService::Start() {
  get_map_.Start();
  get_status_.Start();
}

void ClusterService::Release() {
  get_map_.Release();
  get_status_.Release();
}

void ClusterService::GetMap(MapPool::Call* call) {
  const absl::StatusOr<Caller> caller = loop_->callers()->Of(call->context());
  if (!caller.ok()) return call->Finish(ToGrpcStatus(caller.status()));
  const std::shared_ptr<const kv::ClusterMap> map = loop_->handler()->map();
  EncodeMap(*map, &call->response(), *caller);
  if (map->restore.RejectsClients()) {
    const absl::Status may =
        loop_->callers()->Check(call->context(), CallerMust::kRead);
    EncodeClosedKeys(map->restore, may.ok(), call->response().mutable_closed());
  }
  call->Finish(grpc::Status::OK);
}

void ClusterService::GetStatus(StatusPool::Call* call) {
  if (call->overloaded()) {
    call->Finish(grpc::Status(grpc::StatusCode::RESOURCE_EXHAUSTED,
                              "too many calls are in progress"));
    return;
  }
  const absl::Status may =
      loop_->callers()->Check(call->context(), CallerMust::kRead);
  // Both name keys.
  if (!may.ok() &&
      (call->request().load() || call->request().log_lines() > 0)) {
    loop_->callers()->NoteRefused(call->context(), "Cluster.GetStatus", may);
    call->Finish(ToGrpcStatus(may));
    return;
  }
  if (node_.resources) {
    EncodeResources(node_.resources(), call->response().mutable_resources());
  }
  if (node_.encryption) {
    const EncryptionState state = node_.encryption();
    v1::Encryption* const out = call->response().mutable_encryption();
    out->set_key_id(state.key_id);
    out->set_converting(state.converting);
    out->set_pending_files(state.pending_files);
    out->set_pending_bytes(state.pending_bytes);
  }
  if (const auto& tls = loop_->dispatcher()->access().tls()) {
    call->response().set_trust(TrustHash(*tls, *loop_->handler()->map()));
  }
  if (node_.descriptors != nullptr && call->request().load()) {
    for (const SharedPool::Share& share :
         node_.descriptors->pool().Largest(kReportedCallers)) {
      v1::CallerConnections* const out = call->response().add_callers();
      out->set_caller(share.holder);
      out->set_connections(share.places);
    }
  }
  if (node_.strangers != nullptr) {
    for (const auto& [host, sentence] : node_.strangers->Recent())
      call->response().add_warnings(sentence);
  }
  if (node_.slow_log != nullptr && call->request().slow_requests()) {
    const absl::StatusOr<Caller> caller = loop_->callers()->Of(call->context());
    const Access& access = loop_->dispatcher()->access();
    for (const SlowRequest& slow : node_.slow_log->Recent()) {
      EncodeSlowRequest(
          slow,
          caller.ok() && access.Check(*caller, Role::kReader, slow.key).ok(),
          call->response().add_slow_requests());
    }
  }
  if (call->request().load()) {
    EncodeNamespaceLoad(loop_->dispatcher()->accounts(), loop_->now_nanos(),
                        &call->response());
  }
  // The handler answers on a thread of its choice, maybe when this service is
  // gone: the answer is made of copies.
  const bool healthy = node_.healthy();
  std::vector<std::string> problems;
  if (node_.problems) problems = node_.problems();
  std::vector<std::string> notices;
  if (node_.notices) notices = node_.notices();
  const double uptime =
      static_cast<double>(loop_->now_nanos() - start_nanos_) * 1e-9;
  loop_->handler()->CollectStats(
      [call = call->shared_from_this(), cluster = node_.cluster_id,
       id = node_.id, address = node_.address, healthy, uptime,
       tick_ms = node_.tick_ms, load = call->request().load(),
       log_lines = call->request().log_lines(), now = loop_->now_nanos(),
       names_keys = may.ok(), history = node_.history,
       problems = std::move(problems),
       notices = std::move(notices)](const HostStats& stats) {
        v1::GetStatusResponse& out = call->response();
        out.set_cluster_id(cluster);
        out.set_node(id.value());
        out.set_address(address);
        out.set_version(kVersion);
        out.set_git_revision(kGitRevision);
        out.set_map_epoch(stats.map_epoch);
        out.set_uptime_seconds(uptime);
        out.set_healthy(healthy && !stats.stopping);
        out.set_stopping(stats.stopping);
        out.set_pid(getpid());
        out.set_feature_level(kv::kFeatureLevel);
        for (const std::string& problem : problems) out.add_problems(problem);
        for (const std::string& notice : notices) out.add_notices(notice);
        for (const auto& [peer, why] : stats.health.unreachable) {
          out.add_warnings(absl::StrCat(
              ServerName(peer), " is unreachable from ", address, ": ", why));
        }
        for (const raft::NodeId peer : stats.heard_peers)
          out.add_heard_peers(peer.value());
        if (stats.health.slow_disk)
          out.add_warnings(address +
                           " has a slow disk, which has delayed writes in the "
                           "last five minutes");
        if (stats.health.slow_link)
          out.add_warnings(address +
                           " has a slow link, which has delayed writes in the "
                           "last five minutes");
        if (load) EncodeLatencies(stats, out.mutable_latencies());
        for (LogLine& line : RecentLog().Newest(log_lines)) {
          v1::LogLine* const to = out.add_log();
          to->set_unix_ms(line.unix_ms);
          to->set_level(std::move(line.level));
          to->set_text(std::move(line.text));
          to->set_type(std::move(line.type));
        }
        const uint32_t seconds = call->request().history_seconds();
        if (history != nullptr && seconds > 0) {
          history->Report(seconds, stats, &out);
        }
        for (const ReplicaStats& replica : stats.replicas) {
          v1::ReplicaStatus* const status = out.add_replicas();
          EncodeReplica(replica, tick_ms, status);
          if (!names_keys && status->has_oldest_transaction())
            status->mutable_oldest_transaction()->clear_key();
          for (const kv::BackupInfo& backup : replica.backup.named) {
            EncodeBackup(backup, names_keys, status->add_backups());
          }
          if (load && status->role() == v1::LEADER) {
            EncodeLoad(LoadOf(stats.sample, replica.group, now),
                       status->mutable_load());
          }
        }
        call->Finish(grpc::Status::OK);
      });
}

}  // namespace kv739::server
