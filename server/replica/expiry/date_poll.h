// Collects the voters' dates, to find the date at which the group's clock read
// zero (docs/internals/data_model.md, "Downtime"). It only computes.
#ifndef KV739_SERVER_REPLICA_EXPIRY_DATE_POLL_H_
#define KV739_SERVER_REPLICA_EXPIRY_DATE_POLL_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "kv/base/types.h"
#include "raft/types.h"

namespace kv739::server {

// Dates that differ by no more than this count as equal.
inline constexpr int64_t kDateToleranceMs = 500;

class DatePoll {
 public:
  // One voter's response. The last two are on the leader's monotonic clock.
  struct Sample {
    int64_t date_ms = 0;
    // No later than `date_ms`. It ignores steps forward since the voter's
    // start.
    int64_t steady_date_ms = 0;
    int64_t asked_ms = 0;
    int64_t received_ms = 0;
  };
  // If only a minority has wrong dates, the true date lies between these.
  struct Range {
    int64_t earliest = 0;
    int64_t latest = 0;
  };

  explicit DatePoll(std::vector<raft::NodeId> voters);

  void Add(raft::NodeId voter, const Sample& sample);
  std::vector<raft::NodeId> Missing() const;
  // Of the date at which the group's clock read zero. Empty without a majority.
  std::optional<Range> StartDates(int64_t monotonic_ms, kv::Millis clock) const;

 private:
  std::vector<raft::NodeId> voters_;
  std::map<raft::NodeId, Sample> samples_;
};

// The downtime that has certainly passed since `start_date` was recorded.
kv::Millis ConfirmedDowntime(const DatePoll::Range& now, int64_t start_date);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_EXPIRY_DATE_POLL_H_
