// Paces a leader's writes of large values, so that a small write finds few
// bytes ahead of it in the WAL and on the way to the followers. Those beyond a
// window wait here, oldest first.
//
// Owned by the replica, with the loop.
#ifndef KV739_SERVER_REPLICA_LARGE_WRITES_H_
#define KV739_SERVER_REPLICA_LARGE_WRITES_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <utility>

#include "absl/types/span.h"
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
  ~LargeWrites() { server_.large_bytes -= proposed_.bytes; }

  // The bytes that a write counts for; 0 if it is not paced.
  static uint32_t BytesOf(const Operation& write) {
    const bool paced = write.value.size() >= kv::kLargeValueBytes &&
                       !write.IsOwn() && !write.IsTransaction();
    return paced ? static_cast<uint32_t>(write.value.size()) : 0;
  }

  // No large write waits or is in flight.
  bool idle() const { return numbers_.empty(); }
  uint64_t waiting_bytes() const { return waiting_bytes_; }
  // The writes that were counted from the oldest unfinished large one on.
  uint64_t writes_since_oldest() const {
    return idle() ? 0 : writes_ - numbers_.front() + 1;
  }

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
    const uint64_t others = server_.large_bytes - proposed_.bytes;
    return window > others ? window - others : 1;
  }

  // Call it for every write, large or not, before Add(). Every client opens a
  // session first, which says nothing about the size of its values.
  void CountWrite(const Operation& write, uint64_t now_nanos) {
    ++writes_;
    if (write.payload().size() < kv::kLargeValueBytes &&
        write.action != kv::Action::kOpenSession) {
      server_.NoteSmall(now_nanos);
    }
  }
  void Add(Operation&& write) {
    numbers_.push_back(writes_);
    waiting_bytes_ += BytesOf(write);
    waiting_.push_back(std::move(write));
  }
  // Passes writes to `release` until `window` bytes are proposed or about to
  // be. `queued` are the writes that are about to be. `release` returns false
  // if it has rejected the write.
  template <typename Release>
  void ReleaseUpTo(uint64_t window, absl::Span<const Operation> queued,
                   Release release) {
    Load load = proposed_;
    for (const Operation& write : queued) load.Add(BytesOf(write));
    while (!waiting_.empty() && load.bytes < window) {
      Operation write = std::move(waiting_.front());
      waiting_.pop_front();
      const uint32_t bytes = BytesOf(write);
      waiting_bytes_ -= bytes;
      if (release(std::move(write))) load.Add(bytes);
    }
    while (numbers_.size() > load.writes + waiting_.size()) {
      numbers_.pop_front();
    }
  }

  // With the BytesOf() of every write.
  void Proposed(uint32_t bytes) {
    if (bytes == 0) return;
    proposed_.Add(bytes);
    server_.large_bytes += bytes;
  }
  void Answered(uint32_t bytes, const Timeline& timeline) {
    if (bytes == 0) return;
    proposed_.bytes -= bytes;
    --proposed_.writes;
    server_.large_bytes -= bytes;
    const uint64_t micros =
        timeline.Until(0)[static_cast<size_t>(Phase::kReplication)];
    replication_micros_ = (7 * replication_micros_ + micros) / 8;
  }

 private:
  static constexpr uint64_t kShareAlone = 4;
  static constexpr uint64_t kShareFar = 16;
  static constexpr uint64_t kShareNear = 64;
  static constexpr uint64_t kBytesPerMicro = 100;  // of about a gigabit link

  struct Load {
    uint64_t bytes = 0;
    uint64_t writes = 0;
    void Add(uint32_t write_bytes) {
      bytes += write_bytes;
      writes += write_bytes > 0 ? 1 : 0;
    }
  };

  ServerWrites& server_;
  std::deque<Operation> waiting_;
  uint64_t waiting_bytes_ = 0;
  Load proposed_;
  uint64_t writes_ = 0;
  uint64_t replication_micros_ = 0;  // mean wait for followers after the sync
  std::deque<uint64_t> numbers_;     // writes_ at each unfinished large write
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
