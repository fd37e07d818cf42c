// Whether members do their work in time, which answering heartbeats does not
// show. Not from the thesis. Of all that is safe, only the end of a doubt
// (doubt.cc) depends on it.
#include <algorithm>
#include <utility>

#include "raft/core.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::raft {

// A member counts if it has what was committed a second ago: the group could
// then lose another one without a pause. Status, metrics, readiness and the
// choice of a new leader all use this. After a restart, however quick, it also
// needs all that it has missed.
bool Core::Counts(const Progress& peer) const {
  if (now_ - peer.last_heard() >= options_.election_timeout_ticks) return false;
  if (KV739_PLANTED(I3_member_counts_by_answering)) return true;
  return peer.state() != Progress::State::kSnapshot &&
         peer.match() >=
             std::max(peer.missed(),
                      std::get<Leader>(role_).commits.front().second);
}

// The timers pause instead of starting again, so that a leader that has really
// stepped down is missed even if its server keeps the connection busy.
void Core::PeerDelayed(NodeId peer, uint32_t ticks) {
  if (KV739_PLANTED(I4_silence_is_taken_for_loss)) return;
  if (auto* leader = std::get_if<Leader>(&role_)) {
    if (Progress* known = leader->Find(peer)) {
      known->Heard(std::min(now_, known->last_heard() + ticks));
    }
  } else if (peer == this->leader()) {
    election_elapsed_ -= std::min<uint64_t>(election_elapsed_, ticks);
  }
}

// Entries that are committed before they are durable here show that a majority
// is faster without this disk. So slow disks everywhere cause no report.
void Core::TickHealth() {
  auto& leader = std::get<Leader>(role_);
  const uint32_t second = options_.ticks_per_second;
  auto& commits = leader.commits;
  if (commits.back().second != log_.committed()) {
    commits.emplace_back(now_, log_.committed());
  }
  while (commits.size() > 1 && commits[1].first + second <= now_) {
    commits.pop_front();
  }
  for (Progress& peer : leader.peers) peer.NoteCommit(log_.committed());

  const uint32_t too_long = (second + 19) / 20;  // 50 ms
  DiskWaits& disk = leader.disk;
  if (log_.durable() >= disk.awaited) {
    disk.awaited = log_.committed();
    disk.waited = 0;
  } else if (++disk.waited >= too_long) {
    disk.late += disk.waited == too_long ? too_long : 1;
  }
  if (++disk.elapsed < 5 * second) return;
  disk.slow = 2 * std::exchange(disk.late, 0) > std::exchange(disk.elapsed, 0);
  if (disk.slow) KV739_PROBE(raft_leader_disk_is_slow);
}

bool Core::TakeSlowDisk() {
  auto* leader = std::get_if<Leader>(&role_);
  return leader != nullptr && std::exchange(leader->disk.slow, false);
}

}  // namespace kv739::raft
