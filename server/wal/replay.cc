#include "server/wal/replay.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::wal {
namespace {

absl::Status Beyond(const Record& record) {
  return absl::DataLossError(absl::StrCat("term ", record.term.value(),
                                          " or index ", record.index.value(),
                                          " is out of range"));
}

}  // namespace

absl::Status Replay::Add(const Record& record, Location at) {
  if (record.kind == RecordKind::kRemoval) {
    auto it = groups_.find(record.group);
    if (it == groups_.end()) return absl::OkStatus();
    Group left;
    left.hard_state = it->second.hard_state;
    left.hard_state_at = it->second.hard_state_at;
    if (left.hard_state_at && !KV739_PLANTED(M6_vote_removed_with_the_log)) {
      it->second = std::move(left);
    } else {
      groups_.erase(it);
    }
    return absl::OkStatus();
  }
  if (record.term.value() >= raft::kNumberLimit ||
      record.index.value() >= raft::kNumberLimit) {
    return Beyond(record);
  }
  Group& group = groups_[record.group];
  switch (record.kind) {
    case RecordKind::kEntry:
      return AddEntry(group, record, at);
    case RecordKind::kHardState:
      group.hard_state = {record.term, DecodeVote(record.payload),
                          record.index};
      group.hard_state_at = at;
      break;
    case RecordKind::kCompaction:
      AddCompaction(group, record, at);
      break;
    case RecordKind::kRemoval:
      break;
  }
  return absl::OkStatus();
}

absl::Status Replay::AddEntry(Group& group, const Record& record, Location at) {
  const raft::Index index = record.index;
  if (index <= group.start.index) {
    return absl::DataLossError(absl::StrCat("entry ", index.value(),
                                            " lies before the log's start ",
                                            group.start.index.value()));
  }
  auto& known = group.known;
  if ((record.flags & kFlagMoved) != 0) {
    const auto old = known.find(index);
    if (old != known.end() && old->second.term != record.term) {
      return absl::DataLossError(absl::StrCat(
          "moved entry ", index.value(), " has term ", record.term.value(),
          ", the log has ", old->second.term.value()));
    }
    if (KV739_PLANTED(L4_voided_gap_is_corruption) && !known.empty() &&
        index + 1000 < known.begin()->first) {
      return absl::DataLossError("a gap is too large to be filled");
    }
  } else if (!known.empty() && known.rbegin()->first >= index &&
             !KV739_PLANTED(L4_truncation_not_recovered)) {
    // A new entry replaces everything from its index on.
    known.erase(known.lower_bound(index), known.end());
  }
  known.insert_or_assign(known.end(), index,
                         Known{at, record.entry_kind, record.term});
  return absl::OkStatus();
}

void Replay::AddCompaction(Group& group, const Record& record, Location at) {
  group.start = {record.term, record.index};
  group.start_at = at;
  if ((record.flags & kFlagDropsAll) != 0) group.known.clear();
  group.known.erase(group.known.begin(), group.known.upper_bound(record.index));
}

absl::StatusOr<GroupLog> Replay::FinishGroup(Group group) {
  if (!group.known.empty() &&
      group.known.begin()->first != group.start.index + 1) {
    return absl::DataLossError(absl::StrCat(
        "the log begins at entry ", group.known.begin()->first.value(),
        ", expected ", group.start.index.value() + 1));
  }
  GroupLog log;
  log.hard_state = group.hard_state;
  log.hard_state_at = group.hard_state_at;
  log.start = group.start;
  log.start_at = group.start_at;
  raft::Index index = group.start.index;
  for (const auto& [found, known] : group.known) {
    if (found != ++index) {
      return absl::DataLossError(
          absl::StrCat("entry ", index.value(), " is missing"));
    }
    if (log.terms.empty() || log.terms.back().term != known.term) {
      log.terms.push_back({index, known.term});
    }
    log.slots.push_back({nullptr, known.at, known.kind});
  }
  // The commit index is a hint. It may be ahead of the log when the entries
  // that came with it were torn off.
  log.hard_state.commit = std::clamp(log.hard_state.commit, raft::Index(),
                                     std::max(log.last(), log.start.index));
  return log;
}

absl::StatusOr<absl::flat_hash_map<raft::GroupId, GroupLog>> Replay::Finish() {
  absl::flat_hash_map<raft::GroupId, GroupLog> logs;
  for (auto& [id, group] : groups_) {
    absl::StatusOr<GroupLog> log = FinishGroup(std::move(group));
    if (!log.ok()) {
      return absl::Status(
          log.status().code(),
          absl::StrCat("group ", id.value(), ": ", log.status().message()));
    }
    logs.emplace(id, *std::move(log));
  }
  groups_.clear();
  return logs;
}

}  // namespace kv739::wal
