// Read, compute, and commit if unchanged: what the commit compares, and when
// the next attempt follows a conflict. It only computes; not thread-safe.
#ifndef KV739_KV_REQUEST_UPDATE_H_
#define KV739_KV_REQUEST_UPDATE_H_

#include <cstdint>
#include <string>
#include <utility>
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

  // Starts an attempt.
  void SetReads(std::vector<Read> reads) { reads_ = std::move(reads); }
  // Adds the comparisons to a commit that is sent at `now`.
  void Guard(Expiries expiries, Micros now, Transaction* commit);
  // After a conflict: how long to wait before the next attempt.
  Micros Pause(Micros now, Micros deadline, uint64_t random);
  // DEADLINE_EXCEEDED if `start` is too late for a request.
  absl::Status CheckTime(Micros start, Micros deadline) const;

 private:
  std::vector<Read> reads_;
  Micros sent_at_ = 0;
  Micros latency_ = 0;  // of the last failed commit
  Micros window_ = 0;   // the longest pause
  int conflicts_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_UPDATE_H_
