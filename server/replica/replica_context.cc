#include "server/replica/replica_context.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv/request/roots.h"
#include "raft/planted.h"
#include "server/log/slow_log.h"
#include "server/replica/replica_task.h"
#include "server/replica/retry_table.h"
#include "server/request/namespace_accounts.h"

namespace kv739::server {

void Turn::Answer(Operation& operation, kv::Result reply) {
  KV739_KV_CHECK(operation.sink != nullptr, "a request is answered twice");
  if (operation.retries != nullptr) {
    std::exchange(operation.retries, nullptr)
        ->OnAnswer(operation, reply, *this);
  }
  reply.tag = operation.tag;
  if (operation.IsOwn()) [[unlikely]] {
    return std::exchange(operation.sink, nullptr)->Deliver(std::move(reply));
  }
  reply.label = kv::Label::Of(operation);
  reply.condition = std::move(operation.condition);
  if (kv::MayHaveRoots(reply) && operation.extension == nullptr) [[unlikely]] {
    kv::HideRoots(reply.label.IsRead(), &reply);
  }
  if (reply.code == kv::Code::kWrongGroup && reply.map_epoch == 0) {
    reply.map_epoch = map_epoch;
  }
  const size_t kind = reply.label.index();
  ++stats->replies[kind][static_cast<int>(reply.code)];
  if (now_nanos > operation.start_nanos) {
    stats->latency_us[kind].Observe((now_nanos - operation.start_nanos) / 1000);
  }
  if (slow_log != nullptr) {
    slow_log->Observe(operation, reply, std::max(now_nanos, read_nanos));
  }
  SettleCharge(operation.charge, reply);
  replies.emplace_back(std::move(operation.sink), std::move(reply));
}

void ReplicaContext::Block(Operation request, const Turn& turn) const {
  request.Enter(Phase::kLock, turn.now_nanos);
  transactions->OnBlocked(std::move(request));
}

kv::Millis ReplicaContext::Now(uint64_t now_nanos) const {
  if (KV739_PLANTED(T2_wall_clock)) return clock->WallMillis();
  return group_clock.Now(now_nanos);
}

bool ReplicaContext::RefuseIfOutdated(Operation& operation, Turn& turn) const {
  if (operation.map_epoch >= map_floor) [[likely]] {
    return false;
  }
  Refuse(operation, kv::Code::kUnavailable,
         "the server had not yet learned of a restore when the request came",
         turn);
  return true;
}

void ReplicaContext::RefuseOutdated(std::vector<Operation>* operations,
                                    Turn& turn) const {
  if (map_floor == 0) return;
  std::erase_if(*operations, [&](Operation& operation) {
    return RefuseIfOutdated(operation, turn);
  });
}

void ReplicaContext::RefuseAll(std::vector<Operation> operations,
                               const std::string& why, Turn& turn) const {
  for (Operation& operation : operations) {
    Refuse(operation, kv::Code::kUnavailable, why, turn);
  }
}

kv::Result ReplicaContext::Refusal(const Operation& operation, kv::Code code,
                                   std::string message) const {
  kv::Result reply = operation.Rejection(code, std::move(message));
  reply.group = group;
  reply.map_epoch = maps->epoch();
  return reply;
}

kv::Result ReplicaContext::NotLeader(const Operation& operation) const {
  const std::shared_ptr<const kv::ClusterMap> map = maps->Get();
  const kv::NodeInfo* leader =
      core->IsLeader() ? nullptr : map->FindNode(core->leader());
  if (leader == nullptr) {
    return Refusal(
        operation, kv::Code::kNotLeader,
        absl::StrCat("group ", group.value(), " has no known leader"));
  }
  std::string address = leader->address.ToString();
  kv::Result reply = Refusal(
      operation, kv::Code::kNotLeader,
      absl::StrCat("the leader of group ", group.value(), " is ", address));
  reply.leader = std::move(address);
  return reply;
}

}  // namespace kv739::server
