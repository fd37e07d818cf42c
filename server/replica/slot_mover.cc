#include "server/replica/slot_mover.h"

#include <algorithm>
#include <type_traits>
#include <variant>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// The moves to one group take turns, in their order.
bool HasItsTurn(const kv::ClusterMap& map, const kv::SlotMove& move) {
  if (move.cancelled) return false;
  for (const kv::SlotMove& other : map.moves) {
    if (other.id == move.id) return true;
    if (other.to == move.to && !other.cancelled) return false;
  }
  return false;
}

// The group's log has decided on it, whatever the map says.
bool HasEnded(const kv::SlotTable& table, const kv::SlotMove& move) {
  return table.ended[move.slots.front()] >= move.id;
}

uint64_t MoveOf(const kv::SlotChange& change) {
  return std::visit(
      [](const auto& c) -> uint64_t {
        if constexpr (std::is_same_v<std::decay_t<decltype(c)>,
                                     kv::AdoptSlots>) {
          return 0;
        } else {
          return c.move;
        }
      },
      change);
}

// Members of the source that must have counted the same. One of them may be
// where the keys came from; the other one has a store of its own.
size_t WitnessesNeeded(size_t members) {
  return KV739_PLANTED(H1_one_member_is_believed)
             ? 1
             : std::min<size_t>(members, 2);
}

uint64_t BytesOf(const std::vector<kv::SlotRecord>& records) {
  uint64_t bytes = 0;
  for (const kv::SlotRecord& record : records) {
    bytes += record.key.size() + record.value.size();
  }
  return bytes;
}

std::string SlotCountText(size_t slots) {
  return absl::StrCat(slots, slots == 1 ? " slot" : " slots");
}

}  // namespace

std::string Describe(const kv::SlotChange& change) {
  const uint64_t move = MoveOf(change);
  if (const auto* adopt = std::get_if<kv::AdoptSlots>(&change)) {
    return absl::StrCat("owns ", SlotCountText(adopt->slots.size()));
  }
  if (const auto* begin = std::get_if<kv::BeginExport>(&change)) {
    return absl::StrCat("started sending ", SlotCountText(begin->slots.size()),
                        " to group ", begin->to.value(), ", move ", move);
  }
  if (std::holds_alternative<kv::Fence>(change)) {
    return absl::StrCat("stopped serving the slots of move ", move);
  }
  if (const auto* end = std::get_if<kv::EndExport>(&change)) {
    return absl::StrCat(end->taken ? "released" : "kept", " the slots of move ",
                        move);
  }
  if (const auto* begin = std::get_if<kv::BeginImport>(&change)) {
    return absl::StrCat("started receiving ",
                        SlotCountText(begin->slots.size()), " from group ",
                        begin->from.value(), ", move ", move);
  }
  if (const auto* page = std::get_if<kv::ImportPage>(&change)) {
    return page->take_over ? absl::StrCat("now serves the slots of move ", move)
                           : absl::StrCat("received page ", page->number,
                                          " of move ", move);
  }
  return absl::StrCat("aborted move ", move);
}

// ---- the leader ----

SlotMover::Steps SlotMover::Decide(const View& view) {
  Steps steps;
  busy_ = false;
  full_ = view.full;
  Refill(view.now, view.busy);
  if (view.map.feature_level < 1) return steps;
  busy_ = view.table == nullptr || !view.table->exports.empty() ||
          !view.table->imports.empty();
  for (const kv::SlotMove& move : view.map.moves) {
    busy_ = busy_ || move.from == group_ || move.to == group_;
  }
  if (!busy_) return steps;
  const kv::SlotImport* import = nullptr;
  if (view.table != nullptr) {
    Tell(view, &steps);
    AnswerWaiting(*view.table, &steps);
    import = Follow(view);
    if (import != nullptr) AskForCounts(view, *import, &steps);
  }
  if (proposed_) return steps;
  steps.propose = NextChange(view);
  if (steps.propose) {
    proposal_ = Repeat{steps.propose->index(), MoveOf(*steps.propose), 0};
  } else if (import != nullptr) {
    Ask(view, *import, &steps);
  }
  return steps;
}

void SlotMover::Refill(uint64_t now, bool busy) {
  const uint64_t ms = std::min<uint64_t>(
      (now - std::min(now, filled_at_)) * options_.tick_ms, 100);
  filled_at_ = now_ = now;
  // Slower and faster by a part of itself each time.
  const uint64_t most = options_.bytes_per_second;
  if (ms > 0) pace_ = busy ? pace_ - pace_ / 16 : pace_ + pace_ / 16 + 1;
  pace_ = std::clamp(pace_, most / MoverOptions::kSlowest, most);
  // What is not used is not saved up, but for a tenth of a second.
  allowance_ =
      std::min<int64_t>(allowance_ + static_cast<int64_t>(pace_ * ms / 1000),
                        static_cast<int64_t>(pace_ / 10));
}

bool SlotMover::MayPropose(const kv::SlotChange& change, uint64_t now) const {
  return !refused_ || refused_->kind != change.index() ||
         refused_->move != MoveOf(change) || now >= refused_->at;
}

std::optional<kv::SlotChange> SlotMover::NextChange(const View& view) const {
  const kv::ClusterMap& map = view.map;
  auto may = [&](const kv::SlotChange& change) {
    return MayPropose(change, view.now);
  };
  if (view.table == nullptr) {
    kv::AdoptSlots adopt;
    adopt.function = map.slot_function;
    for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
      const auto own = static_cast<kv::Slot>(slot);
      if (map.OwnerOf(own) == group_) adopt.slots.push_back(own);
    }
    if (!may(adopt)) return std::nullopt;
    return adopt;
  }
  const kv::SlotTable& table = *view.table;
  for (const kv::SlotExport& given : table.exports) {
    if (given.fenced && KV739_PLANTED(H2_fence_opened_by_the_clock) &&
        view.now % 4 == 0) {
      return kv::EndExport{given.move, false};
    }
    if (given.fenced && KV739_PLANTED(H4_source_forgets_too_early)) {
      return kv::EndExport{given.move, true};
    }
    if (map.moves_started < given.move || map.FindMove(given.move) != nullptr) {
      continue;
    }
    const kv::EndExport end{given.move,
                            map.OwnerOf(given.slots.front()) != group_};
    if (may(end)) return end;
  }
  for (kv::SlotChange& abort : PlanAborts(map, table, group_, view.absent)) {
    if (may(abort)) return std::move(abort);
  }
  // Followers hear with the next entry that one is committed, and they are to
  // count what is behind the fence. The second fence changes nothing.
  if (announce_ != 0 && table.FindExport(announce_) != nullptr) {
    return kv::Fence{announce_};
  }
  for (const Question& question : waiting_) {
    const kv::SlotMove* move = map.FindMove(question.pull.move);
    const kv::Fence fence{question.pull.move};
    if (move != nullptr && !move->cancelled && may(fence)) return fence;
  }
  for (const kv::SlotMove& move : map.moves) {
    if (move.to != group_ || !move.cancelled || HasEnded(table, move)) continue;
    kv::Abandon abandon{move.id, move.slots};
    if (may(abandon)) return abandon;
  }
  if (import_.page && may(*import_.page)) {
    if (!import_.page->take_over) return *import_.page;
    if (const std::optional<kv::SlotSum> sum = Confirmed()) {
      kv::ImportPage last = *import_.page;
      last.sum = *sum;
      return last;
    }
    if (view.now >= import_.confirm_until) return kv::Abandon{import_.move, {}};
  }
  return NextOfMap(view);
}

std::optional<kv::SlotChange> SlotMover::NextOfMap(const View& view) const {
  const kv::SlotTable& table = *view.table;
  for (const kv::SlotMove& move : view.map.moves) {
    if (HasEnded(table, move) || !HasItsTurn(view.map, move)) continue;
    if (move.from == group_ && table.FindExport(move.id) == nullptr) {
      const kv::BeginExport begin{move.id, move.to, move.slots};
      if (MayPropose(begin, view.now)) return begin;
    }
    if (move.to == group_ && table.FindImport(move.id) == nullptr &&
        !view.full) {
      const kv::BeginImport begin{move.id, move.from, move.slots};
      if (MayPropose(begin, view.now)) return begin;
    }
  }
  return std::nullopt;
}

bool SlotMover::Applied(raft::Index at, const absl::Status& outcome) {
  if (!proposed_ || at < proposed_) return false;
  const bool own = at == proposed_;
  if (own && proposal_) {
    refusal_ = std::string(outcome.message());
    refused_.reset();
    const bool fence = proposal_->kind == kv::SlotChange(kv::Fence()).index();
    announce_ = fence && announce_ == 0 && outcome.ok() ? proposal_->move : 0;
    if (outcome.ok()) {
      const bool page =
          proposal_->kind == kv::SlotChange(kv::ImportPage()).index();
      if (page && import_.page && import_.page->take_over) ++moves_;
    } else if (absl::IsDataLoss(outcome)) {
      ++differed_;
      given_up_ = progress();
      if (given_up_) given_up_->given_up = true;
    } else {
      refused_ = proposal_;
      refused_->at = now_ + options_.repeat_ticks;
      // Another one is asked for.
      import_.page.reset();
      import_.confirm_until = 0;
    }
  }
  proposed_ = raft::Index();
  return own;
}

void SlotMover::StepDown() {
  busy_ = false;
  proposed_ = raft::Index();
  proposal_.reset();
  refused_.reset();
  refusal_.clear();
  told_.clear();
  waiting_.clear();
  announce_ = 0;
  given_up_.reset();
  import_ = Import();
}

void SlotMover::Tell(const View& view, Steps* steps) {
  std::erase_if(told_, [&](const Repeat& told) {
    return view.map.FindMove(told.move) == nullptr || view.now >= told.at;
  });
  for (const kv::SlotMove& move : view.map.moves) {
    const kv::Slot slot = move.slots.front();
    const bool served = view.table->served[slot];
    const bool decides = move.to == group_ || (move.from == group_ && served);
    if (!decides || view.table->ended[slot] != move.id ||
        std::any_of(told_.begin(), told_.end(),
                    [&](const Repeat& told) { return told.move == move.id; })) {
      continue;
    }
    told_.push_back({0, move.id,
                     KV739_PLANTED(H6_the_end_is_told_once)
                         ? ~uint64_t{0}
                         : view.now + options_.repeat_ticks});
    steps->tell.push_back(kv::MoveEnded{move.id, move.to == group_ && served});
  }
}

// ---- the leader of the destination ----

const kv::SlotImport* SlotMover::Follow(const View& view) {
  const kv::SlotImport* current = nullptr;
  for (const kv::SlotImport& import : view.table->imports) {
    const kv::SlotMove* move = view.map.FindMove(import.move);
    if (move == nullptr || move->cancelled) continue;
    current = &import;
    break;
  }
  const uint64_t move = current != nullptr ? current->move : 0;
  if (move != import_.move) {
    import_ = Import();
    import_.move = move;
    import_.came_at = import_.active_at = view.now;
    if (move != 0) given_up_.reset();
  }
  if (current == nullptr) return nullptr;
  import_.changes = current->changes;
  import_.there = current->sum.keys;
  if (import_.page && import_.page->number != current->pages) {
    import_.page.reset();
  }
  if (import_.asked && import_.asked->number != current->pages) {
    import_.asked.reset();
    import_.ask_again = 0;
  }
  return current;
}

void SlotMover::Ask(const View& view, const kv::SlotImport& import,
                    Steps* steps) {
  if (import_.page) return;  // was refused, and will be proposed again
  const kv::GroupInfo* source = view.map.FindGroup(import.from);
  if (source == nullptr || source->members.empty()) return;
  if (view.now < import_.ask_again) return;
  // Behind the fence clients wait for the little that is left.
  if (view.full && !import_.ready) return;
  const bool paced = !import.changes && options_.bytes_per_second > 0;
  import_.throttled = paced && allowance_ <= 0;
  if (import_.throttled) {
    import_.active_at = view.now;
    return;
  }
  if (import_.asked) {  // and nothing has come of it
    import_.giver = raft::NodeId();
    ++import_.next_member;
  }
  SlotPull pull;
  pull.source = import.from;
  pull.move = import.move;
  pull.destination = group_;
  pull.number = import.pages;
  pull.changes = import.changes;
  pull.cursor = import.cursor;
  pull.least = import.source;
  pull.ready = import_.ready;
  if (import_.giver) {
    steps->ask.push_back({import_.giver, pull});
  } else if (import_.ready) {
    // Only their leader can fence, and who that is they know themselves.
    for (raft::NodeId node : source->members) {
      steps->ask.push_back({node, pull});
    }
  } else {
    const size_t member =
        (import.move + import_.next_member) % source->members.size();
    steps->ask.push_back({source->members[member], pull});
  }
  import_.asked = std::move(pull);
  import_.ask_again = view.now + options_.answer_ticks;
}

// From the time on when all keys are there: until then there is nothing that a
// count could be compared with.
void SlotMover::AskForCounts(const View& view, const kv::SlotImport& import,
                             Steps* steps) {
  const kv::GroupInfo* source = view.map.FindGroup(import.from);
  if (source == nullptr || !import.changes) return;
  std::vector<Witness>& witnesses = import_.witnesses;
  std::erase_if(witnesses, [&](const Witness& witness) {
    return std::find(source->members.begin(), source->members.end(),
                     witness.node) == source->members.end();
  });
  for (raft::NodeId node : source->members) {
    const bool known = std::any_of(
        witnesses.begin(), witnesses.end(),
        [&](const Witness& witness) { return witness.node == node; });
    if (!known) witnesses.push_back({node});
  }
  for (Witness& witness : witnesses) {
    if (view.now < witness.ask_at || (witness.count && witness.count->fenced)) {
      continue;
    }
    witness.ask_at = view.now + options_.answer_ticks;
    steps->count.emplace_back(witness.node, TallyPull{import.from, import.move,
                                                      group_, import_.ready});
  }
}

void SlotMover::OnCount(raft::NodeId from, const TallyPush& push) {
  if (push.move != import_.move) return;
  for (Witness& witness : import_.witnesses) {
    if (witness.node != from) continue;
    witness.count = push.count;
    if (!import_.ready) witness.ask_at = now_ + options_.count_ticks;
  }
}

bool SlotMover::HasWitnesses() const {
  const auto have = static_cast<size_t>(std::count_if(
      import_.witnesses.begin(), import_.witnesses.end(),
      [](const Witness& witness) { return witness.count.has_value(); }));
  return have > 0 && have >= WitnessesNeeded(import_.witnesses.size());
}

std::optional<kv::SlotSum> SlotMover::Confirmed() const {
  const std::vector<Witness>& witnesses = import_.witnesses;
  for (const Witness& witness : witnesses) {
    if (!witness.count || !witness.count->fenced) continue;
    const auto alike = static_cast<size_t>(std::count_if(
        witnesses.begin(), witnesses.end(), [&](const Witness& other) {
          return other.count && other.count->fenced &&
                 other.count->sum == witness.count->sum;
        }));
    if (alike >= WitnessesNeeded(witnesses.size())) return witness.count->sum;
  }
  return std::nullopt;
}

void SlotMover::OnPush(raft::NodeId from, SlotPush push) {
  if (!import_.asked || import_.page || push.move != import_.move ||
      push.number != import_.asked->number) {
    return;
  }
  const SlotPull& asked = *import_.asked;
  if (!push.page || push.page->applied < asked.least) {
    ++import_.refusals;
    import_.ask_again =
        std::min(import_.ask_again, now_ + options_.retry_ticks);
    return;
  }
  kv::SlotPage& page = *push.page;
  // Of a question from before: what is asked for is behind the fence.
  if (asked.ready && !page.fenced) return;
  const uint64_t bytes = BytesOf(page.records);
  if (!asked.changes) allowance_ -= static_cast<int64_t>(bytes);
  import_.keys += page.records.size();
  import_.bytes += bytes;
  import_.left_bytes = page.left_bytes;
  bytes_ += bytes;
  import_.came_at = import_.active_at = now_;
  import_.refusals = 0;
  import_.giver = from;
  const bool last = page.done && page.fenced;
  const bool moved = !page.records.empty() || page.changes != asked.changes ||
                     page.cursor != asked.cursor;
  if (page.done && !import_.ready && HasWitnesses()) {
    import_.ready = true;
    import_.giver = raft::NodeId();  // all are to hear it
    for (Witness& witness : import_.witnesses) witness.ask_at = 0;
  }
  if (!last && !moved) {
    import_.asked.reset();
    import_.ask_again = import_.ready ? 0 : now_ + options_.retry_ticks;
    return;
  }
  kv::ImportPage taken;
  taken.move = push.move;
  taken.number = push.number;
  taken.source = page.applied;
  taken.records = std::move(page.records);
  taken.changes = page.changes;
  taken.cursor = std::move(page.cursor);
  taken.take_over = last;
  taken.last_version = last ? page.last_version : 0;
  if (last) import_.confirm_until = now_ + options_.confirm_ticks;
  import_.page = std::move(taken);
}

std::optional<MoveProgress> SlotMover::progress() const {
  if (import_.move == 0) return given_up_;
  MoveProgress progress;
  progress.id = import_.move;
  progress.keys = std::max(import_.keys, import_.there);
  progress.bytes = import_.bytes;
  if (import_.there > import_.keys && import_.keys > 0) {
    // Those of before are as large as those that this node has seen.
    progress.bytes = static_cast<uint64_t>(static_cast<double>(import_.bytes) *
                                           import_.there / import_.keys);
  }
  progress.left_bytes = import_.left_bytes;
  progress.changes = import_.changes;
  progress.stalled_ms = (now_ - import_.active_at) * options_.tick_ms;
  if (!refusal_.empty()) {
    progress.problem = refusal_;
  } else if (import_.confirm_until != 0 &&
             now_ - import_.came_at > options_.answer_ticks) {
    progress.problem =
        "the replicas of the source group have not agreed on a checksum";
  } else if (full_ && !import_.ready) {
    progress.problem = "the destination disk is full";
  } else if (now_ - import_.active_at > 4 * options_.answer_ticks) {
    progress.problem =
        proposed_ ? "the receiving group has not committed the last page"
        : import_.refusals > 0 ? "the source group has not started the move"
                               : "the source group is not responding";
  } else if (import_.throttled &&
             now_ - import_.came_at > 4 * options_.answer_ticks) {
    progress.problem = "limited by the setting move_bytes_per_second";
    if (pace_ < options_.bytes_per_second) {
      progress.problem += ", and slowed further while the CPUs are busy";
    }
  }
  return progress;
}

// ---- the source ----

SlotMover::Answer SlotMover::OnPull(raft::NodeId from, const SlotPull& pull,
                                    const kv::SlotTable* table, bool leads) {
  const kv::SlotExport* given =
      table != nullptr ? table->FindExport(pull.move) : nullptr;
  if (given == nullptr || given->to != pull.destination) {
    return Answer::kRefusal;
  }
  if (!pull.ready) return Answer::kPage;
  if (given->fenced) return Answer::kAtOnce;
  if (!leads) return Answer::kNone;
  std::erase_if(waiting_, [&](const Question& question) {
    return question.pull.move == pull.move;
  });
  waiting_.push_back({from, pull});
  return Answer::kLater;
}

void SlotMover::AnswerWaiting(const kv::SlotTable& table, Steps* steps) {
  std::erase_if(waiting_, [&](const Question& question) {
    const kv::SlotExport* given = table.FindExport(question.pull.move);
    if (given != nullptr && given->fenced) steps->answer.push_back(question);
    return given == nullptr || given->fenced;
  });
}

}  // namespace kv739::server
