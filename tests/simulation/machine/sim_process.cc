#include "tests/simulation/machine/sim_process.h"

#include <functional>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/replica/replica.h"
#include "server/replica/replica_store.h"
#include "tests/simulation/faults/world_catch_up.h"
#include "tests/simulation/faults/world_growth.h"
#include "tests/simulation/faults/world_tight_disks.h"
#include "tests/simulation/machine/sim_frames.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/workloads/world_workload.h"
#include "tests/support/security/test_keys.h"

namespace kv739::world {
namespace {

constexpr uint64_t kTickNanos = 20 * kMillisecond;
constexpr uint64_t kTicksPerSeek = 50;

}  // namespace

void SimServer::Transport::Send(raft::NodeId to,
                                std::vector<server::GroupMessage> messages) {
  if (server_->doomed_) return;
  for (server::GroupMessage& message : messages) {
    FrameIfLarge(server_->world_, &message);
    server_->world_->checks().OnSend(server_->id(), to, message.group,
                                     message.message,
                                     server_->DurableLog(message.group));
  }
  PeerBatch batch;
  batch.messages = std::move(messages);
  batch.epoch = epoch_;
  server_->outbox_.emplace_back(to, std::move(batch));
}

void SimServer::Transport::SendToNode(raft::NodeId to,
                                      server::NodeMessage message) {
  if (server_->doomed_) return;
  if (message.kind == server::NodeMessage::Kind::kObstacle)
    server_->world_->health().OnObstacle(*server_);
  PeerBatch batch;
  batch.of_node = std::move(message);
  batch.epoch = epoch_;
  server_->outbox_.emplace_back(to, std::move(batch));
}

void SimServer::Transport::Probe(raft::NodeId peer, ProbeDone done) {
  const SimServer* const target = server_->world_->FindServer(peer);
  const bool found =
      target != nullptr && target->running() &&
      server_->world_->net().CanOpen(server_->index_, target->index());
  server_->After(found ? server_->world_->net().ProbeNanos(server_->index_,
                                                           target->index())
                       : 2 * kSecond,
                 [found, done = std::move(done)]() mutable {
                   done(found ? absl::OkStatus()
                              : absl::UnavailableError("no connection"));
                 });
}

bool SimServer::Transport::IsCongested(raft::NodeId peer,
                                       bool /*slightly*/) const {
  const SimServer* const other = server_->world_->FindServer(peer);
  return other != nullptr &&
         server_->world_->net().IsCongested(server_->index_, other->index());
}

void SimServer::Transport::Reset(raft::NodeId peer) {
  if (const SimServer* const other = server_->world_->FindServer(peer)) {
    server_->world_->net().Reset(server_->index_, other->index());
  }
}

void SimServer::Jobs::RunNext(uint64_t delay) {
  running_ = true;
  sim::SimRandom& random = server_->random_;
  const uint64_t slow = random.Chance(1, 10) ? 20 * usual_us_ : usual_us_;
  server_->After(delay + random.Between(100, slow) * kMicrosecond, [this] {
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    const uint64_t waited = server_->disk_->seen.RunJob(job);
    job = nullptr;
    if (jobs_.empty()) {
      running_ = false;
    } else {
      RunNext(waited);
    }
  });
}

// ---- a start, once it is known who this is ----

// A server whose segments all have one key moves on to the next: from plaintext
// to a, to b, and back. Otherwise it resumes that conversion.
static kv::Keyring NextKeys(const wal::FakeFileSystem& files) {
  std::set<std::string> ids;
  for (const std::string& path : files.Paths()) {
    if (!path.ends_with(".wal")) continue;
    const auto header = wal::DecodeSegmentHeader(files.Contents(path));
    if (header.ok()) ids.insert(header->key_id);
  }
  const auto has = [&](char key) {
    return ids.contains(test::OnlyKey(key).current_id());
  };
  if (has('a') && !has('-')) return test::Converting('a', 'b');
  return has('b') ? test::Converting('b', '-') : test::Converting('-', 'a');
}

absl::StatusOr<std::unique_ptr<wal::Wal>> SimServer::OpenWal() {
  wal::WalOptions options;
  options.segment_bytes = world_->profile().segment_bytes;
  options.cache_bytes = 64 << 10;
  options.direct = world_->profile().direct;
  options.format_version =
      upgraded_ ? wal::kFormatVersion : wal::kFormatVersion - 1;
  options.new_log_id = random_.Next() | 1;
  options.space = space().ledger();
  if (world_->profile().encrypt) options.keys = NextKeys(disk_->files);
  return wal::Wal::Open(&disk_->files, "/wal", options);
}

void SimServer::SetStoreAside() {
  SimDirectory directory = disk_->directory;
  {
    auto wal = OpenWal();
    if (!wal.ok()) return;
    directory
        .SetAside(
            server::RememberLogs((*wal)->recovered(), directory.lost_logs()))
        .IgnoreError();
  }
  Wipe();
  disk_->directory = std::move(directory);
  auto wal = OpenWal();
  const absl::Status carried =
      wal.ok() ? server::CarryVotes(disk_->directory.lost_logs(), wal->get())
               : wal.status();
  if (!carried.ok()) {
    world_->checks().Fail(absl::StrCat("P2 server ", index_,
                                       " has no votes: ", carried.ToString()));
  }
  Note("store set aside");
}

absl::StatusOr<std::vector<server::HostedReplica>> SimServer::OpenStorage(
    const kv::ClusterMap& first) {
  auto wal = OpenWal();
  if (!wal.ok()) return wal.status();
  process_->wal = *std::move(wal);
  if (!disk_->directory.initialized()) {
    absl::Status status =
        server::CreateReplicas(&disk_->seen, process_->wal.get(), first, id());
    if (!status.ok()) return status;
    disk_->directory.MarkInitialized().IgnoreError();
  }
  auto replicas = server::LoadReplicas(&disk_->seen, process_->wal.get(),
                                       disk_->directory.install_path());
  if (replicas.ok() &&
      !server::SetLostEnds(disk_->directory.lost_logs(), &*replicas)) {
    disk_->directory.ForgetLostLogs().IgnoreError();
  }
  return replicas;
}

// P10: what this disk was told to keep is there.
void SimServer::CheckFound(const std::vector<server::HostedReplica>& replicas) {
  ShadowLogs found;
  for (const server::HostedReplica& replica : replicas) {
    found[replica.group] = ShadowOf(replica.state);
  }
  for (const auto& [group, durable] : disk_->durable) {
    const std::string missing =
        Missing(durable, found[group], disk_->under_way, group);
    if (missing.empty()) continue;
    world_->checks().Fail(
        absl::StrCat("P10 server ", index_, " group ", group.value(),
                     " starts without what its disk had: ", missing,
                     suspect_ ? " (after damage)" : ""));
  }
  disk_->durable = found;
  disk_->under_way.clear();
  written_ = std::move(found);
}

void SimServer::Serve(std::shared_ptr<const kv::ClusterMap> map,
                      const kv::ClusterMap& first) {
  if (world_->profile().old_server >= 0 && !map->opened()) {
    // The previous release has created the cluster.
    auto created = std::make_shared<kv::ClusterMap>(*map);
    created->feature_level = kv::kOldestLevel;
    created->generation = world_->earlier() == nullptr ? 1 : 2;
    map = std::move(created);
  }
  process_ = std::make_unique<Process>();
  process_->maps = std::make_unique<server::MapHolder>(std::move(map));
  process_->random = std::make_unique<sim::SimRandom>(random_.Next());
  process_->jobs = std::make_unique<Jobs>(this);
  process_->readers = std::make_unique<Jobs>(this, 500);
  auto replicas = OpenStorage(first);
  if (doomed_) return;
  if (!replicas.ok()) return StartFailed(replicas.status());
  CheckFound(*replicas);
  suspect_ = false;
  process_->maps->Listen([this] { OnNewMap(); });
  OnNewMap();
  StartLog();
  if (world_->profile().has(Fault::kAddresses)) StartKeeper();
  absl::Status status = StartHost(*std::move(replicas));
  if (!status.ok()) return StartFailed(status);
  state_ = State::kRunning;
  Note("serves");
  // A crash at a random step seldom falls between a snapshot and its log.
  if (world_->profile().has(Fault::kStep) && !world_->calm() &&
      life_ % 4 == 1) {
    disk_->store.DieAfterIngestion([this] { Doom(true); });
  }
  world_->net().ServerUp(index_);
  Tick();
}

void SimServer::StartFailed(const absl::Status& status) {
  Note("start failed", static_cast<uint64_t>(status.code()));
  const bool lost = absl::IsDataLoss(status) && suspect_;
  // A start waits once another program has outlasted the ballast.
  const bool no_space = absl::IsResourceExhausted(status) &&
                        (full_ || space().limited()) && !space().has_ballast();
  const bool failed = injected_ || no_space || absl::IsAborted(status) ||
                      world_->now() < unreadable_until_;
  if (!lost && !failed) {
    world_->checks().Fail(absl::StrCat("P10 server ", index_,
                                       " does not start: ", status.ToString()));
  }
  EndProcess();
  disk_->store.Crash();
  if (absl::IsAborted(status)) {
    disk_->files.PowerLoss([this] { return random_.Chance(1, 2); });
  } else {
    disk_->files.Restart();
  }
  state_ = State::kDown;
  if (!lost) return StartAfter(kSecond / 2);
  // Whoever operates it sees that it does not start, and gives it a new disk.
  world_->queue().Add(world_->now() + kSecond, [this, life = life_] {
    if (life != life_) return;
    Wipe();
    Start();
  });
}

void SimServer::StartLog() {
  SimLog::Parts parts;
  parts.wal = process_->wal.get();
  parts.random = &random_;
  parts.after = [this](uint64_t delay, Task task) {
    After(delay, std::move(task));
  };
  parts.write_nanos = [this] { return WriteNanos(); };
  parts.on_submit = [this](const wal::GroupWrite& write) {
    if (!write.remove_group) {
      world_->checks().OnWrite(id(), written_[write.group], write);
      for (const auto& workload : world_->workloads()) {
        workload->OnWrite(*this, write);
      }
      if (Applications* applications = world_->applications()) {
        applications->model().OnWrite(write);
        applications->strikes().OnWrite(write);
      }
      if (world_->profile().has(Fault::kMoves) ||
          world_->profile().changes_groups()) {
        world_->slots().OnWrite(write);
      }
    }
    Write(write, &written_);
  };
  parts.on_durable = [this](const wal::GroupWrite& write) {
    Write(write, &disk_->durable);
  };
  parts.on_no_space = [this] { space().NoteFailure(); };
  parts.on_failure = [this](const absl::Status& status,
                            std::deque<wal::GroupWrite> writes) {
    Note("log failed");
    if (absl::IsResourceExhausted(status) && !injected_) {
      world_->checks().Fail(
          absl::StrCat("P10 server ", index_, " fails: ", status.ToString()));
    }
    disk_->under_way = std::move(writes);
    Doom(random_.Chance(1, 2));
  };
  process_->log = std::make_unique<SimLog>(std::move(parts));
}

// Each process makes about half of these limits so small that it reaches them.
static void ShrinkLimits(sim::SimRandom* random, server::HostOptions* options) {
  const auto shrink = [random]<typename T>(T* limit, uint64_t least,
                                           uint64_t most) {
    if (random->Chance(1, 2))
      *limit = static_cast<T>(random->Between(least, most));
  };
  // With both, a follower could not keep up over a slow network.
  if (random->Chance(1, 2)) {
    shrink(&options->raft.max_inflight_messages, 1, 4);
  } else {
    shrink(&options->raft.max_append_entries, 2, 8);
  }
  shrink(&options->raft.max_cached_bytes, 0, 2'000);
  shrink(&options->raft.max_apply_bytes, 1, 500);
  shrink(&options->raft.max_pending_reads, 4, 16);
  shrink(&options->max_inbox_events, 4, 64);
  shrink(&options->max_pending_proposals, 4, 16);
  shrink(&options->turn_keys, 1, 4);
  shrink(&options->transaction_bytes, 2'000, 20'000);
  shrink(&options->max_views, 2, 4);
  shrink(&options->mover.window_pages, 1, 2);
}

absl::Status SimServer::StartHost(std::vector<server::HostedReplica> replicas) {
  const Profile& p = world_->profile();
  server::HostOptions options;
  options.self = id();
  if (!p.zones.empty()) options.zone = p.zones[index()];
  options.loops = p.loops;
  options.full_mesh_servers = FullMeshServers();
  options.vouched = !directory().Vouched().empty();
  options.take_redis_batch = [this](server::Operation* batch) {
    return std::ranges::any_of(world_->workloads(), [&](const auto& workload) {
      return workload->TakeRedisBatch(this, batch);
    });
  };
  if (server::AddressKeeper* const keeper = process_->keeper.get()) {
    options.is_in_doubt =
        std::bind_front(&server::AddressKeeper::IsInDoubt, keeper);
    options.end_doubt =
        std::bind_front(&server::AddressKeeper::EndDoubt, keeper);
  }
  options.gather_from = p.gather_from;
  options.raft.hold_back_nanos = uint64_t{p.hold_back_ms} * 1'000'000;
  options.raft.quiesce_after_ticks = p.quiesce_after_ticks;
  options.keeper.replace_after_ticks = p.replace_after_ticks;
  options.keeper.candidate_timeout_ticks = 250;
  const bool compares = p.has(Fault::kAudit) || p.has(Fault::kBadBlock) ||
                        p.has(Fault::kShortWalk) || p.has(Fault::kPoorMajority);
  options.audit.interval_ticks = compares ? 250 : 15'000;
  options.audit.step_bytes = 32 * (p.value_bytes + uint64_t{64});
  // So few that the few clients of a run leave work for other turns.
  if (p.gather_from == 2) options.turn_keys = 4;
  options.raft.cached_tail = 16;
  options.raft.read_rounds_to_majority = true;  // as in kv739d
  options.raft.max_uncommitted_bytes = p.max_uncommitted_bytes;
  options.feed = {p.feed_keep_ms, p.feed_keep_bytes, p.feed_memory_bytes,
                  p.feed_backup_bytes};
  options.batch_read_bytes = Budgets::kBatchBytes;
  options.expiry_sweep_ms = 2'000;
  options.key_index = p.IndexesAllKeys(index());
  if (p.index_step_keys > 0) options.index_step_keys = p.index_step_keys;
  // A step reads 8 KiB for each of its keys, which must fit batch_read_bytes.
  if (!p.has(Fault::kNoKeyIndex) && p.has(Fault::kLargeValues))
    options.index_step_keys = 1;
  options.await_restore = p.await_restore;
  options.mover.page_bytes = p.move_page_bytes;
  options.mover.bytes_per_second = p.move_bytes_per_s;
  if (p.changes_groups()) options.planner = Growth::Planner(p);
  options.snapshot.entries = p.snapshot_entries;
  options.snapshot.trailing_entries = p.trailing_entries;
  options.snapshot.min_gap_ms = p.has(Fault::kSnapshots) ? 100 : 2'000;
  if (space().limited()) options.snapshot.log_bytes = kTightReserveBytes / 16;
  if (p.is_timed(Fault::kCatchUp)) {
    options.snapshot.log_bytes = kCatchUpLogBytes;
    options.raft.max_append_bytes = kCatchUpWindowBytes / 4;
    options.raft.max_inflight_bytes = kCatchUpWindowBytes;
  } else if (p.has(Fault::kCatchUp)) {
    options.snapshot.log_bytes = 64 * (p.value_bytes + uint64_t{64});
  }
  if (p.has(Fault::kTinyLimits)) ShrinkLimits(&random_, &options);
  if (p.leases) {
    options.raft.lease_nanos =
        raft::LeaseNanos(options.raft.election_timeout_ticks, kTickNanos);
  }
  process_->transport = std::make_unique<Transport>(this);
  process_->fetcher = std::make_unique<Fetcher>(this);
  server::HostParts parts;
  parts.engine = &disk_->seen;
  parts.log = process_->log.get();
  parts.transport = process_->transport.get();
  parts.clock = &clock_;
  parts.make_timer = [this](std::function<void()> wake) {
    return std::make_unique<Timer>(this, std::move(wake));
  };
  parts.maps = process_->maps.get();
  parts.background = process_->jobs.get();
  parts.readers = process_->readers.get();
  parts.disk = space().ledger();
  parts.random = process_->random.get();
  parts.fetcher = process_->fetcher.get();
  parts.remember_lost_log = [this](raft::GroupId group,
                                   const server::LostLog& log) {
    Note("discards", group.value());
    world_->checks().OnDiskLost(id(), disk_->durable);
    return disk_->directory.AddLostLog(group, log);
  };
  parts.recovery_barrier = disk_->directory.recovery_barrier();
  parts.save_recovery_barrier = [this](const std::string& content) {
    disk_->directory.SaveRecoveryBarrier(content);
    return absl::OkStatus();
  };
  parts.on_failure = [this](const absl::Status& status) {
    Note("host failed", static_cast<uint64_t>(status.code()));
    if (!injected_ && !suspect_ && !doomed_) {
      world_->checks().Fail(
          absl::StrCat("P10 server ", index_, " fails: ", status.ToString()));
    }
    Doom(false);
  };
  auto host = server::Host::Create(options, parts, std::move(replicas));
  if (!host.ok()) return host.status();
  process_->host = *std::move(host);
  return absl::OkStatus();
}

// ---- while it runs ----

uint64_t SimServer::FreeDiskBytes() const {
  if (full_) return 0;
  const auto small = world_->profile().small_disks.find(index_);
  if (small == world_->profile().small_disks.end()) return uint64_t{1} << 40;
  const uint64_t size = kReserveBytes + small->second;
  const SimStore& store = disk_->store;
  return size -
         std::min(size, store.BallastBytes() + store.incoming_ballast_bytes());
}

// A late tick is not made up for.
void SimServer::Tick() {
  After(kTickNanos * 1000 / clock_.rate(), [this] {
    process_->host->Tick();
    if (++process_->ticks % kTicksPerSeek == 0) {
      world_->net().SeekMap(index_, process_->ticks / kTicksPerSeek);
      if (space().limited()) {
        process_->log->SetTrimming(
            space().Reclaim(&disk_->store, world_->now(),
                            std::bind_front(&SimServer::After, this)));
      }
    }
    if (process_->ticks % Health::kTicksPerCheck == 0)
      world_->health().CheckCounting(this, &process_->commits);
    process_->host->ForEachReplica([this](const server::Replica& replica) {
      world_->result().rests += replica.core().quiet() && replica.Rests();
      world_->budgets().CheckFeed(replica, *space().ledger());
    });
    Tick();
  });
}

// As server/node/node.cc: saves it, and ends when it says that this node has
// left.
void SimServer::OnNewMap() {
  if (!process_->saving_map) {
    process_->saving_map = true;
    process_->jobs->Run([this] {
      process_->saving_map = false;
      disk_->directory.SaveMap(process_->maps->Get());
    });
  }
  const auto map = process_->maps->Get();
  process_->accounts.Follow(*map);
  const kv::NodeInfo* self = map->FindNode(id());
  if (self == nullptr || self->state != kv::NodeState::kLeft || gone_) return;
  Note("has left");
  gone_ = true;
  world_->queue().Add(world_->now(), [this, life = life_] {
    if (life != life_) return;
    if (state_ == State::kRunning && !paused_) return Restart(0);
    Crash(false, 0);
  });
}

}  // namespace kv739::world
