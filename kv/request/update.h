// Read, compute, and commit if unchanged: what the commit compares, and when
// the next attempt follows a conflict. It only computes; not thread-safe.
//
// After a conflict, an update takes turns with the others: its read waits in
// the leader's queue and reserves the keys, and its commit frees them. This
// covers the keys of one group. If an attempt fails all the same, the next one
// follows a random pause.
#ifndef KV739_KV_REQUEST_UPDATE_H_
#define KV739_KV_REQUEST_UPDATE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "kv/request/transaction.h"

namespace kv739::kv {

class Update {
 public:
  using Micros = int64_t;  // of any monotonic clock
  struct Read {
    std::string key;
    Version version = 0;  // 0: the key is missing
    Millis expiry = 0;
  };
  // A touch keeps the version, so the commit also compares expiries.
  enum class Expiries : uint8_t { kAll, kThoseThatFit };

  // Makes the read of the next attempt reserve its keys, if it should.
  void Reserve(Request* read) const;
  // Starts an attempt.
  void SetReads(std::vector<Read> reads, Micros now);
  // Adds the comparisons to a commit that is sent at `now`.
  void Guard(Expiries expiries, Micros now, Transaction* commit);
  // Of the attempt's reservation, for EndTurn(); 0: it has none.
  uint64_t holder() const { return holder_; }
  static void EndTurn(uint64_t holder, Request* commit);
  // The request that frees the keys if the attempt ends without a commit.
  std::optional<Request> Release() const;
  // After a conflict: how long to wait before the next attempt.
  Micros Pause(Micros now, Micros deadline, uint64_t random, uint64_t unix_ms);
  // DEADLINE_EXCEEDED if `start` is too late for a request.
  absl::Status CheckTime(Micros start, Micros deadline) const;

 private:
  std::vector<Read> reads_;
  uint64_t holder_ = 0;
  // Positions in `reads_`: the key whose group has the reservation, and one
  // that others have changed between the last two reads.
  size_t reserved_ = 0;
  size_t contended_ = 0;
  Micros read_at_ = 0;
  Micros sent_at_ = 0;
  Micros latency_ = 0;  // of the last failed commit
  Micros window_ = 0;   // the longest pause
  int conflicts_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_UPDATE_H_
