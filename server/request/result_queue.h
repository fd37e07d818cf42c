// What a client that sends batches of operations has under way: how many are
// not answered, and the results that wait to be sent, in messages. Used by
// gRPC's streams and by connections of lib739kv. Messages of small results and
// of large ones take turns, so that a small one waits for one large message.
//
// Not thread-safe: its owner has a lock.
#ifndef KV739_SERVER_RESULT_QUEUE_H_
#define KV739_SERVER_RESULT_QUEUE_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "server/base/operation.h"
#include "server/request/request_counts.h"

namespace kv739::server {

// The large watch responses that connections and gRPC streams are sending.
// Threads: any.
struct SendBudget {
  static constexpr uint64_t kMinCountedBytes = 16 << 10;
  // While it is scarce, a client that reads none of its response for this long
  // is disconnected.
  static constexpr uint64_t kStalledNanos = 2'000'000'000;

  bool HasRoomFor(uint64_t bytes) const {
    return bytes < kMinCountedBytes || used < limit;
  }
  bool IsScarce() const { return used >= limit / 2; }
  // Returns what the caller must subtract from `used` afterwards.
  uint64_t Charge(uint64_t bytes) {
    if (bytes < kMinCountedBytes) return 0;
    used += bytes;
    return bytes;
  }

  uint64_t limit = 128 << 20;
  std::atomic<uint64_t> used = 0;
};

// Of one stream or connection. Beyond pause_bytes of results that the client
// does not take nothing is read from it; beyond max_waiting_bytes results lose
// their values, with an error.
struct StreamLimits {
  uint32_t max_message_operations = 65536;
  // Not answered, or answered and not taken; more are refused.
  uint32_t max_operations = 16384;
  // With one value more on top, or one page of a scan, it must stay below
  // gRPC's default of 4 MiB.
  uint64_t max_message_bytes = 2 << 20;
  uint64_t pause_bytes = 8 << 20;
  uint64_t max_waiting_bytes = 64 << 20;
  // The same for all queues together. One whose client keeps up is exempt.
  uint64_t max_total_bytes = 128 << 20;
  // Large frames that have arrived in part, of all connections of lib739kv.
  // Beyond it the connection with the oldest such frame is closed.
  uint64_t max_unfinished_bytes = 256 << 20;
  // Shared by all copies of these limits.
  std::shared_ptr<std::atomic<uint64_t>> total_bytes =
      std::make_shared<std::atomic<uint64_t>>(0);
  std::shared_ptr<SendBudget> events = std::make_shared<SendBudget>();
};

// Whether the results that wait at all connections leave room for this one.
bool TotalHasRoomFor(const StreamLimits& limits, const kv::Result& reply);
// Replaces a result for which there is no room by an error.
void DropResult(kv::Result* reply);

// Of a message of several large results. It stays in the CPU cache.
inline constexpr uint64_t kLargeResultsBytes = 512 << 10;
// A message that held more is not kept for reuse.
inline constexpr int kMaxKeptOperations = 1024;

class ResultQueue {
 public:
  struct Batch {
    std::vector<kv::Result> replies;
    uint64_t bytes = 0;
    uint64_t event_bytes = 0;  // charged to the SendBudget
  };

  // `counts` outlives it.
  ResultQueue(const StreamLimits& limits, RequestCounts* counts,
              FrontEnd front_end)
      : limits_(limits), counts_(counts), front_end_(front_end) {}
  ~ResultQueue() { Break(); }
  ResultQueue(const ResultQueue&) = delete;
  ResultQueue& operator=(const ResultQueue&) = delete;

  // So many of `count` more operations may be under way, and are from now on.
  uint32_t Admit(uint32_t count);
  // Of one that was admitted.
  void Answer(kv::Result* reply);
  // Of one that was not.
  void Refuse(kv::Result* reply) { Add(reply); }

  // The next message, or none. The previous one has been sent.
  std::unique_ptr<Batch> Take();
  // Gives it back once it was sent.
  void Recycle(std::unique_ptr<Batch> batch);
  // Nobody takes results any more: those that are there and come are dropped.
  void Break();

  bool holds_events() const { return event_bytes_ > 0; }
  bool broken() const { return broken_; }
  bool holds_reading() const { return waiting_bytes_ > limits_.pause_bytes; }
  // All is answered and taken.
  bool idle() const { return unanswered_ == 0 && waiting_results_ == 0; }

 private:
  void Add(kv::Result* reply);
  bool HasRoomFor(const kv::Result& reply) const;
  void SetWaitingBytes(uint64_t bytes);
  void ReleaseEvents(uint64_t bytes);

  const StreamLimits limits_;
  RequestCounts* const counts_;
  const FrontEnd front_end_;
  bool broken_ = false;
  uint32_t unanswered_ = 0;
  uint32_t waiting_results_ = 0;
  uint64_t waiting_bytes_ = 0;
  uint64_t event_bytes_ = 0;
  uint64_t taken_event_bytes_ = 0;  // the part that is being sent
  std::deque<std::unique_ptr<Batch>> small_;
  std::deque<std::unique_ptr<Batch>> large_;
  bool large_is_next_ = false;
  std::unique_ptr<Batch> spare_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RESULT_QUEUE_H_
