// A replica in doubt may have been started from an old copy of its disk. It may
// then have forgotten votes that it gave and entries that it acknowledged, and
// nothing on that disk can show it. Not from the thesis.
//
// - Its vote proves nothing about the past. A candidate needs a majority of
//   voters that are not in doubt, or else all voters. If all have compared
//   their logs, no better one exists.
// - It may have helped to depose the leader that now calls it. So it follows at
//   once only a leader that it has just voted for. Any other one gets no
//   response until it has outlasted its own quorum check without this replica.
// - The leader may believe that it has entries which it lacks. So it commits
//   nothing on the word of a heartbeat alone.
//
// The doubt ends when the replica has caught up with such a leader, or wins an
// election itself.
#include <algorithm>
#include <vector>

#include "raft/core.h"
#include "raft/planted.h"

namespace kv739::raft {

bool Core::DoubtDelaysElection() const {
  const auto& candidate = std::get<Candidate>(role_);
  const auto suffices = [&candidate](const std::vector<NodeId>& voters) {
    size_t granted = 0;
    size_t trusted = 0;
    for (const NodeId voter : voters) {
      if (!candidate.VoteOf(voter).value_or(false)) continue;
      ++granted;
      trusted += std::ranges::contains(candidate.in_doubt, voter) ? 0 : 1;
    }
    return 2 * trusted > voters.size() || granted == voters.size();
  };
  if (candidate.in_doubt.empty() || KV739_PLANTED(I2_old_copy_elects_a_leader))
    return false;
  return !suffices(configuration().voters) ||
         !suffices(configuration().outgoing);
}

// A message counts for at most one heartbeat interval, because a leader that is
// paused does not check its quorum. The second timeout allows for slow clocks.
bool Core::ObserveLeader() {
  Doubt& doubt = doubt_.value();
  doubt.observed_ticks +=
      std::min<uint64_t>(election_elapsed_, options_.heartbeat_ticks);
  return (doubt.voted && vote_ == leader()) ||
         doubt.observed_ticks >=
             uint64_t{2} * options_.election_timeout_ticks ||
         KV739_PLANTED(I2_old_copy_follows_a_deposed_leader);
}

bool Core::VerifyCommit(NodeId from, const Heartbeat& m) {
  // An entry of the leader's term vouches for the whole log before it.
  const LogPosition commit{term_, m.commit};
  if (!log_.Matches(commit)) {
    if (m.commit <= log_.committed()) return true;
    // A leader with nothing to send learns of the gap only from a rejection.
    OnAppendEntries(from, AppendEntries{term_, commit, Index(), {}});
    return false;
  }
  if (!m.behind && m.commit <= log_.durable()) doubt_.reset();
  return true;
}

}  // namespace kv739::raft
