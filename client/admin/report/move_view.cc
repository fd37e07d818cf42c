#include "client/admin/report/move_view.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "kv/base/types.h"
#include "kv/cluster/cluster_map.h"
#include "kv/text/text.h"
#include "raft/planted.h"

namespace kv739::admin {
namespace {

// A leader that changes takes a second or two.
constexpr double kStillSeconds = 10;

// A healthy fence lasts a few milliseconds.
constexpr double kLongFenceSeconds = 1;

std::string WholeSeconds(double seconds) {
  return absl::FormatDuration(
      absl::Trunc(absl::Seconds(seconds), absl::Seconds(1)));
}

bool ParseSlot(absl::string_view text, uint32_t* slot) {
  return absl::SimpleAtoi(text, slot) && text.front() != '+';
}

std::string PhaseOf(const MoveView& move) {
  if (move.cut_over) return "cut over";
  if (move.fenced_seconds.has_value()) return "fenced";
  if (!move.blocked_by.empty()) return "blocked";
  if (!move.begun) return "queued";
  return move.changes ? "catching up" : "copying";
}

// What holds the move up; "": nothing that is known.
const std::string& ObstacleOf(const MoveView& move) {
  return move.blocked_by.empty() ? move.problem : move.blocked_by;
}

// Of a move before its fence.
std::string ProgressText(const MoveView& move) {
  std::string text;
  if (move.begun) {
    absl::StrAppend(&text, ", ", Bytes(static_cast<double>(move.bytes)));
    if (const std::optional<double> share = DoneShare(move)) {
      absl::StrAppend(&text, " (", static_cast<int>(100 * *share), " %)");
    }
    if (move.changes) absl::StrAppend(&text, ", catching up on new writes");
  }
  if (StandsStill(move)) {
    absl::StrAppend(&text, ", stalled for ",
                    WholeSeconds(move.stalled_seconds));
  } else if (!move.blocked_by.empty()) {
    absl::StrAppend(&text, ", blocked");
  } else if (move.bytes_per_second.has_value()) {
    absl::StrAppend(&text, ", ", Bytes(*move.bytes_per_second), "/s");
    if (const std::optional<double> left = SecondsLeft(move)) {
      absl::StrAppend(&text, ", ", WholeSeconds(*left + 1), " left");
    }
  } else if (!move.begun && !move.cancelled) {
    absl::StrAppend(&text, ", queued");
    if (move.queued_after != 0) {
      absl::StrAppend(&text, " after move ", move.queued_after);
    }
  }
  return text;
}

}  // namespace

std::vector<MoveView> BuildMoves(const ClusterAnswers& answers) {
  std::vector<MoveView> moves;
  if (!answers.map.has_value()) return moves;
  // One that leads no more may still say so; the newer leader says more.
  std::map<uint64_t, std::pair<uint64_t, const v1::MoveStatus*>> said;
  std::map<uint64_t, double> fenced;  // seconds
  std::set<uint64_t> taken;
  for (const ServerAnswer& answer : answers.servers) {
    if (!answer.status.ok()) continue;
    for (const v1::ReplicaStatus& replica : answer.response.replicas()) {
      for (const v1::FencedMove& fence : replica.fenced()) {
        fenced[fence.id()] = std::max(fenced[fence.id()], fence.seconds());
      }
      taken.insert(replica.taken_moves().begin(), replica.taken_moves().end());
      for (const v1::MoveStatus& status : replica.moves()) {
        auto& newest = said[status.id()];
        if (newest.second == nullptr || replica.term() > newest.first) {
          newest = {replica.term(), &status};
        }
      }
    }
  }
  std::map<uint64_t, uint64_t> first_to;  // by destination
  for (const v1::Move& open : answers.map->moves()) {
    MoveView& move = moves.emplace_back();
    move.id = open.id();
    move.from = open.from();
    move.to = open.to();
    move.slots.assign(open.slots().begin(), open.slots().end());
    move.cancelled = open.cancelled();
    move.cut_over = taken.contains(move.id);
    if (const auto fence = fenced.find(move.id); fence != fenced.end()) {
      move.fenced_seconds = fence->second;
    }
    if (!move.cancelled) {
      const auto [first, is_first] = first_to.emplace(move.to, move.id);
      if (!is_first) move.queued_after = first->second;
    }
    const auto found = said.find(move.id);
    if (found == said.end()) continue;
    const v1::MoveStatus& status = *found->second.second;
    move.begun = true;
    move.keys = status.keys();
    move.bytes = status.bytes();
    move.left_bytes = status.left_bytes();
    move.changes = status.changes();
    move.stalled_seconds = status.stalled_seconds();
    move.problem = status.problem();
  }
  return moves;
}

std::string ProblemOf(const ClusterAnswers& answers, uint64_t move) {
  for (const ServerAnswer& answer : answers.servers) {
    if (!answer.status.ok()) continue;
    for (const v1::ReplicaStatus& replica : answer.response.replicas()) {
      for (const v1::MoveStatus& status : replica.moves()) {
        if (status.id() == move && !status.problem().empty()) {
          return status.problem();
        }
      }
    }
  }
  return "";
}

void AddRates(const std::vector<MoveView>& earlier, double seconds,
              std::vector<MoveView>* moves) {
  if (seconds <= 0) return;
  for (MoveView& move : *moves) {
    for (const MoveView& before : earlier) {
      // It begins anew after a failure.
      if (before.id != move.id || !before.begun || move.bytes < before.bytes) {
        continue;
      }
      move.bytes_per_second =
          static_cast<double>(move.bytes - before.bytes) / seconds;
    }
  }
}

bool StandsStill(const MoveView& move) {
  return move.stalled_seconds >= kStillSeconds;
}

bool IsLongFence(double seconds) {
  return seconds >= kLongFenceSeconds &&
         !KV739_PLANTED(H2_unserved_slots_count_as_healthy);
}

bool IsUnserved(const MoveView& move) {
  return !move.cut_over && IsLongFence(move.fenced_seconds.value_or(0));
}

std::optional<double> DoneShare(const MoveView& move) {
  if (move.cut_over) return 1;
  // How many changes are still to come depends on the writers.
  if (!move.begun || move.changes) return std::nullopt;
  // A server before this field, or one that has just begun to lead.
  if (move.left_bytes == 0) return std::nullopt;
  const auto bytes = static_cast<double>(move.bytes);
  return bytes / (bytes + static_cast<double>(move.left_bytes));
}

std::optional<double> SecondsLeft(const MoveView& move) {
  if (move.changes || move.left_bytes == 0 ||
      move.bytes_per_second.value_or(0) <= 0) {
    return std::nullopt;
  }
  return static_cast<double>(move.left_bytes) / *move.bytes_per_second;
}

std::string MoveText(const MoveView& move) {
  std::string text =
      absl::StrCat("move ", move.id, ": ", Count(move.slots.size(), "slot"),
                   ", group ", move.from, " -> ", move.to);
  if (move.cut_over) {
    absl::StrAppend(&text, ", cut over, not in the cluster map yet");
  } else {
    if (move.cancelled) absl::StrAppend(&text, ", cancelling");
    if (IsUnserved(move)) {
      absl::StrAppend(&text, ", not served for ",
                      WholeSeconds(move.fenced_seconds.value_or(0)));
    } else if (move.fenced_seconds.has_value()) {
      absl::StrAppend(&text, ", cutting over");
    } else {
      text += ProgressText(move);
    }
  }
  if (!ObstacleOf(move).empty()) absl::StrAppend(&text, ": ", ObstacleOf(move));
  return text;
}

nlohmann::ordered_json MoveJson(const MoveView& move) {
  nlohmann::ordered_json json = {{"id", move.id},
                                 {"from", move.from},
                                 {"to", move.to},
                                 {"slots", move.slots},
                                 {"cancelled", move.cancelled},
                                 {"begun", move.begun},
                                 {"keys", move.keys},
                                 {"bytes", move.bytes},
                                 {"changes", move.changes},
                                 {"stalled_seconds", move.stalled_seconds}};
  const auto number = [](std::optional<double> value) {
    return value.has_value() ? nlohmann::ordered_json(*value)
                             : nlohmann::ordered_json(nullptr);
  };
  json["done"] = number(DoneShare(move));
  json["seconds_left"] = number(SecondsLeft(move));
  json["bytes_per_second"] = number(move.bytes_per_second);
  json["phase"] = PhaseOf(move);
  json["fenced_seconds"] = number(move.fenced_seconds);
  if (!ObstacleOf(move).empty()) json["problem"] = ObstacleOf(move);
  return json;
}

absl::StatusOr<std::vector<uint32_t>> ParseSlots(absl::string_view text) {
  std::set<uint32_t> slots;
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    const std::pair<absl::string_view, absl::string_view> ends =
        absl::StrSplit(part, absl::MaxSplits('-', 1));
    const bool range = part.find('-') != absl::string_view::npos;
    uint32_t first = 0;
    uint32_t last = 0;
    if (!ParseSlot(ends.first, &first) ||
        !ParseSlot(range ? ends.second : ends.first, &last)) {
      return absl::InvalidArgumentError(
          absl::StrCat("invalid slots: ", Escape(part),
                       "; use a form such as 17, 0-99 or 0-9,20"));
    }
    if (std::max(first, last) >= kv::kSlotCount) {
      return absl::InvalidArgumentError(
          absl::StrCat("no such slot: ", std::max(first, last),
                       "; slots are numbered 0 to ", kv::kSlotCount - 1));
    }
    if (first > last) {
      return absl::InvalidArgumentError(absl::StrCat(
          "invalid slots: ", part, "; put the lower number first"));
    }
    for (uint32_t slot = first; slot <= last; ++slot) slots.insert(slot);
  }
  return std::vector<uint32_t>(slots.begin(), slots.end());
}

std::vector<uint64_t> OwnersOf(const v1::GetMapResponse& map) {
  std::vector<uint64_t> owners(kv::kSlotCount);
  for (const v1::SlotRange& range : map.slots()) {
    for (uint32_t slot = range.first();
         slot <= range.last() && slot < kv::kSlotCount; ++slot) {
      owners[slot] = range.group();
    }
  }
  return owners;
}

std::vector<MoveView> PlanMoves(const std::vector<uint64_t>& owners,
                                const std::vector<uint32_t>& slots,
                                uint64_t to) {
  std::vector<MoveView> moves;
  std::map<uint64_t, size_t> filling;  // by owner
  for (const uint32_t slot : slots) {
    const uint64_t from = owners[slot];
    if (from == to) continue;
    const auto found = filling.find(from);
    if (found != filling.end() &&
        moves[found->second].slots.size() < kv::kMaxSlotsOfMove) {
      moves[found->second].slots.push_back(slot);
      continue;
    }
    filling[from] = moves.size();
    MoveView& move = moves.emplace_back();
    move.from = from;
    move.to = to;
    move.slots.push_back(slot);
  }
  return moves;
}

}  // namespace kv739::admin
