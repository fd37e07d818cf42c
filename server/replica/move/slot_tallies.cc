#include "server/replica/move/slot_tallies.h"

#include <iterator>
#include <utility>

namespace kv739::server {

void SlotTallies::Ask(raft::NodeId from, const TallyPull& pull) {
  moves_[pull.move].asked = Question{from, pull};
}

std::vector<SlotTallies::Work> SlotTallies::Begin(const kv::SlotTable* table) {
  std::vector<Work> work;
  for (auto it = moves_.begin(); it != moves_.end();) {
    const kv::SlotExport* const given =
        table == nullptr ? nullptr : table->FindExport(it->first);
    if (given == nullptr) {
      const bool early = it->second.tally == nullptr && !it->second.away &&
                         moves_.size() <= kMaxMovesKept;
      it = early ? std::next(it) : moves_.erase(it);
      continue;
    }
    Move& move = it->second;
    ++it;
    if (move.away || !move.asked || (move.asked->pull.fenced && !given->fenced))
      continue;
    const Question asked = *std::exchange(move.asked, std::nullopt);
    if (move.tally == nullptr) {
      move.tally =
          std::make_unique<kv::SlotTally>(asked.pull.source, asked.pull.move);
    }
    const bool at_once = given->fenced && move.tally->begun();
    move.away = true;
    work.push_back({asked.from, asked.pull, std::move(move.tally), at_once});
  }
  return work;
}

void SlotTallies::Return(uint64_t move, std::unique_ptr<kv::SlotTally> tally) {
  const auto it = moves_.find(move);
  if (it == moves_.end()) return;
  it->second.tally = std::move(tally);
  it->second.away = false;
}

}  // namespace kv739::server
