// Collects the checksums (kv/slots/slot_checksum.h) that members of a move's
// source compute, for the leader of the destination.
//
// Two members must agree. Each reads all keys of the move, so only two are
// asked at first, and one more for each that is overdue. After the fence, all
// are asked if two disagree or the last page has to wait.
//
// Threads: one caller at a time. Time: ticks.
#ifndef KV739_SERVER_REPLICA_MOVE_CHECKSUMS_H_
#define KV739_SERVER_REPLICA_MOVE_CHECKSUMS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "kv/slots/slot_checksum.h"
#include "kv/slots/slot_sum.h"
#include "raft/types.h"
#include "server/replica/move/move_options.h"

namespace kv739::server {

class MoveChecksums {
 public:
  explicit MoveChecksums(const MoverOptions& options)
      : tick_ms_(options.tick_ms),
        answer_ticks_(options.answer_ticks),
        count_ticks_(options.count_ticks) {}

  // The members to send a request to now. `members`: the whole source, best
  // candidates first. `bytes`: the size of the move. `urgent`: clients have
  // waited too long.
  std::vector<raft::NodeId> Due(const std::vector<raft::NodeId>& members,
                                uint64_t bytes, bool urgent, uint64_t now);
  void OnCount(raft::NodeId from, const kv::SlotCount& count, uint64_t now);
  // From now on the requests are for the state after the fence.
  void ExpectFence();

  bool started() const { return !asked_.empty(); }
  // Enough members have only recent changes left to add.
  bool Prepared(uint64_t now) const;
  // What enough members have computed after the fence; none: not yet.
  std::optional<kv::SlotSum> Confirmed() const;

 private:
  struct Member {
    raft::NodeId node;
    uint64_t ask_at = 0;
    std::optional<uint64_t> unanswered_since;
    uint64_t took_ticks = 0;  // for its last response
    uint64_t responses = 0;
    std::optional<kv::SlotCount> count;

    bool HasFinalCount() const { return count && count->fenced; }
  };

  size_t Needed() const;
  size_t Wanted(bool urgent, uint64_t now) const;
  bool IsOverdue(const Member& member, uint64_t now) const;

  const uint64_t tick_ms_;
  const uint64_t answer_ticks_;
  const uint64_t count_ticks_;
  std::vector<Member> asked_;
  size_t group_size_ = 0;
  uint64_t read_ticks_ = 0;  // allowed for reading all keys
  bool expects_fence_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_CHECKSUMS_H_
