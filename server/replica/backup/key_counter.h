// Counts a replica's keys at the entries that ask for it, and on a leader
// collects what the replicas have counted.
//
// Replicas keep their last results and report them to any leader, so a count
// outlasts a change of leaders. One that nobody asks about is given up.
// Not thread-safe.
#ifndef KV739_SERVER_REPLICA_BACKUP_KEY_COUNTER_H_
#define KV739_SERVER_REPLICA_BACKUP_KEY_COUNTER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "kv/key_count.h"
#include "server/replica/backup/checksum_message.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

class KeyCounter {
 public:
  explicit KeyCounter(TaskContext context) : context_(context) {}

  // No later entry is applied yet.
  void OnApplied(kv::CountKeys entry);
  void OnMessage(raft::NodeId from, const ChecksumMessage& message);
  void Tick();
  // Returns the recent reports of the replicas, and requests new ones.
  std::vector<kv::ReplicaChecksum> Collect(raft::LogPosition at);

  bool busy() const;

 private:
  struct Count {
    raft::LogPosition at;
    kv::ReplicaChecksum result;
    std::unique_ptr<kv::KeyCount>
        idle;  // null while a step runs, or at the end
    uint64_t asked_nanos = 0;
    // It begins with the first question, so a replayed entry costs nothing.
    bool wanted = false;
    bool clients_busy = false;
  };
  struct Reply {
    kv::ReplicaChecksum result;
    uint64_t nanos = 0;
  };
  struct Collected {
    std::map<raft::NodeId, Reply> replies;
    uint64_t asked_nanos = 0;
  };

  bool YieldsToClients(const Count& count) const;
  void StartStep(Count* count);
  void OnStep(raft::Index index, std::unique_ptr<kv::KeyCount> job,
              const absl::StatusOr<bool>& done);
  void Send(raft::NodeId to, const ChecksumMessage& message);

  TaskContext context_;
  std::map<raft::Index, Count> counts_;
  std::map<raft::Index, Collected> collected_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_KEY_COUNTER_H_
