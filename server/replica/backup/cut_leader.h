// A leader's side of a cut: it pauses its writes, tells its position, and
// resumes. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_BACKUP_CUT_LEADER_H_
#define KV739_SERVER_REPLICA_BACKUP_CUT_LEADER_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/request/backup.h"
#include "server/replica/backup/pause_budget.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

// Even a group that has all slots finishes a large transaction in parts.
bool IsFinishingPieces(const kv::StateMachine& machine);

class CutLeader {
 public:
  // `task` passes its hooks on.
  CutLeader(TaskContext context, ReplicaTask* task)
      : context_(context), task_(task) {}

  // The replica is ready().
  void OnRound(Operation request, const kv::CutRound& round);
  void OnCountApplied(const kv::CountKeys& entry);
  void Advance();
  // The term has ended, or the replica stops.
  void Reset();

  uint32_t MillisToWait() const;  // until it may pause again
  bool IsPausedFor(uint64_t id) const { return pause_ && pause_->id == id; }
  bool busy() const { return pause_.has_value() || !alone_.empty(); }
  void AddStats(BackupStats* stats) const;

 private:
  struct Pause {
    uint64_t id = 0;
    uint64_t began_nanos = 0;
    uint64_t ends_nanos = 0;
    std::optional<Operation> waiting;  // until the group is drained
    std::optional<kv::GroupCut> cut;
    uint64_t name() const { return id ^ began_nanos; }
  };
  // A cut without a pause, which is answered when its entry is applied.
  struct Alone {
    raft::LogPosition at;
    Operation request;
  };

  void Probe(Operation request);
  void BeginPause(Operation request, const kv::CutRound& round);
  void Read(Operation request, const kv::CutRound& round);
  void Resume(Operation request, const kv::CutRound& round);
  void CutAlone(Operation request, const kv::CutRound& round);
  void ReplyAlone(Operation& request, kv::GroupCut cut);

  bool IsUnbroken(const kv::CutRound& round) const;
  void EndPause();
  kv::GroupCut Describe(kv::Millis now) const;
  void ProposeView(const kv::CutRound& round);
  absl::StatusOr<raft::LogPosition> ProposeCount(const kv::ChecksumScope& scope,
                                                 kv::Millis now);

  TaskContext context_;
  ReplicaTask* const task_;
  PauseBudget budget_;
  std::optional<Pause> pause_;
  std::vector<Alone> alone_;
  BackupStats stats_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_CUT_LEADER_H_
