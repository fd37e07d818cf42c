#include "server/replica/move/checksum_jobs.h"

#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {

const kv::SlotExport* ChecksumJobs::FindExport(uint64_t move) const {
  const kv::SlotTable* const table = context_.machine().slots().get();
  return table == nullptr ? nullptr : table->FindExport(move);
}

void ChecksumJobs::Ask(raft::NodeId from, const ChecksumPull& pull) {
  Move* const move = &moves_[pull.move];
  move->asked = Question{from, pull};
  if (!move->scan) {
    move->scan.emplace(context_, BackgroundScan::Role::kReplica,
                       [this, move] { Start(move); });
  }
  Continue();
}

void ChecksumJobs::Continue() {
  // With more, the oldest requests for unknown moves are dropped.
  constexpr size_t kMaxMovesKept = 16;
  std::erase_if(moves_, [this](const auto& move) {
    return FindExport(move.first) == nullptr &&
           (move.second.checksum != nullptr || moves_.size() > kMaxMovesKept);
  });
  for (auto& [id, move] : moves_) move.scan->Continue();
}

void ChecksumJobs::Start(Move* move) {
  // The state may be about to be replaced. The destination retries.
  if (!move->asked || context_.snapshots().applying_stopped()) return;
  const auto [from, pull] = *move->asked;
  const kv::SlotExport* const given = FindExport(pull.move);
  if (given == nullptr || (pull.fenced && !given->fenced)) return;
  move->asked.reset();
  if (move->checksum == nullptr) {
    move->checksum = std::make_shared<kv::SlotChecksum>(pull.source, pull.move);
  }
  // The destination asks more members if this one is slow.
  move->scan->set_pace(given->fenced && move->checksum->begun()
                           ? BackgroundScan::Pace::kInline
                           : BackgroundScan::Pace::kUrgent);
  move->scan->Read<kv::SlotCount>(
      [checksum = move->checksum, to = from,
       asked = pull](BackgroundScan::Step step) {
        auto count =
            checksum->Step([&] { return step.port.NewView(); }, step.budget);
        if (count.ok() && *count) {  // sent from here, because a fence may wait
          const ChecksumPush push{asked.destination, asked.move, **count};
          step.port.Send(to,
                         {NodeMessage::Kind::kSlots, EncodeSlotMessage(push)});
        }
        return count;
      },
      [](const auto& /*count*/) {});
}

}  // namespace kv739::server
