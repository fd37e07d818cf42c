// What this replica counts for moves that take slots of its group away: each
// member of the group says what the slots hold, so that nobody has to believe
// the one that the keys came from.
//
// A checksum is owned by its job or by this class, without a lock. Threads: the
// replica's.
#ifndef KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_
#define KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "kv/slots/slot_checksum.h"
#include "kv/slots/slots.h"
#include "raft/types.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class ChecksumJobs {
 public:
  struct Work {
    raft::NodeId to;
    ChecksumPull pull;
    std::unique_ptr<kv::SlotChecksum> checksum;
    bool at_once = false;  // clients wait for it, and there is little to read
  };

  // Of several questions about a move the newest one is answered.
  void Ask(raft::NodeId from, const ChecksumPull& pull);
  // What can be counted now. Forgets moves that `table` no longer has. A
  // request that arrives before the move's BeginExport is applied waits for it.
  std::vector<Work> Begin(const kv::SlotTable* table);
  // From whoever has counted.
  void Return(uint64_t move, std::unique_ptr<kv::SlotChecksum> checksum);

 private:
  // With more, the oldest requests for unknown moves are dropped.
  static constexpr size_t kMaxMovesKept = 16;

  struct Question {
    raft::NodeId from;
    ChecksumPull pull;
  };
  struct Move {
    std::unique_ptr<kv::SlotChecksum> checksum;
    bool away = false;  // somebody counts
    std::optional<Question> asked;
  };
  std::map<uint64_t, Move> moves_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_
