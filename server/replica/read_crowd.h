// Decides whether so many clients read that a leader should confirm their reads
// itself. A client that confirms its own read saves a round trip, but costs as
// many messages as a round of the leader that serves all waiting clients.
//
// It only computes. Times are nanoseconds of a monotonic clock.
#ifndef KV739_SERVER_REPLICA_READ_CROWD_H_
#define KV739_SERVER_REPLICA_READ_CROWD_H_

#include <cstdint>
#include <utility>

namespace kv739::server {

class ReadCrowd {
 public:
  // Reads are crowded when the client changes this often in a period. That is
  // every 200 µs, or about the time that the messages of a round take.
  static constexpr uint32_t kChanges = 100;
  static constexpr uint64_t kPeriod = 20'000'000;

  // `client` only tells the reads of one connection from those of others.
  void Count(const void* client, uint64_t now) {
    if (std::exchange(last_client_, client) == client) return;
    if (now >= period_ends_) {
      period_ends_ = now + kPeriod;
      changes_ = 0;
    }
    if (++changes_ >= kChanges) crowded_until_ = period_ends_ + kPeriod;
  }
  bool IsCrowded(uint64_t now) const { return now < crowded_until_; }

 private:
  const void* last_client_ = nullptr;
  uint32_t changes_ = 0;
  uint64_t period_ends_ = 0;
  uint64_t crowded_until_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_READ_CROWD_H_
