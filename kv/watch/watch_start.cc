#include "kv/watch/watch_start.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "raft/planted.h"

namespace kv739::kv {

bool WatchStart::CoversAllSlots() const {
  for (uint32_t byte = 0; byte < kSlotCount / 8; ++byte) {
    unsigned seen = 0;
    for (const auto& [group, answer] : round_) {
      if (byte >= answer.served.size()) continue;
      const auto served = static_cast<uint8_t>(answer.served[byte]);
      if ((seen & served) != 0) return false;
      seen |= served;
    }
    if (seen != 0xff) return false;
  }
  return true;
}

std::optional<std::map<raft::GroupId, Version>> WatchStart::EndRound() {
  ++rounds_;
  const bool covers = CoversAllSlots();
  // One group that serves everything has answered from one state.
  if (covers && (round_.size() == 1 || KV739_PLANTED(W1_no_second_look))) {
    before_ = round_;
  }
  const bool unchanged =
      covers && absl::c_equal(before_, round_, [](auto& a, auto& b) {
        return a.first == b.first &&
               a.second.slots_stamp == b.second.slots_stamp;
      });
  if (unchanged) {
    std::map<raft::GroupId, Version> serials;
    for (const auto& [group, answer] : before_) serials[group] = answer.serial;
    return serials;
  }
  before_ = std::exchange(round_, {});
  if (!covers) before_.clear();
  return std::nullopt;
}

uint32_t WatchStart::pause_ms() const {
  constexpr uint32_t kStepMs = 10;
  constexpr uint32_t kLongestMs = 250;
  return before_.empty() ? std::min(rounds_ * kStepMs, kLongestMs) : 0;
}

}  // namespace kv739::kv
