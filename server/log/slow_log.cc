#include "server/log/slow_log.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/request_keys.h"

namespace kv739::server {
namespace {

// Few enough that slow requests do not push other events out of the recent log.
constexpr uint64_t kSlowLineSeconds = 30;
// One stall makes many requests slow, which must not displace all earlier ones.
constexpr size_t kSlowKeptPerSecond = 10;

// "disk 310 ms, replication 2 ms"
std::string DescribePhases(const Timeline::Micros& phases) {
  std::string text;
  for (size_t i = 0; i < kPhaseCount; ++i) {
    if (phases[i] < 1000) continue;
    absl::StrAppend(&text, text.empty() ? "" : ", ",
                    PhaseName(static_cast<Phase>(i)), " ", phases[i] / 1000,
                    " ms");
  }
  return text;
}

}  // namespace

const char* PhaseName(Phase phase) {
  static constexpr std::array<const char*, kPhaseCount> kNames = {
      "queue", "lock",        "move",       "backup", "transaction",
      "disk",  "replication", "leadership", "apply",  "read"};
  return kNames[static_cast<size_t>(phase)];
}

Phase SlowRequest::LongestPhase() const {
  return static_cast<Phase>(std::max_element(phases.begin(), phases.end()) -
                            phases.begin());
}

SlowLog::SlowLog(uint32_t threshold_ms, const Clock* clock)
    : clock_(clock), lines_(kSlowLineSeconds, clock) {
  SetThreshold(threshold_ms);
}

void SlowLog::SetThreshold(uint32_t threshold_ms) {
  threshold_nanos_ =
      threshold_ms == 0 ? UINT64_MAX : uint64_t{threshold_ms} * 1'000'000;
}

void SlowLog::Add(const Operation& request, const kv::Result& result,
                  uint64_t elapsed_nanos) {
  if (result.label.IsLongPoll() || result.label.IsInternal()) return;
  SlowRequest slow;
  slow.unix_ms = clock_->WallMillis();
  slow.label = result.label;
  slow.group = request.group;
  slow.key = std::string(kv::OwnerOfKey(kv::FirstKeyOf(request)));
  slow.value_bytes = std::max<uint64_t>(
      {request.payload().size(), request.proposed_bytes, result.data_bytes()});
  slow.code = result.code;
  slow.micros = elapsed_nanos / 1000;
  slow.phases = request.timeline.Until(elapsed_nanos);
  Report(slow);
  const std::lock_guard lock(mutex_);
  ++counts_[static_cast<size_t>(slow.LongestPhase())];
  if (recent_.size() >= kSlowKeptPerSecond &&
      recent_[recent_.size() - kSlowKeptPerSecond].unix_ms / 1000 ==
          slow.unix_ms / 1000) {
    return;
  }
  if (recent_.size() == kCapacity) recent_.pop_front();
  recent_.push_back(std::move(slow));
}

void SlowLog::Report(const SlowRequest& slow) {
  uint64_t left_out = 0;
  if (!LogEnabled(LogLevel::kInfo) || !lines_.Admit(&left_out)) return;
  LogRecord()
      .Add(EventType::kSlow, slow.group, ": slow request: ", slow.label.name(),
           " took ", slow.micros / 1000, " ms (", DescribePhases(slow.phases),
           "); see `kv739 slow`", LogField("ms", slow.micros / 1000),
           LogField("phase", PhaseName(slow.LongestPhase())))
      .Write(LogLevel::kInfo, left_out);
}

std::vector<SlowRequest> SlowLog::Recent() const {
  const std::lock_guard lock(mutex_);
  return {recent_.begin(), recent_.end()};
}

SlowLog::Counts SlowLog::counts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

}  // namespace kv739::server
