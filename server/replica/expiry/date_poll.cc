#include "server/replica/expiry/date_poll.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {

DatePoll::DatePoll(std::vector<raft::NodeId> voters)
    : voters_(std::move(voters)) {}

void DatePoll::Add(raft::NodeId voter, const Sample& sample) {
  if (std::ranges::contains(voters_, voter))
    samples_.try_emplace(voter, sample);
}

std::vector<raft::NodeId> DatePoll::Missing() const {
  std::vector<raft::NodeId> missing = voters_;
  std::erase_if(missing,
                [this](raft::NodeId id) { return samples_.contains(id); });
  return missing;
}

std::optional<DatePoll::Range> DatePoll::StartDates(int64_t monotonic_ms,
                                                    kv::Millis clock) const {
  const size_t majority = voters_.size() / 2 + 1;
  if (samples_.size() < majority) return std::nullopt;
  const int64_t clock_started = monotonic_ms - static_cast<int64_t>(clock);
  std::vector<int64_t> at_least;
  std::vector<int64_t> at_most;
  for (const auto& [voter, sample] : samples_) {
    at_least.push_back(sample.steady_date_ms - sample.received_ms +
                       clock_started);
    at_most.push_back(sample.date_ms - sample.asked_ms + clock_started);
  }
  std::ranges::sort(at_least, std::greater());
  std::ranges::sort(at_most);
  const size_t witness =
      KV739_PLANTED(T9_one_date_confirms_the_downtime) ? 0 : majority - 1;
  return Range{at_least[witness], at_most[majority - 1]};
}

kv::Millis ConfirmedDowntime(const DatePoll::Range& now, int64_t start_date) {
  // The record may lag by one tolerance, and right dates differ by another.
  const int64_t certain = now.earliest - 2 * kDateToleranceMs;
  return certain > start_date ? certain - start_date : 0;
}

}  // namespace kv739::server
