// Where the time of one request goes. It is fed with the times that a loop has
// read anyway, so it costs no clock reads.
#ifndef KV739_SERVER_BASE_TIMELINE_H_
#define KV739_SERVER_BASE_TIMELINE_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

namespace kv739::server {

// What a request waits for, in the usual order.
enum class Phase : uint8_t {
  kQueue,         // a pass of the loop
  kLock,          // a transaction that holds its key, or the key's expiry
  kMove,          // a slot move that slows down writers
  kBackup,        // the pause in which a backup takes its cut
  kTransaction,   // its locks and the other groups of its transaction
  kDisk,          // the sync of this server's WAL
  kReplication,   // a majority, after this server's sync
  kConfirmation,  // a majority that confirms the leadership, for a read
  kApply,         // the application of committed entries
  kRead,          // the store
};
inline constexpr size_t kPhaseCount = static_cast<size_t>(Phase::kRead) + 1;

class Timeline {
 public:
  using Micros = std::array<uint32_t, kPhaseCount>;  // by Phase

  // Ends the current phase, `elapsed_nanos` after the request arrived. A time
  // before the phase began counts as its beginning.
  void Enter(Phase next, uint64_t elapsed_nanos) {
    const auto now = static_cast<uint32_t>(
        std::clamp<uint64_t>(elapsed_nanos / 1000, since_, UINT32_MAX));
    micros_[static_cast<size_t>(current_)] += now - since_;
    since_ = now;
    current_ = next;
  }
  Micros Until(uint64_t elapsed_nanos) const {
    Timeline ended = *this;
    ended.Enter(current_, elapsed_nanos);
    return ended.micros_;
  }

 private:
  Micros micros_{};
  uint32_t since_ = 0;
  Phase current_ = Phase::kQueue;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_BASE_TIMELINE_H_
