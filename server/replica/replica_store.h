// Finds a node's replicas on its disk: state machines in the store, logs in
// the write-ahead log, and what both together say of where to go on.
#ifndef KV739_SERVER_REPLICA_STORE_H_
#define KV739_SERVER_REPLICA_STORE_H_

#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/cluster/cluster_map.h"
#include "kv/slots/slots.h"
#include "kv/store/engine.h"
#include "raft/types.h"
#include "server/base/identity_file.h"
#include "server/replica/replica_options.h"
#include "server/wal/wal.h"

namespace kv739::server {

// Makes the replicas that `map` gives to `self`, empty and durable. Only for
// a data directory whose replicas were never made; making them again after a
// crash in between is harmless.
absl::Status CreateReplicas(kv::Engine* engine, wal::Wal* wal,
                            const kv::ClusterMap& map, raft::NodeId self);

// The table that a new group begins with, as the map has it; none where keys
// are found by their hash: such a group makes it itself when slots can move.
std::optional<kv::SlotTable> FirstSlots(const kv::ClusterMap& map,
                                        raft::GroupId group);

// A replica that has just been made: its log begins behind kFirstPosition, once
// FirstWrite() is in it. Writing that again is harmless.
HostedReplica BeginReplica(raft::GroupId group,
                           std::unique_ptr<kv::StateMachine> machine);
wal::GroupWrite FirstWrite(raft::GroupId group);

// All replicas in the store, each with the part of its log that the state
// machine has not applied durably; and a vacant one for each group of which
// there is a hard state in the log and nothing else. Where a crash left a state
// machine ahead of its log, the log is brought behind it. DATA_LOSS when log
// and state do not meet.
//
// State of a group without a log is on its way out (the log goes first), or a
// first snapshot whose log never began. In neither case may it serve: what the
// group's log once promised to others may be in no state that a crash left. It
// is removed, and the replica is vacant. `install_dir` as of
// Engine::NewIngestion.
absl::StatusOr<std::vector<HostedReplica>> LoadReplicas(
    kv::Engine* engine, wal::Wal* wal, const std::string& install_dir);

// ---- a damaged store ----
//
// A server whose store cannot be read gives it up, and its log too, which goes
// on from a state that is gone. It keeps its votes: its replicas are vacant
// then, and the others fill them with snapshots.

// Marks an error of the store as damage, if it is that for certain: whatever is
// whole and makes no sense may have been written by a newer version.
// LoadReplicas does it with its own.
absl::Status MarkStoreDamage(absl::Status status);
bool IsStoreDamage(const absl::Status& status);

// What is to be known of `logs` when they are gone. `earlier`: of the log
// before them, whose end some replicas may not have reached again.
LostLogs RememberLogs(const wal::RecoveredGroups& logs,
                      const LostLogs& earlier);
// Puts the votes into a new log, which is to be opened again before
// LoadReplicas. Doing it again is harmless.
absl::Status CarryVotes(const LostLogs& lost, wal::Wal* wal);
// Tells the replicas that have less than their old logs had. False when there
// are none.
bool SetLostEnds(const LostLogs& lost, std::vector<HostedReplica>* replicas);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_STORE_H_
