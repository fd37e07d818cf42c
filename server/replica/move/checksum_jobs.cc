#include "server/replica/move/checksum_jobs.h"

#include <iterator>
#include <utility>

namespace kv739::server {

void ChecksumJobs::Ask(raft::NodeId from, const ChecksumPull& pull) {
  moves_[pull.move].asked = Question{from, pull};
}

std::vector<ChecksumJobs::Work> ChecksumJobs::Begin(
    const kv::SlotTable* table) {
  std::vector<Work> work;
  for (auto it = moves_.begin(); it != moves_.end();) {
    const kv::SlotExport* const given =
        table == nullptr ? nullptr : table->FindExport(it->first);
    if (given == nullptr) {
      const bool early = it->second.checksum == nullptr && !it->second.away &&
                         moves_.size() <= kMaxMovesKept;
      it = early ? std::next(it) : moves_.erase(it);
      continue;
    }
    Move& move = it->second;
    ++it;
    if (move.away || !move.asked || (move.asked->pull.fenced && !given->fenced))
      continue;
    const Question asked = *std::exchange(move.asked, std::nullopt);
    if (move.checksum == nullptr) {
      move.checksum = std::make_unique<kv::SlotChecksum>(asked.pull.source,
                                                         asked.pull.move);
    }
    const bool at_once = given->fenced && move.checksum->begun();
    move.away = true;
    work.push_back({asked.from, asked.pull, std::move(move.checksum), at_once});
  }
  return work;
}

void ChecksumJobs::Return(uint64_t move,
                          std::unique_ptr<kv::SlotChecksum> checksum) {
  const auto it = moves_.find(move);
  if (it == moves_.end()) return;
  it->second.checksum = std::move(checksum);
  it->second.away = false;
}

}  // namespace kv739::server
