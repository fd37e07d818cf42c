// A replica's part in moves of slots: asks the mover, and does what it says.
#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "kv/format/command.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {

void Replica::LookAtSlots(Turn& turn) {
  if (!look_at_slots_) return;
  if (!core_->IsLeader()) {
    look_at_slots_ = false;
    return;
  }
  // What earlier leaders have done may not be applied yet.
  if (machine_->applied().term != core_->term()) return;
  look_at_slots_ = false;
  const MapHolder::Map map = maps_->Get();
  const std::shared_ptr<const kv::SlotTable> table = machine_->slots();
  SlotMover::Steps steps =
      mover_.Decide({*map, table.get(), audit_ticks_, turn.disk_low,
                     turn.clients_busy, absent_partners_, turn.now_nanos});
  if (table == nullptr || table->imports.empty()) unserved_since_ = 0;
  for (SlotMover::Question& question : steps.ask) {
    if (question.pull.ready && unserved_since_ == 0) {
      unserved_since_ = turn.now_nanos;
    }
    turn.slot_messages.emplace_back(question.node, std::move(question.pull));
  }
  for (SlotMover::Question& question : steps.answer) {
    turn.slot_reads.push_back(
        {question.node, std::move(question.pull), /*at_once=*/true});
  }
  for (kv::DirectoryChange& change : steps.tell) {
    turn.directory_changes.push_back(std::move(change));
  }
  for (auto& [member, pull] : steps.count) {
    turn.slot_messages.emplace_back(member, pull);
  }
  for (auto& [member, request] : steps.pace) {
    turn.slot_messages.emplace_back(member, request);
  }
  if (steps.propose) ProposeSlots(*steps.propose);
}

void Replica::ProposeSlots(const kv::SlotChange& change) {
  const std::string value = kv::EncodeSlotChange(change);
  kv::Command command;
  command.op = kv::Op::kSlots;
  command.stamp = versions_.Next(clock_->WallMillis());
  command.value = value;
  std::vector<raft::Payload> commands;
  commands.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  const auto at = core_->Propose(std::move(commands));
  if (!at.ok()) return;  // tried again at the next tick
  mover_.Proposed(at->index);
  look_at_slots_ = true;  // more pages may be waiting
  const auto* page = std::get_if<kv::ImportPage>(&change);
  const std::shared_ptr<const kv::SlotTable> table = machine_->slots();
  const bool again = table != nullptr && IsRepetition(*table, change);
  slot_step_ = again || (page != nullptr && !page->take_over)
                   ? std::string()
                   : Describe(change);
}

void Replica::OnPaceRequest(raft::NodeId from, const PaceRequest& request,
                            Turn& turn) {
  const bool source = request.group != request.destination;
  if (!source && !turn.clients_busy) return;
  PaceReport report{request.destination, request.move, turn.clients_busy};
  if (source && core_->IsLeader()) {
    throttle_.Limit(machine_->slots().get(), request, turn.now_nanos);
    report.leads_source = true;
    report.slows_writers = throttle_.Slows(request.move, turn.now_nanos);
  }
  turn.slot_messages.emplace_back(from, report);
}

void Replica::ReleaseThrottled(bool all, Turn& turn) {
  WriteThrottle::Released released = throttle_.Release(
      all ? nullptr : machine_->slots().get(), turn.now_nanos);
  for (Operation& write : released.rejected) {
    Reply reply = Refusal(write, ReplyCode::kOverloaded,
                          "the key's slot is moving and is written faster than "
                          "it can be copied; retry");
    turn.Answer(write, std::move(reply));
  }
  for (Operation& write : released.admitted) {
    if (!turn.RefuseIfLate(write)) requested_writes_.Add(std::move(write));
  }
}

void Replica::AppliedSlots(raft::Index at, const kv::ApplyResult& result,
                           Turn& turn) {
  look_at_slots_ = true;
  CountSlotsAway(turn);
  if (!core_->IsLeader()) return;
  const bool refused = result.code == kv::ApplyCode::kRefused;
  const uint64_t taken = mover_.moves();
  const bool own = mover_.Applied(
      at, refused ? absl::Status(static_cast<absl::StatusCode>(result.version),
                                 result.old_value)
                  : absl::OkStatus());
  if (mover_.moves() > taken && unserved_since_ != 0) {
    turn.stats->move_unserved_us.Observe(
        (turn.now_nanos - std::min(unserved_since_, turn.now_nanos)) / 1000);
  }
  if (!own || slot_step_.empty()) return;
  if (refused) {
    LogWarn("group ", group_.value(), ": rejected step (", slot_step_,
            "): ", result.old_value);
  } else {
    LogInfo("group ", group_.value(), ": ", slot_step_);
  }
}

uint64_t Replica::CountSlots() const {
  if (const auto table = machine_->slots()) {
    if (counted_slots_.first != table) {
      counted_slots_ = {table, absl::c_count(table->served, true)};
    }
    return counted_slots_.second;
  }
  return static_cast<uint64_t>(absl::c_count(maps_->Get()->slots, group_));
}

void Replica::CountSlotsAway(Turn& turn) {
  // The state may be about to be replaced; whoever asks, asks again.
  if (snapshots_->applying_stopped()) return;
  for (SlotTallies::Work& work : tallies_.Begin(machine_->slots().get())) {
    turn.slot_tallies.push_back(std::move(work));
  }
}

void Replica::SlotsCounted(uint64_t move, std::unique_ptr<kv::SlotTally> tally,
                           Turn& turn) {
  tallies_.Return(move, std::move(tally));
  CountSlotsAway(turn);
}

void Replica::OnSlotMessage(raft::NodeId from, SlotMessage message,
                            Turn& turn) {
  if (auto* push = std::get_if<SlotPush>(&message)) {
    if (!core_->IsLeader()) return;
    mover_.OnPush(from, std::move(*push));
    look_at_slots_ = true;
    return;
  }
  if (const auto* push = std::get_if<TallyPush>(&message)) {
    if (!core_->IsLeader()) return;
    mover_.OnCount(from, *push);
    look_at_slots_ = true;
    return;
  }
  if (const auto* report = std::get_if<PaceReport>(&message)) {
    if (core_->IsLeader()) mover_.OnPace(from, *report);
    return;
  }
  if (const auto* request = std::get_if<PaceRequest>(&message)) {
    if (!vacant()) OnPaceRequest(from, *request, turn);
    return;
  }
  if (const auto* pull = std::get_if<TallyPull>(&message)) {
    if (vacant()) return;
    tallies_.Ask(from, *pull);
    CountSlotsAway(turn);
    return;
  }
  auto& pull = std::get<SlotPull>(message);
  SlotMover::Answer answer = SlotMover::Answer::kRefusal;
  if (!vacant() && !snapshots_->applying_stopped()) {
    answer =
        mover_.OnPull(from, pull, machine_->slots().get(), core_->IsLeader());
  }
  switch (answer) {
    case SlotMover::Answer::kPage:
    case SlotMover::Answer::kAtOnce:
      turn.slot_reads.push_back(
          {from, std::move(pull), answer == SlotMover::Answer::kAtOnce});
      return;
    case SlotMover::Answer::kRefusal:
      turn.slot_messages.emplace_back(
          from, SlotPush{pull.destination, pull.move, pull.number, {}});
      return;
    case SlotMover::Answer::kLater:
      look_at_slots_ = true;
      return;
    case SlotMover::Answer::kNone:
      return;
  }
}

}  // namespace kv739::server
