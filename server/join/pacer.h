// The backoff and the limit on log lines that every wait of a start uses.
#ifndef KV739_SERVER_JOIN_PACER_H_
#define KV739_SERVER_JOIN_PACER_H_

#include <algorithm>
#include <string>

#include "absl/time/time.h"
#include "raft/options.h"

namespace kv739::server {

class Pacer {
 public:
  static constexpr absl::Duration kFirstPause = absl::Milliseconds(100);
  static constexpr absl::Duration kLongestPause = absl::Seconds(1);
  // A shorter wait is normal, and is not reported.
  static constexpr absl::Duration kUsualWait = absl::Seconds(4);
  static constexpr absl::Duration kLongestLogInterval = absl::Minutes(1);

  explicit Pacer(raft::Random* random) : random_(random) {}

  // Returns a pause that doubles with each call, up to kLongestPause.
  absl::Duration NextPause() {
    const absl::Duration pause = pause_;
    pause_ = std::min(2 * pause_, kLongestPause);
    return Jitter(pause);
  }
  // Shortens a pause by up to half, so that servers do not retry in step.
  absl::Duration Jitter(absl::Duration pause) {
    return pause * (512 + random_->Next() % 512) / 1024;
  }

  // Keeps the log quiet for kUsualWait, because the start is making progress.
  void NoteProgress(absl::Time now) {
    log_at_ = std::max(log_at_, now + kUsualWait);
  }
  // Returns whether to log `line` now. The interval between lines doubles, and
  // an unchanged line is repeated only after the longest interval.
  bool MayLog(absl::Time now, const std::string& line) {
    if (now < log_at_ || (line == logged_ && now < repeat_at_)) return false;
    logged_ = line;
    log_at_ = now + log_interval_;
    repeat_at_ = now + kLongestLogInterval;
    log_interval_ = std::min(2 * log_interval_, kLongestLogInterval);
    return true;
  }

 private:
  raft::Random* random_;
  absl::Duration pause_ = kFirstPause;
  absl::Duration log_interval_ = kUsualWait;
  absl::Time log_at_ = absl::InfinitePast();
  absl::Time repeat_at_ = absl::InfinitePast();
  std::string logged_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_PACER_H_
