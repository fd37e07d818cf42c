// Hosts the replicas of a node. Groups are spread over loops; at any moment
// one thread owns a loop and with it all its groups, so groups need no locks.
//
// A thread that has something for a loop puts it into the loop's inbox and,
// when nobody owns the loop, becomes its owner until the inbox is empty: the
// gRPC thread for requests and messages, the WAL thread for what became
// durable. Nobody waits for anybody, and there is no hand-over to a worker
// thread. What a turn makes (messages, log writes, answers) is carried out
// as raft/ready.h demands; answers leave after the loop is given up.
//
//   inbox -> turn { Step, Propose, ... ; TakeReady of every touched group }
//         -> transport (one call per peer), log (one task), apply, answers
#ifndef KV739_SERVER_HOST_H_
#define KV739_SERVER_HOST_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "kv/apply/state_machine.h"
#include "kv/cluster/cluster_map.h"
#include "kv/store/engine.h"
#include "server/base/background.h"
#include "server/base/clock.h"
#include "server/base/identity_file.h"
#include "server/base/operation.h"
#include "server/base/replica_values.h"
#include "server/base/wake_timer.h"
#include "server/host/request_handler.h"
#include "server/membership/directory_client.h"
#include "server/membership/map_holder.h"
#include "server/membership/node_pulse.h"
#include "server/peer/transport.h"
#include "server/replica/replica_options.h"
#include "server/replica/replica_task.h"
#include "server/replica/snapshot/snapshot_exchange.h"
#include "server/replica/stats.h"
#include "server/wal/wal_thread.h"

namespace kv739::server {

class ClientSockets;
class SlowLog;

// A notice travels as a pulse with this prefix.
inline constexpr char kNoticePrefix[] = "sentinel:";

// What Host needs of the node around it; all must outlive it.
struct HostParts {
  kv::Engine* engine = nullptr;
  wal::LogWriter* log = nullptr;
  Transport* transport = nullptr;
  Clock* clock = nullptr;
  MakeWakeTimer make_timer;  // none: no write waits, no turn is cut short
  MapHolder* maps = nullptr;
  Background* background = nullptr;
  // Serves scans, and gets that wait for the disk or return huge values. Its
  // jobs may run side by side; see server/host/reader_jobs.h.
  Background* readers = nullptr;
  Background* fetchers = nullptr;  // of cold keys; null: `readers`
  // Counts keys, which must not delay flushes. Null: sizes are not measured.
  // Its jobs use only the engine and the clock.
  Background* size_background = nullptr;
  // Checks and reports the disk, which must not wait for flushes. Null:
  // `background` does.
  Background* disk_background = nullptr;
  // Flushes the store, which may wait for space. Null: `background` does.
  Background* flush_background = nullptr;
  kv::SpaceLedger* disk = nullptr;  // may be null: there is always room
  SlowLog* slow_log = nullptr;      // may be null
  // Called by the background every second or so; may be null.
  std::function<void()> look_after;
  // Takes a notice of a peer's Redis sentinel. Any thread; may be null.
  std::function<void(raft::NodeId from, std::string notice)> on_notice;
  // Time that this process has used of processors; none: slots do not move for
  // the work of their groups.
  std::function<uint64_t()> processor_nanos;
  // By which answers leave; may be null.
  ClientSockets* client_sockets = nullptr;
  // On the file system of the store, for files under way.
  std::string install_dir;
  raft::Random* random = nullptr;
  // Brings snapshots of other nodes; null: none are received. All streams have
  // ended before the host does, at latest after Stop().
  SnapshotFetcher* fetcher = nullptr;
  // Durably adds to the data directory's lost logs, before a replica is deleted
  // to make space for its snapshot. Called by the background; may be null.
  std::function<absl::Status(raft::GroupId, const LostLog&)> remember_lost_log;
  // The data directory's file `recovery` at the start; empty: there is none.
  std::string recovery_barrier;
  // Replaces that file durably. Called by the background; null: this server
  // takes no part in recoveries.
  std::function<absl::Status(const std::string&)> save_recovery_barrier;
  // Called when a replica cannot go on (its store failed): the node must
  // stop. Any thread.
  std::function<void(const absl::Status&)> on_failure;
};

class Replica;

// Any thread, all methods. Submit() checks limits and slot ownership.
class Host : public RequestHandler {
 public:
  static absl::StatusOr<std::unique_ptr<Host>> Create(
      const HostOptions& options, const HostParts& parts,
      std::vector<HostedReplica> replicas);

  // Calls a task of one replica, for example with RequestAudit().
  virtual void Call(TaskCall call) = 0;

  // From now on new requests are refused as kUnavailable; leaderships are
  // handed over; `done` is called with the number of groups still led once
  // none is left or all transfers have ended.
  virtual void BeginStop(absl::AnyInvocable<void(int still_led)> done) = 0;
  // Answers everything that waits (kUnknown for writes under way,
  // kUnavailable for reads) and refuses all input from then on.
  virtual void Stop() = 0;

  // Changes the directory, if this node leads it; see DirectoryAnswer.
  virtual void ProposeDirectoryChange(const kv::DirectoryChange& change,
                                      DirectoryDone done) = 0;
  // Sends it to the leader of group 0. It may be lost.
  virtual void SendDirectoryChange(const kv::DirectoryChange& change) = 0;

  // The disk space that servers have reported to this one.
  virtual const RoomReports& rooms() = 0;
  virtual const Neighbors& neighbors() = 0;
  virtual const NodePulse& pulse() = 0;

  // One step of `kv739 recover`, for callers with the role admin. It needs no
  // leader. The request is not trusted; kv::DescribeRecoveryRequest() gives its
  // text for the audit log. `done` must not block. It is called at most once,
  // on any thread, and is destroyed uncalled if the server stops meanwhile.
  using RecoverDone = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;
  virtual void Recover(absl::string_view request, RecoverDone done) = 0;

  // A ReplicaReader.
  virtual ReplicaValues ReadReplica(absl::Span<const ReplicaKey> keys,
                                    bool may_wait) = 0;

  // What peers fetch snapshots from; ends with the host.
  virtual SnapshotProvider* snapshots() = 0;
  // Takes a replica whose state is in doubt out of service and has it rebuilt
  // from its leader's newest snapshot. Any thread.
  virtual void RebuildReplica(raft::GroupId group, std::string why) = 0;

  // Shows every replica as it is. Only for an owner that makes all its calls
  // from one thread, between two of them: a simulator looks on with it.
  virtual void ForEachReplica(
      absl::FunctionRef<void(const Replica&)> visit) const = 0;

 private:
  class Impl;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_H_
