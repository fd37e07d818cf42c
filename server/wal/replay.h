// Puts the groups' logs together again from the records of the surviving
// segments, in the order in which they were written.
//
// Segments are freed oldest first, so the stream may begin in the middle: the
// first record of an entry that is seen can be the moved copy of it, behind
// entries that follow it. So a group's log may have holes while the stream is
// read. Moved entries fill them, or a later compaction voids them, so they can
// be of any size. At the end the log must have none.
#ifndef KV739_SERVER_WAL_REPLAY_H_
#define KV739_SERVER_WAL_REPLAY_H_

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "server/wal/log_index.h"
#include "server/wal/record.h"

namespace kv739::wal {

class Replay {
 public:
  // The next record. DATA_LOSS when it contradicts those before it.
  absl::Status Add(const Record& record, Location at);
  // The logs, or DATA_LOSS when one has a hole. Commit indexes are held down
  // to what is there. Call once.
  absl::StatusOr<absl::flat_hash_map<raft::GroupId, GroupLog>> Finish();

 private:
  struct Known {
    Location at;
    raft::EntryKind kind = raft::EntryKind::kCommand;
    raft::Term term;
  };
  struct Group {
    raft::HardState hard_state;
    Location hard_state_at;
    raft::LogPosition start;
    Location start_at;
    absl::btree_map<raft::Index, Known> known;
  };

  static absl::Status AddEntry(Group& group, const Record& record, Location at);
  static void AddCompaction(Group& group, const Record& record, Location at);
  static absl::StatusOr<GroupLog> FinishGroup(Group group);

  absl::flat_hash_map<raft::GroupId, Group> groups_;
};

}  // namespace kv739::wal

#endif  // KV739_SERVER_WAL_REPLAY_H_
