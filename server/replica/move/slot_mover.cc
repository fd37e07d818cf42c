#include "server/replica/move/slot_mover.h"

#include <algorithm>
#include <type_traits>
#include <variant>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// The group's log has decided on it, whatever the map says.
bool HasEnded(const kv::SlotTable& table, const kv::SlotMove& move) {
  return table.ended[move.slots.front()] >= move.id;
}

bool IsFencedIn(const kv::SlotTable& table, uint64_t move) {
  const kv::SlotExport* given = table.FindExport(move);
  return given != nullptr && given->fenced;
}

// The moves to one group take turns, in their order.
std::vector<const kv::SlotMove*> MovesAhead(const kv::ClusterMap& map,
                                            const kv::SlotMove& move) {
  std::vector<const kv::SlotMove*> ahead;
  for (const kv::SlotMove& other : map.moves) {
    if (other.id == move.id) break;
    if (other.to == move.to && !other.cancelled) ahead.push_back(&other);
  }
  return ahead;
}

// A move may begin while the one before it ends. Its fence waits for the map:
// without the metadata group, clients could not find the slots of either move.
bool MayBegin(const kv::ClusterMap& map, const kv::SlotTable& table,
              const kv::SlotMove& move) {
  if (move.cancelled || HasEnded(table, move)) return false;
  const std::vector<const kv::SlotMove*> ahead = MovesAhead(map, move);
  return ahead.empty() ||
         (ahead.size() == 1 &&
          (HasEnded(table, *ahead[0]) || IsFencedIn(table, ahead[0]->id)));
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

bool IsNewsForFollowers(const kv::SlotTable& table,
                        const kv::SlotChange& change) {
  return (std::holds_alternative<kv::BeginExport>(change) ||
          std::holds_alternative<kv::Fence>(change)) &&
         !IsRepetition(table, change);
}

std::string SlotCountText(size_t slots) {
  return absl::StrCat(slots, slots == 1 ? " slot" : " slots");
}

}  // namespace

bool IsRepetition(const kv::SlotTable& table, const kv::SlotChange& change) {
  if (const auto* begin = std::get_if<kv::BeginExport>(&change)) {
    return table.FindExport(begin->move) != nullptr;
  }
  const auto* fence = std::get_if<kv::Fence>(&change);
  return fence != nullptr && IsFencedIn(table, fence->move);
}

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
    return page->cutover ? absl::StrCat("now serves the slots of move ", move)
                         : absl::StrCat("received page ", page->number,
                                        " of move ", move);
  }
  return absl::StrCat("aborted move ", move);
}

// ---- the leader ----

SlotMover::Steps SlotMover::Decide(const View& view) {
  Steps steps;
  busy_ = false;
  now_ = view.now;
  pace_.Advance(now_, view.now_nanos, view.busy || peers_.ClientsBusy(now_));
  pace_.SetWorking(false);
  busy_ = view.table == nullptr || !view.table->exports.empty() ||
          !view.table->imports.empty();
  for (const kv::SlotMove& move : view.map.moves) {
    busy_ = busy_ || move.from == group_ || move.to == group_;
  }
  if (view.table != nullptr) Import(view, &steps);
  if (!busy_) return steps;
  if (view.table != nullptr) {
    Tell(view, &steps);
    AnswerWaiting(*view.table, &steps);
  }
  if (proposed_) return steps;
  proposal_.reset();
  steps.propose = NextChange(view);
  if (steps.propose) {
    proposal_ = Repeat{steps.propose->index(), MoveOf(*steps.propose), 0};
    // Followers learn from the next entry that one is committed, and the
    // destination waits for their checksums. The repetition changes nothing.
    announce_.reset();
    if (view.table != nullptr &&
        IsNewsForFollowers(*view.table, *steps.propose)) {
      announce_ = steps.propose;
    }
  } else if (importer_) {
    if (auto page = importer_->TakePage()) steps.propose = *std::move(page);
  }
  return steps;
}

void SlotMover::Proposed(raft::Index at) {
  if (proposal_) {
    proposed_ = at;
  } else if (importer_) {
    last_page_ = at;
    importer_->Proposed(at);
  }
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
  if (announce_ && IsRepetition(table, *announce_)) return announce_;
  for (const Question& question : waiting_) {
    const kv::SlotMove* move = map.FindMove(question.pull.move);
    const kv::Fence fence{question.pull.move};
    const kv::SlotExport* given = table.FindExport(fence.move);
    if (move == nullptr || move->cancelled || given == nullptr) continue;
    if ((!view.may_fence || view.may_fence(*given)) && may(fence)) return fence;
  }
  for (const kv::SlotMove& move : map.moves) {
    if (move.to != group_ || !move.cancelled || HasEnded(table, move)) continue;
    kv::Abandon abandon{move.id, move.slots};
    if (may(abandon)) return abandon;
  }
  if (importer_) {
    std::optional<kv::SlotChange> decision = importer_->Decision();
    if (decision && may(*decision)) return decision;
  }
  return NextOfMap(view);
}

std::optional<kv::SlotChange> SlotMover::NextOfMap(const View& view) const {
  const kv::SlotTable& table = *view.table;
  for (const kv::SlotMove& move : view.map.moves) {
    if (move.from != group_ && move.to != group_) continue;
    if (!MayBegin(view.map, table, move)) continue;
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
  if (last_page_) {
    if (importer_ && importer_->Applied(at, outcome.ok())) {
      refusal_ = std::string(outcome.message());
    } else if (outcome.ok()) {
      refusal_.clear();
    }
    if (at >= last_page_) last_page_ = raft::Index();
  }
  if (!proposed_ || at < proposed_) return false;
  const bool own = at == proposed_;
  if (own && proposal_) {
    refusal_ = std::string(outcome.message());
    refused_.reset();
    const bool page =
        proposal_->kind == kv::SlotChange(kv::ImportPage()).index();
    if (outcome.ok()) {
      if (page) ++moves_;
    } else if (absl::IsDataLoss(outcome)) {
      ++differed_;
      aborted_ = progress();
      if (aborted_) aborted_->aborted = true;
    } else {
      refused_ = proposal_;
      refused_->at = now_ + options_.repeat_ticks;
      if (page && importer_) importer_->Rewind(options_.repeat_ticks);
    }
  }
  proposed_ = raft::Index();
  return own;
}

void SlotMover::StepDown() {
  busy_ = false;
  proposed_ = last_page_ = raft::Index();
  proposal_.reset();
  refused_.reset();
  refusal_.clear();
  told_.clear();
  waiting_.clear();
  announce_.reset();
  aborted_.reset();
  importer_.reset();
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

void SlotMover::Import(const View& view, Steps* steps) {
  for (const kv::SlotImport& import : view.table->imports) {
    const kv::SlotMove* move = view.map.FindMove(import.move);
    if (move == nullptr || move->cancelled) continue;
    if (!importer_ || importer_->move() != import.move) {
      if (last_page_) break;  // the table is not final yet
      importer_.emplace(options_, group_, import, now_, &pace_, &peers_);
      aborted_.reset();
    }
    importer_->Advance({view.map, import, now_, view.full,
                        MovesAhead(view.map, *move).empty()},
                       steps);
    return;
  }
  importer_.reset();
}

void SlotMover::OnPush(raft::NodeId from, SlotPush push) {
  if (importer_) bytes_ += importer_->OnPush(from, std::move(push));
}

void SlotMover::OnCount(raft::NodeId from, const ChecksumPush& push) {
  if (importer_) importer_->OnCount(from, push);
}

std::optional<MoveProgress> SlotMover::progress() const {
  if (!importer_) return aborted_;
  MoveProgress progress = importer_->progress();
  if (!refusal_.empty()) progress.problem = refusal_;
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
