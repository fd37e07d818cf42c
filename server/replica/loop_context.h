// What the replicas of one loop share. It outlives them.
#ifndef KV739_SERVER_REPLICA_LOOP_CONTEXT_H_
#define KV739_SERVER_REPLICA_LOOP_CONTEXT_H_

#include <atomic>
#include <functional>
#include <thread>

#include "kv/base/invariant.h"
#include "server/membership/directory_client.h"
#include "server/membership/node_conditions.h"
#include "server/membership/recovery_guard.h"
#include "server/replica/large_writes.h"
#include "server/replica/read_crowd.h"
#include "server/replica/retry_table.h"
#include "server/replica/snapshot/snapshot_context.h"
#include "server/replica/write_gathering.h"

namespace kv739::server {

struct LoopContext {
  const SnapshotContext* snapshots = nullptr;
  DirectoryClient* directory = nullptr;
  const RecoveryGuard* recovery = nullptr;
  const NodeConditions* conditions = nullptr;
  Background* fetchers = nullptr;
  kv::SpaceLedger* space = kv::SpaceLedger::Unlimited();
  BacklogPace backlog_pace;
  ReadCrowd read_crowd;
  WriteGathering gathering;
  RetryTable retries;
  ServerWrites* server_writes = nullptr;
  // What this loop's leaders have proposed for clients.
  uint64_t written_keys = 0;
  uint64_t written_bytes = 0;
  uint64_t committed_cost = 0;  // by them in this second; see kv::Pacer
  std::function<void(raft::NodeId, NodeMessage)> send;  // also to this server
  std::atomic<int> optional_jobs{0};  // see TaskPort::Priority

  // None between turns. Changed under the lock of the loop's inbox.
  std::atomic<std::thread::id> owner;
  Turn* current_turn = nullptr;

  void CheckOwner() const {
    KV739_KV_CHECK(
        owner.load(std::memory_order_relaxed) == std::this_thread::get_id(),
        "a loop is used by a thread that does not own it");
  }
  Turn& turn() const {
    CheckOwner();
    return *current_turn;
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_LOOP_CONTEXT_H_
