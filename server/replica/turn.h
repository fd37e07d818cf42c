// What one turn of a loop has produced so far, and what is to be done with it
// when the turn ends.
#ifndef KV739_SERVER_REPLICA_TURN_H_
#define KV739_SERVER_REPLICA_TURN_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "kv/read/state_reader.h"
#include "raft/ready.h"
#include "raft/types.h"
#include "server/base/operation.h"
#include "server/peer/transport.h"
#include "server/replica/stats.h"
#include "server/wal/wal.h"

namespace kv739::server {

class Replica;
class SlowLog;

// What becomes true once a log write is durable.
struct DurableGroup {
  Replica* replica = nullptr;
  raft::PersistedPosition position;
  std::vector<raft::Envelope> send;
  bool log_removed = false;  // the last of a replica that is gone
  kv::SpaceLedger::Hold hold = kv::SpaceLedger::Hold();  // a follower's entries
};

inline constexpr char kStateReplaced[] =
    "the replica was replaced or removed while the read was queued";

// Reads whose state may be read now, by any thread.
struct ReadyReads {
  // Shared: a replica may go meanwhile.
  std::shared_ptr<const kv::StateReader> machine;
  std::vector<Operation> reads;
  // The group's clock and its slots, if it has keys that expire. A leader
  // always has the clock.
  std::optional<kv::Millis> now;
  std::shared_ptr<const kv::SlotTable> slots;
  // Keys may have expired that no entry has removed yet.
  bool removals_pending = false;
  uint64_t reloads = 0;  // the machine's, when the reads became ready
  // Of reads InView(), which use nothing but this and `slots`.
  std::shared_ptr<const kv::View> view = {};

  // The state may have been replaced or removed since then.
  bool IsOutdated() const { return machine->reloads() != reloads; }
};

struct FetchRequest {
  raft::GroupId group;
  raft::LogFetch fetch;
};

// What one turn of a loop has produced so far.
struct Turn {
  uint64_t now_nanos = 0;
  LoopStats* stats = nullptr;
  SlowLog* slow_log = nullptr;  // may be null
  LoadSample* load = nullptr;   // null unless the loop is owned
  uint64_t read_nanos = 0;    // when the store was last read, after `now_nanos`
  uint64_t map_epoch = 0;     // for reads that another group has to answer
  bool clients_busy = false;  // see ClientLoad
  bool reads_go_to_files = false;  // as of kv::Engine
  bool disk_low = false;  // this node takes nothing that makes the store larger
  // A log write is under way that ends after this turn: what is proposed now
  // could not begin to be durable before.
  bool log_busy = false;
  // The wait of gathered writes is over, in all groups of the loop.
  bool proposes = false;
  // Something may wait, writes for others or entries for followers; somebody
  // sees to it that there is a turn at `wake_at` then (0: no need).
  bool may_wait = false;
  uint64_t wake_at = 0;
  void WakeAt(uint64_t nanos) {
    if (wake_at == 0 || nanos < wake_at) wake_at = nanos;
  }
  // Each replica's share of HostOptions::turn_keys, and whether one had more to
  // do: there is another turn at once then.
  size_t keys_each = SIZE_MAX;
  bool cut_short = false;
  std::vector<Replica*> touched;  // each once
  absl::flat_hash_map<raft::NodeId, std::vector<GroupMessage>> outbox;
  std::vector<wal::GroupWrite> writes;
  std::vector<DurableGroup> durable;
  std::vector<FetchRequest> fetches;
  // Of replica tasks; called in order once the loop is released.
  std::vector<absl::AnyInvocable<void()>> afterwards;
  std::vector<ReadyReads> reads;
  std::vector<std::pair<std::shared_ptr<ReplySink>, kv::Result>> replies;
  // Reads that met an intent or a key whose time is up, for Replica::Blocked().
  std::vector<Operation> blocked;
  // Found by reads that were served without the loop.
  std::vector<std::pair<raft::GroupId, std::string>> damage;

  void Answer(Operation& operation, kv::Result reply);
  void Reject(Operation& operation, kv::Code code, std::string message) {
    kv::Result reply = kv::Failure(code, std::move(message));
    reply.group = operation.group;
    Answer(operation, std::move(reply));
  }
  // True: its caller has given up, and it is answered. A server that is behind
  // so catches up with those who still wait.
  bool RefuseIfLate(Operation& operation) {
    if (now_nanos < operation.deadline_nanos) return false;
    Reject(operation, kv::Code::kOverloaded,
           "the deadline passed while the request was queued in this server");
    return true;
  }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TURN_H_
