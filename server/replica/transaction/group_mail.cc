#include "server/replica/transaction/group_mail.h"

#include "server/membership/directory_client.h"

namespace kv739::server {
namespace {

constexpr uint64_t kLeaderSilenceNanos = 300'000'000;
// Beyond it a message is sent at once, so one more item always fits.
constexpr size_t kMessageBytes = 512 << 10;

}  // namespace

raft::NodeId GroupMail::Ask(raft::GroupId group, const TransactionItem& item) {
  Belief& belief = beliefs_[group];
  if (group == context_.group()) belief = {context_.options().self};
  const uint64_t now = context_.turn().now_nanos;
  if (!belief.leader || (belief.asked_nanos != 0 &&
                         (now - belief.asked_nanos > kLeaderSilenceNanos ||
                          !IsReachable(belief.leader)))) {
    const MapHolder::Map map = context_.map();
    const kv::GroupInfo* info = map->FindGroup(group);
    if (info == nullptr || info->members.empty()) {
      beliefs_.erase(group);
      return {};
    }
    // One more step, so that all get a turn if none is known to be reachable.
    for (size_t left = info->members.size() + 1; left > 0; --left) {
      belief.leader = info->members[belief.turn++ % info->members.size()];
      if (IsReachable(belief.leader)) break;
    }
    belief.asked_nanos = 0;
  }
  if (belief.asked_nanos == 0) belief.asked_nanos = now;
  Tell(belief.leader, group, item);
  return belief.leader;
}

void GroupMail::Tell(raft::NodeId node, raft::GroupId group,
                     const TransactionItem& item) {
  std::string& payload = outbox_[{node, group}];
  if (payload.empty())
    payload = TransactionMessageHead(context_.group(), group);
  AppendTransactionItem(item, &payload);
  if (payload.size() > kMessageBytes) Flush();
  task_->Wake();
}

void GroupMail::Flush() {
  for (auto& [to, payload] : std::exchange(outbox_, {})) {
    context_.Send(to.first,
                  {NodeMessage::Kind::kTransaction, std::move(payload)});
  }
}

void GroupMail::SetLeader(raft::GroupId group, raft::NodeId leader) {
  if (!beliefs_.contains(group) && context_.map()->FindGroup(group) == nullptr)
    return;
  Belief& belief = beliefs_[group];
  belief.leader = leader;
  belief.asked_nanos = 0;
}

bool GroupMail::IsReachable(raft::NodeId node) const {
  return context_.directory().IsThere(node);
}

bool GroupMail::IsClosed(raft::GroupId group) const {
  const MapHolder::Map map = context_.map();
  // A recovery first lists the transactions with the groups that it removes.
  return map->FindGroup(group) == nullptr && group < map->NextGroup() &&
         !map->recovery.running();
}

}  // namespace kv739::server
