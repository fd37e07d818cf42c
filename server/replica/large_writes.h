// Sizes the window for a leader's writes of large values, so that a small write
// finds few bytes ahead of it in the WAL and on the way to the followers. Those
// beyond it wait in the WriteBacklog.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_REPLICA_LARGE_WRITES_H_
#define KV739_SERVER_REPLICA_LARGE_WRITES_H_

#include <algorithm>
#include <atomic>
#include <cstdint>

#include "kv/base/types.h"
#include "server/base/operation.h"

namespace kv739::server {

// The groups of a server share its WAL and its connections, so a small write in
// one of them waits for the large writes of all. Threads: any.
class ServerWrites {
 public:
  void NoteSmall(uint64_t now_nanos) {
    // Rarely stored, because all loops read it.
    if (!SmallOnesCome(now_nanos + kSmallWritesNanos / 2)) {
      small_until_nanos_.store(now_nanos + kSmallWritesNanos,
                               std::memory_order_relaxed);
    }
  }
  bool SmallOnesCome(uint64_t now_nanos) const {
    return now_nanos < small_until_nanos_.load(std::memory_order_relaxed);
  }

  // Proposed by this server's leaders, and not yet answered.
  std::atomic<uint64_t> large_bytes{0};

 private:
  static constexpr uint64_t kSmallWritesNanos = 2'000'000'000;

  std::atomic<uint64_t> small_until_nanos_{0};
};

class LargeWrites {
 public:
  explicit LargeWrites(ServerWrites* server) : server_(*server) {}
  LargeWrites(LargeWrites&&) = delete;
  ~LargeWrites() { server_.large_bytes -= bytes_; }

  // This group's part of the bytes that may be in flight to a follower. Beside
  // small writes, the server has one window, which is little more than what is
  // on the wire to distant followers. Each group may always have one write.
  uint64_t Window(uint64_t in_flight_bytes, uint64_t now_nanos) const {
    if (!server_.SmallOnesCome(now_nanos)) {
      return std::max<uint64_t>(1, in_flight_bytes / kShareAlone);
    }
    const uint64_t window =
        std::clamp(replication_micros_ * kBytesPerMicro,
                   in_flight_bytes / kShareNear, in_flight_bytes / kShareFar);
    const uint64_t others = server_.large_bytes - bytes_;
    return window > others ? window - others : 1;
  }

  // Call it for every write, large or not. Every client opens a
  // session first, which says nothing about the size of its values.
  void CountWrite(const Operation& write, uint64_t now_nanos) {
    if (write.payload().size() < kv::kLargeValueBytes &&
        write.action != kv::Action::kOpenSession) {
      server_.NoteSmall(now_nanos);
    }
  }

  void Started(uint32_t bytes) {
    bytes_ += bytes;
    server_.large_bytes += bytes;
  }
  void Ended(uint32_t bytes) {
    bytes_ -= bytes;
    server_.large_bytes -= bytes;
  }
  // A large write has waited this long for followers after the sync.
  void Replicated(uint64_t micros) {
    replication_micros_ = (7 * replication_micros_ + micros) / 8;
  }

 private:
  static constexpr uint64_t kShareAlone = 4;
  static constexpr uint64_t kShareFar = 16;
  static constexpr uint64_t kShareNear = 64;
  static constexpr uint64_t kBytesPerMicro = 100;  // of about a gigabit link

  ServerWrites& server_;
  uint64_t bytes_ = 0;               // of this group's large writes in flight
  uint64_t replication_micros_ = 0;  // mean wait for followers after the sync
};

// Slows the large writes of a loop to 2 MB/s, while the compactions of a voter
// are behind.
class BacklogPace {
 public:
  static constexpr char kSlowed[] =
      "large writes are slowed because compaction is behind; retry, or give "
      "the servers more memory and disk space";

  static bool Concerns(const Operation& write) {
    return write.adds_data && write.payload().size() >= 64'000;
  }
  bool Admits(const Operation& write, uint64_t now_nanos) {
    if (now_nanos < next_nanos_) return false;
    next_nanos_ = now_nanos + 500 * write.payload().size();
    return true;
  }

 private:
  uint64_t next_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_LARGE_WRITES_H_
