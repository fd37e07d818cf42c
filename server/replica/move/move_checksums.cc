#include "server/replica/move/move_checksums.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// A member that reads the keys more slowly is overdue.
constexpr uint64_t kChecksumBytesPerMs = 32 << 10;
// A slow response is stale when it arrives, and the next one takes less time.
// After this many, waiting for a quicker one is not worthwhile.
constexpr uint64_t kMaxSlowResponses = 3;

}  // namespace

// One of them may be where the keys came from; the other has its own store.
size_t MoveChecksums::Needed() const {
  return KV739_PLANTED(H1_one_member_is_believed)
             ? 1
             : std::clamp<size_t>(group_size_, 1, 2);
}

bool MoveChecksums::IsOverdue(const Member& member, uint64_t now) const {
  const uint64_t expected = member.count ? 2 * member.took_ticks : read_ticks_;
  return member.unanswered_since &&
         now >= *member.unanswered_since + answer_ticks_ + expected;
}

size_t MoveChecksums::Wanted(bool urgent, uint64_t now) const {
  size_t overdue = 0;
  size_t final_counts = 0;
  for (const Member& member : asked_) {
    if (IsOverdue(member, now)) ++overdue;
    if (member.HasFinalCount()) ++final_counts;
  }
  if (Confirmed()) return 0;
  if (urgent || final_counts >= Needed() ||
      KV739_PLANTED(H9_all_members_compute_checksums)) {
    return group_size_;
  }
  return Needed() + overdue;
}

std::vector<raft::NodeId> MoveChecksums::Due(
    const std::vector<raft::NodeId>& members, uint64_t bytes, bool urgent,
    uint64_t now) {
  group_size_ = members.size();
  read_ticks_ = bytes / kChecksumBytesPerMs / tick_ms_;
  std::erase_if(asked_, [&](const Member& member) {
    return !absl::c_linear_search(members, member.node);
  });
  const size_t wanted = Wanted(urgent, now);
  for (raft::NodeId node : members) {
    if (asked_.size() >= wanted) break;
    if (absl::c_none_of(asked_,
                        [&](const Member& m) { return m.node == node; })) {
      asked_.emplace_back().node = node;
    }
  }
  std::vector<raft::NodeId> due;
  for (Member& member : asked_) {
    if (now < member.ask_at || member.HasFinalCount()) continue;
    member.ask_at = now + answer_ticks_;
    if (!member.unanswered_since) member.unanswered_since = now;
    due.push_back(member.node);
  }
  return due;
}

void MoveChecksums::OnCount(raft::NodeId from, const kv::SlotCount& count,
                            uint64_t now) {
  for (Member& member : asked_) {
    if (member.node != from || member.HasFinalCount()) continue;
    member.count = count;
    if (expects_fence_ && !count.fenced) return;  // of an earlier request
    member.took_ticks = now - member.unanswered_since.value_or(now);
    member.unanswered_since.reset();
    ++member.responses;
    member.ask_at = now + count_ticks_;
  }
}

void MoveChecksums::ExpectFence() {
  expects_fence_ = true;
  for (Member& member : asked_) member.ask_at = 0;
}

bool MoveChecksums::Prepared(uint64_t now) const {
  const auto prepared = absl::c_count_if(asked_, [&](const Member& member) {
    return member.count && !IsOverdue(member, now) &&
           (member.took_ticks <= answer_ticks_ ||
            member.responses >= kMaxSlowResponses || member.count->fenced);
  });
  return static_cast<size_t>(prepared) >= Needed();
}

std::optional<kv::SlotSum> MoveChecksums::Confirmed() const {
  for (const Member& member : asked_) {
    if (!member.count || !member.count->fenced) continue;
    const auto equal = absl::c_count_if(asked_, [&](const Member& other) {
      return other.count && other.count->fenced &&
             other.count->sum == member.count->sum;
    });
    if (static_cast<size_t>(equal) >= Needed()) return member.count->sum;
  }
  return std::nullopt;
}

}  // namespace kv739::server
