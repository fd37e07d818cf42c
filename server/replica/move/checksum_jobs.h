// What this replica counts for moves that take slots of its group away: each
// member of the group says what the slots hold, so that nobody has to believe
// the one that the keys came from.
//
// Threads: the replica's. During a step, only its job uses the checksum.
#ifndef KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_
#define KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "kv/slots/slot_checksum.h"
#include "server/replica/background_scan.h"
#include "server/replica/move/slot_message.h"

namespace kv739::server {

class ChecksumJobs {
 public:
  explicit ChecksumJobs(TaskContext context) : context_(context) {}

  // Of several questions about a move the newest one is answered. One that
  // arrives before the move's BeginExport is applied waits for it.
  void Ask(raft::NodeId from, const ChecksumPull& pull);
  // Counts what can be counted now, and forgets the moves that have ended.
  void Continue();

 private:
  struct Question {
    raft::NodeId from;
    ChecksumPull pull;
  };
  struct Move {
    std::shared_ptr<kv::SlotChecksum> checksum;
    std::optional<Question> asked;
    std::optional<BackgroundScan> scan;
  };

  const kv::SlotExport* FindExport(uint64_t move) const;
  void Start(Move* move);

  TaskContext context_;
  std::map<uint64_t, Move> moves_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_MOVE_CHECKSUM_JOBS_H_
