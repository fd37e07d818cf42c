// What the snapshots of one replica need of the host around it.
#ifndef KV739_SERVER_SNAPSHOT_CONTEXT_H_
#define KV739_SERVER_SNAPSHOT_CONTEXT_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "kv/store/engine.h"
#include "raft/types.h"
#include "server/base/background.h"
#include "server/base/gate.h"
#include "server/base/identity_file.h"
#include "server/replica/snapshot/snapshot_exchange.h"
#include "server/wal/wal_thread.h"

namespace kv739::server {

class Flusher;
class Replica;
class SnapshotSpace;
class SnapshotStore;
class ViewMemory;
struct SnapshotOptions;
struct Turn;

// Runs with the loop owned.
using ReplicaCall = absl::AnyInvocable<void(Replica&, Turn&)>;

// Tells what comes back for one stream, offer or flush from what comes for one
// that was before it. Unique in the process.
inline uint64_t NewId() {
  static std::atomic<uint64_t> last{0};
  return last.fetch_add(1, std::memory_order_relaxed) + 1;
}

// Of one loop; outlives its replicas. All that it points to lives as long.
struct SnapshotContext {
  const SnapshotOptions* options = nullptr;
  kv::Engine* engine = nullptr;
  wal::LogWriter* log = nullptr;
  Background* background = nullptr;
  Flusher* flusher = nullptr;
  SnapshotStore* store = nullptr;
  SnapshotFetcher* fetcher = nullptr;  // null: nothing is ever received
  // Null: every snapshot fits.
  std::shared_ptr<SnapshotSpace> space;
  std::shared_ptr<ViewMemory> view_memory;  // of all loops
  std::string install_dir;
  // Closed when the host stops. What runs in the background is inside.
  std::shared_ptr<Gate> gate;
  // Any thread, also of somebody who outlives the host: calls with the
  // group's replica, or not at all when it is gone or the host has stopped.
  std::function<void(raft::GroupId, ReplicaCall)> post;
  // As HostParts::remember_lost_log; null: no replica is discarded.
  std::function<absl::Status(raft::GroupId, const LostLog&)> remember_lost_log;
  // Inside the gate: deletes the log and the data of a replica that is
  // discarding(). Its successor starts vacant, with this end of a lost log.
  std::function<void(raft::GroupId, raft::LogPosition)> discard;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_SNAPSHOT_CONTEXT_H_
