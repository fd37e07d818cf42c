// Sends transaction messages to other groups' leaders. It learns who they are
// from what arrives, and sends the items of one turn together. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_GROUP_MAIL_H_
#define KV739_SERVER_REPLICA_TRANSACTION_GROUP_MAIL_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "server/replica/replica_task.h"
#include "server/replica/transaction/transaction_message.h"

namespace kv739::server {

class GroupMail {
 public:
  // `task` gets Advance() when there is something to Flush().
  GroupMail(TaskContext context, ReplicaTask* task)
      : context_(context), task_(task) {}

  // To the member that is believed to lead, or to the next one if that has been
  // silent. Returns the member, or none if the map has no such group.
  raft::NodeId Ask(raft::GroupId group, const TransactionItem& item);
  // Expects no reply.
  void Tell(raft::NodeId node, raft::GroupId group,
            const TransactionItem& item);
  void Flush();

  // None: the member that was asked knows no leader.
  void SetLeader(raft::GroupId group, raft::NodeId leader);
  bool IsReachable(raft::NodeId node) const;
  bool IsClosed(raft::GroupId group) const;

 private:
  struct Belief {
    raft::NodeId leader;
    uint64_t asked_nanos = 0;  // the first request without an answer; 0: none
    size_t turn = 0;
  };

  TaskContext context_;
  ReplicaTask* const task_;
  std::map<raft::GroupId, Belief> beliefs_;
  std::map<std::pair<raft::NodeId, raft::GroupId>, std::string> outbox_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_GROUP_MAIL_H_
