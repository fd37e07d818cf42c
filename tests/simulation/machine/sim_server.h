// One machine with one server: a disk that stays and a process that comes and
// goes. The process is put together as server/node/node.cc does it, with the
// simulator's clock, network and disk in the place of the real ones.
//
// Everything that a process does happens in a step (After, Deliver). At the end
// of a step what it wants to send leaves, sorted by receiver, since the host
// keeps some of it in hash tables; and the checks look at it. A process that
// dies within a step sends nothing of it.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_SERVER_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_SERVER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/engine/engine.h"
#include "kv/cluster/cluster_map.h"
#include "server/host/host.h"
#include "server/join/address_keeper.h"
#include "server/join/joining.h"
#include "server/membership/map_holder.h"
#include "server/request/namespace_accounts.h"
#include "tests/simulation/checks/sim_checks.h"
#include "tests/simulation/checks/sim_shadow.h"
#include "tests/simulation/faults/sim_disk_copy.h"
#include "tests/simulation/faults/world_health.h"
#include "tests/simulation/machine/sim_cold_store.h"
#include "tests/simulation/machine/sim_disk_directory.h"
#include "tests/simulation/machine/sim_log.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_space.h"
#include "tests/simulation/machine/sim_start.h"
#include "tests/simulation/machine/sim_store.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/storage/fake_file_system.h"

namespace kv739::world {

class World;

inline constexpr uint64_t kReserveBytes = 256 << 20;  // of every disk

// Time as one machine has it: `rate` is in 1/1000.
class SimClock : public server::Clock {
 public:
  explicit SimClock(const EventQueue* queue) : queue_(queue) {}
  uint64_t MonotonicNanos() const override {
    return kSecond + queue_->now() / 1000 * rate_;
  }
  uint64_t WallMillis() const override {
    return 1'700'000'000'000 + queue_->now() / kMillisecond + wall_offset_;
  }
  void SetRate(uint64_t rate) { rate_ = rate; }  // before anybody looks
  uint64_t rate() const { return rate_; }
  void SetWallOffset(int64_t ms) {
    wall_offset_ = 0;
    StepWall(ms);
  }
  void StepWall(int64_t ms) {
    wall_offset_ += static_cast<uint64_t>(ms);
    was_wrong_ = true;
  }
  bool was_wrong() const { return was_wrong_; }

 private:
  const EventQueue* const queue_;
  uint64_t rate_ = 1000;
  uint64_t wall_offset_ = 0;
  bool was_wrong_ = false;
};

// Whom an answer is for.
struct AnswerTo {
  int client = 0;
  uint64_t life = 0;           // of the client
  client::NodeIndex node = 0;  // what it calls this server
  bool operator==(const AnswerTo&) const = default;
};

class SimServer {
 public:
  enum class State { kDown, kStarting, kRunning, kStopping };

  // `later`: not one of the cluster file.
  SimServer(World* world, int index, kv::Address address, bool later);
  ~SimServer();

  int index() const { return index_; }
  const kv::Address& address() const { return address_; }
  void set_host(std::string host) { address_.host = std::move(host); }
  State state() const { return state_; }
  bool running() const {
    return state_ == State::kRunning || state_ == State::kStopping;
  }
  uint64_t pauses() const { return pauses_; }
  bool paused() const { return paused_; }
  uint64_t life() const { return life_; }
  raft::NodeId id() const { return disk_->directory.identity().node; }
  bool has_identity() const { return disk_->directory.has_identity(); }
  SimDirectory& directory() { return disk_->directory; }
  const SimDirectory& directory() const { return disk_->directory; }
  SimClock& clock() { return clock_; }
  SimSpace& space() { return disk_->space; }
  server::Host* host() { return process_ ? process_->host.get() : nullptr; }
  server::NamespaceAccounts& accounts() { return process_->accounts; }
  server::MapHolder* maps() {
    return process_ ? process_->maps.get() : nullptr;
  }
  const ShadowLog* DurableLog(raft::GroupId group) const;
  const SeenReplica* Seen(raft::GroupId group) const;
  const std::map<raft::GroupId, SeenReplica>& seen() const;  // while it runs
  // What it says that it knows.
  uint32_t feature_level() const {
    return old_ ? kv::kOldestLevel : kv::kFeatureLevel;
  }
  // For checks: what the store really has.
  const SimStore& store() const { return disk_->store; }
  // For checks: what is read within is what the store really has.
  template <typename F>
  void Inspect(F&& look) {
    disk_->seen.Inspect(std::forward<F>(look));
  }

  // ---- its course ----
  // `join`: not one of the cluster file. Nothing when it runs.
  void Start(bool join = false);
  // Dies; starts again after `down` (0: not by itself).
  void Crash(bool power_loss, uint64_t down);
  // In order, and starts again.
  void Restart(uint64_t down);
  void Pause(uint64_t nanos);
  void Resume();
  // Loses the disk; while it is down.
  void Wipe();
  // Its store cannot be read any more: as server/join/storage.cc gives up store
  // and log and keeps the votes. While it is down. Nothing when its log cannot
  // be read either.
  void SetStoreAside();
  // Gets an empty disk in place of its own, and that one back; while it is
  // down.
  void TakeDiskOut();
  void PutDiskIn();
  bool has_other_disk() const { return taken_out_ != nullptr; }
  // Dies for good.
  void Bury() {
    Crash(false, 0);
    gone_ = true;
  }
  // Has left, or may not come back as it is: stays down until it is wiped.
  bool gone() const { return gone_; }
  bool joins() const { return join_; }
  bool later() const { return later_; }

  // ---- new addresses; in sim_moves.cc ----
  // Whether it would look for `peer` at another address than that one has.
  bool Misses(const SimServer& peer);
  // Whether it follows a process of `member`, or a copy of it, to `to`.
  bool FollowMove(SimServer* member, const kv::Address& to);

  // ---- faults ----
  // Dies in the middle of a write to its disk, soon.
  void DieInWrite(uint64_t steps);
  void FailWrite();
  void FailReads(uint64_t nanos);
  void StallDisk(uint64_t nanos);
  void SlowSyncs(uint64_t extra_nanos) { slow_sync_nanos_ = extra_nanos; }
  void StallStore(uint64_t nanos);
  void FillDisk(uint64_t nanos, bool really);
  bool FlipBit();
  bool MisdirectWrite();
  // Some values of the store; see DamagedStore.
  bool DamageStore(bool silent);
  void HideKeys(std::string prefix) { disk_->seen.Hide(std::move(prefix)); }
  // Its disk was damaged since it started last, or its store is.
  bool suspect() const { return suspect_ || disk_->seen.marked(); }
  bool damaged() const { return disk_->seen.damaged(); }
  // The store loses a key, behind everybody's back.
  void LoseKey(const std::string& key);
  bool HasKey(const std::string& key);
  void TakeCopy();
  bool PutCopyBack();  // while it is down; false: there is none
  // No fault: a store may write out what it holds at any time.
  void FlushStore();
  void DropCaches(absl::string_view mark) { disk_->seen.DropCaches(mark); }
  void EndFaults();

  // ---- steps ----
  // In this process, after a time; late when it is paused.
  void After(uint64_t delay, Task task);
  // In the process that runs now, if any.
  void Deliver(Task task, bool of_client = false);
  // Within a step: an answer for a client leaves at its end.
  void Answer(const AnswerTo& to, kv::Result answer);

 private:
  class Transport;
  class Timer;
  class Jobs;
  class Fetcher;

  struct Disk {
    Disk(SimServer* server, uint64_t incarnation);
    ~Disk() { space.Reopen(); }
    wal::FakeFileSystem files;
    SimSpace space;
    SimStore store;
    ColdStore seen{&store};  // by the process
    SimDirectory directory;
    ShadowLogs durable;
    std::deque<wal::GroupWrite> under_way;  // when the process died
  };
  struct Process {
    ~Process();
    server::NamespaceAccounts accounts;
    std::unique_ptr<server::MapHolder> maps;
    std::unique_ptr<sim::SimRandom> random;
    std::unique_ptr<wal::Wal> wal;
    std::unique_ptr<SimLog> log;
    std::unique_ptr<Transport> transport;
    std::unique_ptr<Jobs> jobs;
    std::unique_ptr<Jobs> readers;
    std::unique_ptr<Fetcher> fetcher;
    std::unique_ptr<server::Host> host;
    std::unique_ptr<server::AddressKeeper> keeper;
    // By member: the address in the map, and the one that replaces it.
    std::map<raft::NodeId, std::pair<kv::Address, kv::Address>> moves;
    bool saving_map = false;
    uint64_t ticks = 0;
    uint64_t epoch = 0;  // last seen
    std::map<raft::GroupId, SeenReplica> seen;
    Health::Commits commits;
  };
  struct Reply {
    AnswerTo to;
    kv::Result answer;
  };

  void Run(uint64_t life, Task task, bool of_client = false);
  void FinishStep();
  void Look();
  void Send();
  // Within a step: the process ends with it.
  void Doom(bool power_loss);
  void EndProcess();

  // Finds out who this server is; in sim_server_start.cc.
  void BeginStart();
  server::StartOptions OperatorsOptions() const;
  void OnStartEnded(const absl::StatusOr<server::StartDecision>& decision,
                    bool removed);
  void AnswerInquiry(const kv::Address& from,
                     const SimStart::Reply<server::InquiryReply>& reply);
  void AnswerJoin(const server::JoinQuestion& question,
                  const SimStart::Reply<server::JoinReply>& reply);
  size_t FullMeshServers() const;
  bool IsConnected(raft::NodeId peer);
  void StartKeeper();
  void KeepAddress();
  // The rest of a start, once it is known who this is.
  void Serve(std::shared_ptr<const kv::ClusterMap> map,
             const kv::ClusterMap& first);
  absl::StatusOr<std::unique_ptr<wal::Wal>> OpenWal();
  absl::StatusOr<std::vector<server::HostedReplica>> OpenStorage(
      const kv::ClusterMap& first);
  void StartFailed(const absl::Status& status);
  void CheckFound(const std::vector<server::HostedReplica>& replicas);
  void StartLog();
  void WatchDisk();
  absl::Status StartHost(std::vector<server::HostedReplica> replicas);
  void Tick();
  void OnNewMap();
  void StopInOrder(uint64_t down);
  void StartAfter(uint64_t down);
  uint64_t WriteNanos();
  uint64_t FreeDiskBytes() const;
  void Note(const char* what, uint64_t a = 0, uint64_t b = 0);

  World* const world_;
  const int index_;
  kv::Address address_;
  const bool later_;
  sim::SimRandom random_;
  SimClock clock_;
  bool upgraded_;  // writes the newest format
  bool old_;       // of the previous release, until it gets a new disk
  std::unique_ptr<Disk> disk_;
  std::unique_ptr<Disk> taken_out_;
  DiskCopy copy_;
  std::unique_ptr<Process> process_;
  ShadowLogs written_;  // to the log of this process

  State state_ = State::kDown;
  uint64_t life_ = 0;
  bool join_ = false;
  std::shared_ptr<SimStart> start_;  // until it knows who it is
  bool gone_ = false;
  uint64_t pauses_ = 0;
  bool paused_ = false;
  struct Deferred {
    Task task;
    bool of_client = false;
  };
  std::vector<Deferred> deferred_;
  bool doomed_ = false;
  bool doom_power_loss_ = false;
  bool suspect_ = false;
  bool injected_ = false;  // a failure of its disk, since it started
  bool full_ = false;
  uint64_t stalled_until_ = 0;
  uint64_t slow_sync_nanos_ = 0;
  uint64_t unreadable_until_ = 0;
  bool sync_fails_ = false;  // the next one

  std::vector<std::pair<raft::NodeId, PeerBatch>> outbox_;
  std::vector<Reply> replies_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_SERVER_H_
