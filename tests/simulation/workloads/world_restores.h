// An operator who restores backups while the applications run, and repeats or
// abandons a restore that fails.
//
//   P24 a restore opens its keys with the point's state, and no client reads or
//       writes them while they are half restored
//   P25 no version and no session id is given twice, also in a new cluster
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RESTORES_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RESTORES_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/backup/restore.h"
#include "tests/simulation/checks/sim_backup_checks.h"
#include "tests/simulation/checks/sim_log_follower.h"
#include "tests/simulation/machine/sim_backup_storage.h"
#include "tests/simulation/machine/sim_program.h"
#include "tests/simulation/workloads/world_standby.h"

namespace kv739::world {

class Backups;

class Restores {
 public:
  Restores(World* world, Backups* backups, uint64_t seed);

  void Start();
  // A restore is in progress, or keys are closed.
  bool busy() const {
    return job_.has_value() || state_.ClosesKeys() ||
           (standby_ && !standby_->finished());
  }
  std::string WhyBusy() const {
    return standby_ ? standby_->Describe() : "a restore does not end";
  }
  // Of a new cluster: it does not have the earlier one's keys yet.
  bool inheriting() const { return inheriting_; }

  // ---- from the model ----

  // Before a write takes effect.
  void OnExecute(const kv::Request& request);
  void OnCommitted(const LogFollower& log, const kv::Command& command,
                   const kv::ApplyResult& applied);
  // Whether these reads must not see the state at `step`.
  bool Hides(const kv::Transaction& reads, uint64_t step, bool stale) const;
  // After the faults.
  void CheckVersions();

 private:
  static constexpr uint64_t kOpenEnd = ~uint64_t{0};

  struct Job {
    backup::RestoreOptions options;
    std::string prefix;  // in the target
    uint64_t point_unix_ms = 0;
    uint64_t began_unix_ms = 0;
    std::map<std::string, CheckedPoint::Value> keys;  // of the target
    // `keys` before their collections got the ids of the restore `numbered`.
    std::map<std::string, CheckedPoint::Value> saved;
    uint64_t numbered = 0;
    kv::Version versions_above = 0;
    bool opened = false;

    // The earliest date at which a key with a time to live may expire.
    uint64_t DateOf(const CheckedPoint::Value& value) const {
      return (options.ttl_as_then ? began_unix_ms : point_unix_ms) +
             *value.time_left;
    }
  };
  // The steps at which keys were half restored.
  struct Closure {
    std::string prefix;
    uint64_t from = 0;
    uint64_t until = kOpenEnd;
  };

  void Fail(const std::string& what);
  Model& model() const;
  void ActLater();
  void Act();
  void Plan(const Backups& source, const CheckedPoint& point);
  void PlanInheritance();
  void PlanInPlace();
  void RunRestore();
  void RunAbandon();
  void OnEnded(const SimProgram::Ending& ending, bool abandoned);
  bool IsExcused(const absl::Status& status) const;
  void Send(kv::Request request, uint64_t timeout, SimProgram::Done done);

  bool closed() const {
    return !closures_.empty() && closures_.back().until == kOpenEnd;
  }
  void RenumberCollections(uint64_t restore);
  void CheckTimesToLive(const kv::Transaction& transaction);
  void CheckRestored(const std::string& key);
  void OnOpened(const kv::Restore& restore, bool finished);

  World* const world_;
  Backups& backups_;
  sim::SimRandom random_;
  backup::MemoryStorage files_;  // a copy, which no pruning touches
  SimProgram program_;
  SimBackupStorage storage_;
  std::unique_ptr<Standby> standby_;  // instead of restores
  std::optional<Job> job_;
  bool inheriting_ = false;
  kv::RestoreState state_;  // as it is committed
  std::vector<Closure> closures_;
  std::set<kv::SessionId> sessions_;
  // Those that a new cluster must not reuse. The others were opened below
  // feature level 2, where every cluster counts from 1.
  std::vector<kv::SessionId> random_sessions_;
  // Of a new cluster, from its restore's first write on.
  kv::Version inherited_version_ = 0;
  uint64_t inherited_step_ = kOpenEnd;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_RESTORES_H_
