// A whole cluster and its clients in one thread, from one seed.
//
// The code above the clock, the network and the disk is that of kv739d and
// lib739kv: raft core, replica host, write-ahead log, state machine, snapshots,
// sessions, membership, directory, client::Engine. What is simulated:
//   time       EventQueue; every node and client has a clock of its own rate
//   network    SimNet, SnapshotStreams
//   disk       wal::FakeFileSystem below the log; SimStore below the state
//              machine; SimDirectory for the small files
//   processes  SimServer: start, crash, pause, stop; as server/node/node.cc
//   wires it people     Operators: they crash, cut, wipe, and change the
//   members
//
// A world has a time of faults, then a calm in which everything must recover,
// and every operation must end (world_endings.h).
#ifndef KV739_TESTS_SIMULATION_WORLD_H_
#define KV739_TESTS_SIMULATION_WORLD_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "tests/simulation/checks/sim_checks.h"
#include "tests/simulation/checks/sim_slots.h"
#include "tests/simulation/checks/world_budgets.h"
#include "tests/simulation/world_meetings.h"
#include "tests/simulation/world_profile.h"
#include "tests/simulation/world_queue.h"
#include "tests/simulation/world_random.h"

namespace kv739::world {

class Applications;
class Backups;
class Ranges;
class SimClient;
class SimNet;
class SimServer;
class SnapshotStreams;
class FaultMaker;
class Health;
class Workload;

struct Result {
  std::string failure;  // empty: all is well
  std::string last;     // notes before a failure
  std::string profile;
  uint64_t digest = 0;
  uint64_t nanos = 0;  // simulated
  uint64_t events = 0;
  Meetings::Pairs pairs;
  // What has happened, to see that a run is not empty.
  uint64_t done = 0;     // operations
  uint64_t unknown = 0;  // writes
  uint64_t refused = 0;
  uint64_t swapped = 0;    // compare-and-swaps that wrote
  uint64_t pages = 0;      // of scans
  uint64_t deleted = 0;    // values
  uint64_t undecided = 0;  // keys whose order was not found in time
  uint64_t leaders = 0;
  uint64_t crashes = 0;
  uint64_t faults = 0;
  uint64_t installs = 0;  // of snapshots
  uint64_t joins = 0;
  uint64_t buried = 0;  // servers that died for good
  uint64_t epochs = 0;  // of the map
  uint64_t hashes = 0;  // states compared
  uint64_t rests = 0;   // replicas that rested, at all ticks
  uint64_t moves = 0;   // of slots, that were begun
  uint64_t moves_taken = 0;
  uint64_t moves_given_up = 0;
  uint64_t moves_cancelled = 0;  // asked for
  uint64_t moves_compared = 0;   // whose content was compared
  uint64_t heavy_moves = 0;      // that succeeded under heavy writes
  uint64_t lost_groups = 0;      // whose majority died for good
  uint64_t fences_forced = 0;    // moves cancelled by force past the fence
  uint64_t limited_groups = 0;   // that end with fewer slots for their disks
  uint64_t deposed = 0;          // leaders of group 0
  uint64_t removals = 0;         // of sets of servers, accepted
  uint64_t removals_undone = 0;
  uint64_t removals_in_outages = 0;  // planned while a majority may be down
  uint64_t shrunk = 0;               // groups, for the group size
  uint64_t grown = 0;
  uint64_t zone_losses = 0;
  uint64_t zone_losses_checked = 0;  // groups that had to serve during one
  uint64_t copies_moved = 0;         // old ones, to new addresses
  uint64_t copies_rejected = 0;      // calls of cloned machines
  uint64_t address_changes = 0;
  uint64_t backlogs = 0;        // heartbeat intervals of limited links
  uint64_t sick_checks = 0;     // after the time to recover from a sick server
  uint64_t slowed_writers = 0;  // so that a follower could catch up
  uint64_t obstacles_checked = 0;  // leaders that had to hand over
  // Of the applications.
  uint64_t answered = 0;
  uint64_t unanswered = 0;
  uint64_t local_transactions = 0;
  uint64_t decisions = 0;
  uint64_t expired = 0;
  uint64_t watched = 0;  // events
  uint64_t resumed = 0;  // watches
  uint64_t gone = 0;
  // Of backups.
  uint64_t full_backups = 0;  // by `create`
  uint64_t incremental_backups = 0;
  uint64_t points = 0;
  uint64_t pruned_points = 0;
  uint64_t views = 0;
  uint64_t views_read = 0;  // twice, and to the end
  uint64_t restores = 0;    // in this cluster
  uint64_t abandoned = 0;
  uint64_t new_clusters = 0;
  uint64_t copies_put_back = 0;
  uint64_t steps = 0;  // of standbys, that wrote only changes
  uint64_t chains_entered = 0;
  uint64_t rebuilds = 0;
  uint64_t mismatches = 0;
  uint64_t promotions = 0;
  uint64_t demotions = 0;
  uint64_t program_crashes = 0;
  // Of ranges, namespaces and session reads.
  uint64_t tag_pages = 0;
  uint64_t index_pages = 0;
  uint64_t counted_pages = 0;
  uint64_t filling_pages = 0;  // while the index was being filled
  uint64_t slow_pages = 0;     // the others
  uint64_t moving_fills = 0;   // steps of a group whose slots were moving
  uint64_t swept = 0;          // keys
  uint64_t follower_reads = 0;
  uint64_t leader_reads = 0;
  uint64_t handovers = 0;  // of tokens
  uint64_t over_quota = 0;
  uint64_t over_limit = 0;
  // Of the workloads and the write buffer.
  uint64_t large_values = 0;  // that were read
  uint64_t writes_on_full_disks = 0;
  uint64_t redis_commands = 0;
  uint64_t popped_elements = 0;
  uint64_t messages = 0;
  uint64_t collected_pages = 0;
  uint64_t holds = 0;          // of locks and leases
  uint64_t range_deleted = 0;  // keys
  uint64_t batched_writes = 0;
  uint64_t turns = 0;  // updates that were committed with a reservation
  uint64_t write_outs = 0;
  uint64_t cold_transactions = 0;
  uint64_t overloads = 0;  // that were checked to their end
};

class World {
 public:
  explicit World(const Options& options);
  World(const Options& options, Profile profile);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // `interlude` is called when the faults have begun, and may run them a while.
  Result Run(const std::function<void()>& interlude = nullptr);
  void RunUntil(uint64_t time);

  // ---- for its parts ----
  uint64_t now() const { return queue_.now(); }
  EventQueue& queue() { return queue_; }
  Journal& journal() { return journal_; }
  Checks& checks() { return checks_; }
  Budgets& budgets() { return budgets_; }
  SlotChecks& slots() { return slots_; }
  // Null in a world without them.
  Applications* applications() { return applications_.get(); }
  Backups* backups() { return backups_.get(); }
  Ranges* ranges() { return ranges_.get(); }
  const std::vector<std::unique_ptr<Workload>>& workloads() {
    return workloads_;
  }
  World* earlier() const { return options_.earlier; }
  const Profile& profile() const { return profile_; }
  void EnlargeDisk(int server) { profile_.small_disks.erase(server); }
  sim::SimRandom& random() { return random_; }
  uint64_t SeedOf(absl::string_view component) const {
    return DeriveSeed(options_.seed, component);
  }
  Meetings& meetings() { return meetings_; }
  SimNet& net() { return *net_; }
  Health& health();
  SnapshotStreams& streams() { return *streams_; }
  Result& result() { return result_; }
  bool calm() const { return calm_; }

  const kv::ClusterFile& file() const { return file_; }
  const kv::ClusterMap& first_map() const { return first_map_; }
  kv::SlotFunction slot_function() const {
    return file_.hash_tags == true ? kv::SlotFunction::kTag
                                   : kv::SlotFunction::kHash;
  }
  kv::Slot SlotOf(absl::string_view key) const {
    return kv::SlotOf(slot_function(), key);
  }
  const std::vector<std::unique_ptr<SimServer>>& servers() { return servers_; }
  const std::vector<std::unique_ptr<SimClient>>& clients() { return clients_; }
  // Null when nobody has it, or ever had.
  SimServer* FindServer(raft::NodeId id);
  SimServer* FindServer(const kv::Address& address);
  // Null also when that server has another address by now.
  SimServer* ServerAt(const kv::Address& address);
  // Gives a server that is down another host name, also in the cluster file.
  void Rename(SimServer* server, std::string host);
  // Of the running servers that this is known of; null when there is none.
  std::shared_ptr<const kv::ClusterMap> NewestMap();
  SimServer* LeaderOf(raft::GroupId group);
  // A server of the map that does not know its feature level; null: none.
  SimServer* Outdated(const kv::ClusterMap& map);
  // The group goes on without the disk of this server, and so do all others.
  // `keeps_votes`: it gives up store and log, as with a damaged store.
  bool CanLoseDisk(const SimServer& server, bool keeps_votes = false);
  // The server dies for good.
  void Bury(SimServer* server);
  // The removal may take effect long after the operator got no answer.
  void NoteRemoval(raft::NodeId server) { may_leave_.insert(server); }
  // In the end all members must have the key of Losses.
  void ExpectTheKey() { expects_key_ = true; }
  std::string DescribeReplicas();

 private:
  friend class Disaster;  // has a course of its own

  void AddWorkloads();
  void Step();
  // False when it has not become true in that time.
  template <typename F>
  bool RunUntilTrue(uint64_t nanos, F&& done);
  void Calm();
  // For a failure.
  std::string DescribeMap();
  // Nobody who lost its disk says that it is the one it was.
  void CheckIdentities();
  // Where servers are replaced, some never come back: whatever their groups are
  // doing, as long as these can go on and there are spares for them.
  void BurySome();
  bool CanDoWithout(const SimServer& server);
  bool AllLed();
  // Fails the run unless every operation ends in time; see world_endings.h.
  void AwaitEndings();
  void AwaitWorkloads();
  void AwaitApplications();
  void AwaitBackups();
  void AwaitRanges();
  bool AllEqual(std::string* why);
  void CheckHistories();
  void Finish();

  const Options options_;
  Profile profile_;
  EventQueue queue_;
  Journal journal_;
  Meetings meetings_{&queue_};
  sim::SimRandom random_;
  Checks checks_;
  Budgets budgets_{&checks_};
  SlotChecks slots_;
  Result result_;
  kv::ClusterFile file_;
  kv::ClusterMap first_map_;
  bool calm_ = false;
  std::set<raft::NodeId> may_leave_;
  bool expects_key_ = false;
  std::unique_ptr<SimNet> net_;
  std::unique_ptr<SnapshotStreams> streams_;
  std::vector<std::unique_ptr<SimServer>> servers_;
  std::vector<std::unique_ptr<SimClient>> clients_;
  std::unique_ptr<FaultMaker> faults_;
  std::unique_ptr<Applications> applications_;
  std::unique_ptr<Backups> backups_;
  std::unique_ptr<Ranges> ranges_;
  std::vector<std::unique_ptr<Workload>> workloads_;
};

// One run of one world.
Result Simulate(const Options& options);

// Adds the outcome of a world that continues the one of `result`.
void AddLaterWorld(const Result& later, absl::string_view what, Result* result);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_H_
