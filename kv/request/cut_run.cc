#include "kv/request/cut_run.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

using CutStep = CutRound::Round;

constexpr uint64_t kShortestPauseMs = 20;
// A pause has three round trips, and waits for a commit or two.
constexpr uint64_t kRoundTripsOfPause = 6;

}  // namespace

bool CoversAllSlots(const GroupCuts& cuts) {
  std::bitset<kSlotCount> served;
  for (const auto& [id, group] : cuts) {
    for (const SlotRun& run : group.served) {
      const uint64_t end = uint64_t{run.first} + run.count;
      if (end > kSlotCount) return false;
      for (uint64_t slot = run.first; slot < end; ++slot) {
        if (served[slot]) return false;
        served[slot] = true;
      }
    }
  }
  return served.all();
}

void CutRun::Begin(ClusterFacts facts, uint64_t id, uint64_t now_micros) {
  const uint64_t pause_ms = pause_ms_;
  *this = {};
  pause_ms_ = pause_ms;
  facts_ = std::move(facts);
  round_ = {groups().size() > 1 ? CutStep::kProbe : CutStep::kAlone, id};
  done_ = false;
  began_micros_ = now_micros;
}

void CutRun::Add(const Answers& answers, uint64_t now_micros) {
  const CutStep step = round_.round;
  for (const auto& [group, answer] : answers) {
    step == CutStep::kProbe ? AddProbe(group, answer) : AddOther(group, answer);
  }
  const uint64_t ms = (now_micros - began_micros_) / 1000;
  if (step == CutStep::kProbe && status_.ok()) {
    round_.round = CutStep::kPause;
    round_.pause_ms = static_cast<uint32_t>(
        std::clamp<uint64_t>(std::max(pause_ms_, ms * kRoundTripsOfPause),
                             kShortestPauseMs, kMaxPauseMs));
    pause_ms_ = 2 * uint64_t{round_.pause_ms};  // unless this one counts
    began_micros_ = now_micros;
  } else if (step == CutStep::kPause || step == CutStep::kRead) {
    const bool reads = step == CutStep::kPause && status_.ok();
    round_.round = reads ? CutStep::kRead : CutStep::kResume;
  } else {
    done_ = true;
    if (step == CutStep::kResume && status_.ok()) pause_ms_ = 3 * ms;
    if (!CoversAllSlots(cuts_) && !KV739_PLANTED(G5_cover_not_checked)) {
      Fail(absl::UnavailableError("a slot is being moved"));
    }
  }
}

// No group is paused in vain, and one without slots may be missing.
void CutRun::AddProbe(raft::GroupId group,
                      const absl::StatusOr<BackupAnswer>& answer) {
  if (answer.ok() && answer->retry_after_ms != 0) {
    Fail(absl::UnavailableError(kTooRecent), answer->retry_after_ms);
  } else if (!answer.ok() && absl::c_linear_search(facts_.owners, group)) {
    Fail(answer.status(), kRetryWhileDownMs);
  } else if (!answer.ok()) {
    std::erase(facts_.groups, group);
  }
}

void CutRun::AddOther(raft::GroupId group,
                      const absl::StatusOr<BackupAnswer>& answer) {
  if (!answer.ok()) return Fail(answer.status());
  std::string why = answer->generation != facts_.generation
                        ? "it is of another generation"
                        : answer->rejection;
  // A repeated request may have begun a second pause, or reached a new leader.
  const uint64_t first = pauses_.emplace(group, answer->pause).first->second;
  if (why.empty() && answer->pause != first) why = "its leader changed";
  if (answer->cut) cuts_[group] = *answer->cut;
  if (why.empty()) return;
  Fail(absl::UnavailableError(absl::StrCat("group ", group.value(), ": ", why)),
       answer->retry_after_ms);
}

void CutRun::Fail(const absl::Status& why, uint64_t retry_after_ms) {
  status_.Update(why);
  retry_after_ms_ = std::max({retry_after_ms_, retry_after_ms, kRetryMs});
}

}  // namespace kv739::kv
