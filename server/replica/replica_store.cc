#include "server/replica/replica_store.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::server {
namespace {

constexpr uint64_t kReadBytes = 8 << 20;  // of the log at once
constexpr char kDamagePayload[] = "kv739/store-damage";
// RocksDB reports a file of a newer release as corrupt, in these words.
constexpr absl::string_view kNewerRocksDb[] = {"newer version",
                                               "unsupported format_version"};

// Reads (applied, last] into `state->entries`.
absl::Status ReadUnapplied(wal::Wal* wal, raft::GroupId group,
                           raft::InitialState* state) {
  raft::Index next = state->applied + 1;
  while (next <= state->last_index) {
    auto entries = wal->Read(group, next, state->last_index, kReadBytes);
    if (!entries.ok()) return entries.status();
    if (entries->empty()) {
      return absl::DataLossError(
          absl::StrCat("the Raft log of group ", group.value(),
                       " is missing entry ", next.value()));
    }
    next = entries->back().index + 1;
    std::move(entries->begin(), entries->end(),
              std::back_inserter(state->entries));
  }
  return absl::OkStatus();
}

absl::Status Lost(raft::GroupId group, absl::string_view what) {
  return absl::DataLossError(absl::StrCat("group ", group.value(), ": ", what));
}

// Every group's log begins behind kFirstPosition or later.
bool HasLog(const wal::RecoveredGroup& log) {
  return log.start.index || log.last_index;
}

// Of an entry of the log or of its start; none for any other index.
raft::Term TermAt(const wal::RecoveredGroup& log, raft::Index index) {
  if (index == log.start.index) return log.start.term;
  raft::Term term;
  if (index < log.start.index || index > log.last_index) return term;
  for (const raft::TermRun& run : log.terms) {
    if (run.first <= index) term = run.term;
  }
  return term;
}

// A crash came between the switch of the state machine to a snapshot and the
// log's share of it: nothing of such a log follows the snapshot (the rule of
// Persist::snapshot). It may even begin behind the snapshot, where the log was
// that of a replica gone astray (server/replica/snapshot/snapshot_rebuild.cc).
// The hard state was durable before the switch; an older one means that the log
// has lost something else.
absl::Status BeginLogBehind(raft::LogPosition applied, raft::GroupId group,
                            wal::Wal* wal, wal::RecoveredGroup* log) {
  if (log->hard_state.term < applied.term ||
      KV739_PLANTED(S4_snapshot_ahead_of_the_log_refused)) {
    return Lost(group, absl::StrCat("the state machine has applied entry ",
                                    applied.index.value(), " of term ",
                                    applied.term.value(),
                                    ", but the Raft log has no term above ",
                                    log->hard_state.term.value()));
  }
  std::vector<wal::GroupWrite> writes(1);
  writes[0].group = group;
  if (applied.index <= log->start.index) {
    // A log is not cut back to before its start, but begins anew.
    writes.push_back(writes[0]);
    writes[0].remove_group = true;
    writes[0].hard_state = log->hard_state;
    writes[0].hard_state->commit = raft::Index();
  }
  writes.back().compact = applied;
  absl::Status status = wal->Append(writes);
  if (!status.ok()) return status;
  log->start = applied;
  log->last_index = applied.index;
  log->terms.clear();
  return absl::OkStatus();
}

HostedReplica OfMachine(raft::GroupId group,
                        std::unique_ptr<kv::StateMachine> machine) {
  HostedReplica replica;
  replica.group = group;
  replica.machine = std::move(machine);
  raft::InitialState& state = replica.state;
  state.applied = replica.machine->applied().index;
  state.applied_configuration = replica.machine->configuration();
  state.snapshot.configuration = replica.machine->configuration();
  return replica;
}

absl::StatusOr<HostedReplica> LoadReplica(kv::Engine* engine, wal::Wal* wal,
                                          raft::GroupId group) {
  auto machine = kv::StateMachine::Open(engine, group);
  if (!machine.ok()) return MarkStoreDamage(machine.status());
  HostedReplica replica = OfMachine(group, *std::move(machine));
  raft::InitialState& state = replica.state;
  const raft::LogPosition applied = replica.machine->applied();

  auto recovered = wal->recovered().find(group);
  if (recovered == wal->recovered().end()) {
    if (applied != kv::kFirstPosition) {
      return Lost(group,
                  absl::StrCat("the state machine has applied entry ",
                               applied.index.value(),
                               ", but the WAL has no Raft log for this group"));
    }
    return BeginReplica(group, std::move(replica.machine));
  }
  wal::RecoveredGroup log = recovered->second;
  // Terms never fall in a log, so a state of a later one than the log begins
  // with is of another history.
  const bool other_history = applied.term > log.start.term;
  if (log.start.index > applied.index && !other_history) {
    return Lost(group, absl::StrCat("the Raft log starts after entry ",
                                    log.start.index.value(),
                                    ", but the state machine has applied only ",
                                    applied.index.value(),
                                    ": the MANIFEST in db/ was truncated, or "
                                    "the files in db/ are older than the WAL"));
  }
  if (TermAt(log, applied.index) != applied.term) {
    if (log.start.index == applied.index && !other_history) {
      return Lost(group,
                  absl::StrCat(
                      "the Raft log starts after entry ", applied.index.value(),
                      " of term ", log.start.term.value(),
                      ", but the state machine has that entry with term ",
                      applied.term.value()));
    }
    KV739_PROBE(server_starts_with_a_state_beyond_its_log);
    absl::Status status = BeginLogBehind(applied, group, wal, &log);
    if (!status.ok()) return status;
  }
  state.hard_state = log.hard_state;
  state.snapshot.position = log.start;
  state.terms = log.terms;
  state.last_index = log.last_index;
  // What was applied was committed.
  state.hard_state.commit = std::max(state.hard_state.commit, applied.index);
  absl::Status status = ReadUnapplied(wal, group, &state);
  if (!status.ok()) return status;
  return replica;
}

// What the log knows of a group that the store does not have: its vote.
absl::StatusOr<HostedReplica> LoadVacant(kv::Engine* engine,
                                         raft::GroupId group,
                                         const wal::RecoveredGroup& log) {
  if (log.last_index) {
    return Lost(
        group,
        absl::StrCat("the Raft log has entries up to ", log.last_index.value(),
                     ", but the store has no data for this group"));
  }
  HostedReplica replica;
  replica.group = group;
  replica.machine = kv::StateMachine::Vacant(engine, group);
  replica.state.hard_state = log.hard_state;
  replica.state.hard_state.commit = raft::Index();
  return replica;
}

}  // namespace

HostedReplica BeginReplica(raft::GroupId group,
                           std::unique_ptr<kv::StateMachine> machine) {
  HostedReplica replica = OfMachine(group, std::move(machine));
  replica.state.hard_state = *FirstWrite(group).hard_state;
  replica.state.snapshot.position = kv::kFirstPosition;
  replica.state.last_index = kv::kFirstPosition.index;
  return replica;
}

wal::GroupWrite FirstWrite(raft::GroupId group) {
  wal::GroupWrite write;
  write.group = group;
  write.hard_state = raft::HardState{kv::kFirstPosition.term, raft::NodeId(),
                                     kv::kFirstPosition.index};
  write.compact = kv::kFirstPosition;
  return write;
}

std::optional<kv::SlotTable> FirstSlots(const kv::ClusterMap& map,
                                        raft::GroupId group) {
  if (map.slot_function == kv::SlotFunction::kHash) return std::nullopt;
  kv::AdoptSlots adopted;
  adopted.function = map.slot_function;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    const auto own = static_cast<kv::Slot>(slot);
    if (map.OwnerOf(own) == group) adopted.slots.push_back(own);
  }
  return kv::NewSlotTable(adopted);
}

absl::Status CreateReplicas(kv::Engine* engine, wal::Wal* wal,
                            const kv::ClusterMap& map, raft::NodeId self) {
  std::vector<wal::GroupWrite> logs;
  for (const kv::GroupInfo& group : map.groups) {
    if (!std::binary_search(group.members.begin(), group.members.end(), self)) {
      continue;
    }
    raft::Configuration configuration;
    configuration.voters = group.members;
    const std::optional<kv::SlotTable> slots = FirstSlots(map, group.id);
    absl::Status status = kv::StateMachine::Create(
        engine, group.id, configuration, slots ? &*slots : nullptr);
    // There already: an earlier start was cut off behind this point.
    if (!status.ok() && !absl::IsAlreadyExists(status)) return status;
    auto known = wal->recovered().find(group.id);
    if (known != wal->recovered().end() &&
        known->second.start.index >= kv::kFirstPosition.index) {
      continue;
    }
    logs.push_back(FirstWrite(group.id));
  }
  absl::Status status = engine->Flush();
  if (!status.ok()) return status;
  return wal->Append(logs);
}

absl::StatusOr<std::vector<HostedReplica>> LoadReplicas(
    kv::Engine* engine, wal::Wal* wal, const std::string& install_dir) {
  auto groups = kv::StateMachine::List(*engine);
  if (!groups.ok()) return MarkStoreDamage(groups.status());
  for (auto group = groups->begin(); group != groups->end();) {
    auto log = wal->recovered().find(*group);
    if (log == wal->recovered().end() || HasLog(log->second) ||
        KV739_PLANTED(M6_state_without_a_log_serves)) {
      ++group;
      continue;
    }
    absl::Status status = kv::StateMachine::Remove(engine, *group, install_dir);
    if (!status.ok()) return MarkStoreDamage(status);
    group = groups->erase(group);
  }
  std::vector<HostedReplica> replicas;
  std::vector<wal::GroupWrite> logs;
  for (raft::GroupId group : *groups) {
    auto replica = LoadReplica(engine, wal, group);
    if (!replica.ok()) return replica.status();
    replicas.push_back(*std::move(replica));
    // Made in this very start, after the log was opened; or a crash came before
    // the log of a new group began.
    if (!wal->recovered().contains(group)) logs.push_back(FirstWrite(group));
  }
  if (!logs.empty()) {
    absl::Status status = wal->Append(logs);
    if (!status.ok()) return status;
  }
  for (const auto& [group, log] : wal->recovered()) {
    if (std::find(groups->begin(), groups->end(), group) != groups->end()) {
      continue;
    }
    auto replica = LoadVacant(engine, group, log);
    if (!replica.ok()) return replica.status();
    replicas.push_back(*std::move(replica));
  }
  std::sort(replicas.begin(), replicas.end(),
            [](const HostedReplica& a, const HostedReplica& b) {
              return a.group < b.group;
            });
  return replicas;
}

absl::Status MarkStoreDamage(absl::Status status) {
  if (!absl::IsDataLoss(status) || kv::IsUndecodable(status)) return status;
  for (const absl::string_view newer : kNewerRocksDb) {
    if (absl::StrContains(status.message(), newer)) return status;
  }
  status.SetPayload(kDamagePayload, absl::Cord());
  return status;
}

bool IsStoreDamage(const absl::Status& status) {
  return status.GetPayload(kDamagePayload).has_value();
}

LostLogs RememberLogs(const wal::RecoveredGroups& logs,
                      const LostLogs& earlier) {
  LostLogs lost;
  for (const auto& [group, log] : logs) {
    LostLog& left = lost[group];
    left.hard_state = log.hard_state;
    left.hard_state.commit = raft::Index();
    left.end = {TermAt(log, log.last_index), log.last_index};
    const auto before = earlier.find(group);
    if (before != earlier.end() && EndsBefore(left.end, before->second.end)) {
      left.end = before->second.end;
    }
  }
  return lost;
}

absl::Status CarryVotes(const LostLogs& lost, wal::Wal* wal) {
  std::vector<wal::GroupWrite> writes;
  for (const auto& [group, log] : lost) {
    wal::GroupWrite write;
    write.group = group;
    write.hard_state = log.hard_state;
    writes.push_back(std::move(write));
  }
  return wal->Append(writes);
}

bool SetLostEnds(const LostLogs& lost, std::vector<HostedReplica>* replicas) {
  bool lacking = false;
  for (HostedReplica& replica : *replicas) {
    const auto log = lost.find(replica.group);
    if (log == lost.end() ||
        !EndsBefore(replica.machine->applied(), log->second.end)) {
      continue;
    }
    replica.lost_end = log->second.end;
    lacking = true;
  }
  return lacking;
}

}  // namespace kv739::server
