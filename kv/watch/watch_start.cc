#include "kv/watch/watch_start.h"

#include <cstdint>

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
  // One group that serves everything has answered from one state.
  if (round_.size() == 1 || KV739_PLANTED(W1_no_second_look)) before_ = round_;
  const auto first = std::exchange(before_, std::exchange(round_, {}));
  std::map<raft::GroupId, Version> serials;
  for (const auto& [group, answer] : first) {
    const auto again = before_.find(group);
    if (again != before_.end() &&
        again->second.slots_stamp == answer.slots_stamp) {
      serials[group] = answer.serial;
    } else if (!ServesNoSlot(answer)) {
      return std::nullopt;
    }
  }
  if (serials.empty()) return std::nullopt;
  return serials;
}

}  // namespace kv739::kv
