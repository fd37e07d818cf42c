#include "server/replica/snapshot/slow_members.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {

bool SlowMembers::NoteFailure(raft::NodeId member, raft::Index snapshot,
                              uint64_t now) {
  Member& slow =
      members_.try_emplace(member, Member{.first_failure = now}).first->second;
  if (std::exchange(slow.snapshot, snapshot) == snapshot) return false;
  slow.last_failure = now;
  slow.pause = std::clamp(2 * slow.pause, kFirstPauseNanos, kLongestPauseNanos);
  return true;
}

void SlowMembers::Update(const raft::CoreStatus& core, uint64_t tick_ms) {
  std::erase_if(members_, [&](const auto& member) {
    const auto peer =
        std::ranges::find(core.peers, member.first, &raft::PeerProgress::id);
    return peer == core.peers.end() || !peer->behind ||
           peer->silent_ticks * tick_ms >= kDownMillis;
  });
}

std::vector<raft::NodeId> SlowMembers::Ids() const {
  std::vector<raft::NodeId> ids;
  ids.reserve(members_.size());
  for (const auto& [id, slow] : members_) ids.push_back(id);
  return ids;
}

bool SlowMembers::IsPaused(raft::NodeId member, uint64_t now) const {
  const auto slow = members_.find(member);
  return slow != members_.end() &&
         now < slow->second.last_failure + slow->second.pause &&
         !KV739_PLANTED(I6_snapshots_repeat_without_a_pause);
}

uint64_t SlowMembers::FailingNanos(raft::NodeId member, uint64_t now) const {
  const auto slow = members_.find(member);
  if (slow == members_.end()) return 0;
  const uint64_t first = slow->second.first_failure;
  return slow->second.last_failure > first ? now - first : 0;
}

}  // namespace kv739::server
