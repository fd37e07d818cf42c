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
#include <vector>

#include "kv/survey/key_count.h"
#include "server/replica/background_scan.h"
#include "server/replica/backup/checksum_message.h"

namespace kv739::server {

class KeyCounter {
 public:
  explicit KeyCounter(TaskContext context) : context_(context) {}

  // No later entry is applied yet.
  void OnApplied(const kv::CountKeys& entry);
  void OnMessage(raft::NodeId from, const ChecksumMessage& message);
  void Tick();
  // Returns the recent reports of the replicas, and requests new ones.
  std::vector<kv::ReplicaChecksum> Collect(raft::LogPosition at);

  bool busy() const;

 private:
  struct Count {
    explicit Count(TaskContext context)
        : scan(context, BackgroundScan::Role::kReplica) {}

    BackgroundScan scan;
    raft::LogPosition at;
    kv::ReplicaChecksum result;
    // It begins with the first question, so a replayed entry costs nothing.
    kv::SteppedSum<kv::StateChecksum> unstarted;
    uint64_t asked_nanos = 0;
  };
  struct Reply {
    kv::ReplicaChecksum result;
    uint64_t nanos = 0;
  };
  struct Collected {
    std::map<raft::NodeId, Reply> replies;
    uint64_t asked_nanos = 0;
  };

  void Send(raft::NodeId to, const ChecksumMessage& message);

  TaskContext context_;
  std::map<raft::Index, Count> counts_;
  std::map<raft::Index, Collected> collected_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKUP_KEY_COUNTER_H_
