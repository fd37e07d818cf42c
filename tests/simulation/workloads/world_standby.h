// A second cluster follows the files of an earlier world's backup, and is
// promoted at a random time. The files arrive again, mostly as in a replicated
// bucket: late, out of order, at first only half, or never. Its programs crash,
// run twice, and repeat old writes late.
//
//   P51 whenever a standby has reached a point, and when it opens, its keys,
//       tokens and revocations are those of that checked point, apart from keys
//       whose date has passed; no client uses them before; it verifies only
//       keys that match; it opens no older point than the newest intact one
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_STANDBY_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_STANDBY_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/backup/standby.h"
#include "tests/simulation/checks/sim_backup_checks.h"
#include "tests/simulation/machine/sim_backup_storage.h"
#include "tests/simulation/machine/sim_program.h"

namespace kv739::world {

class Standby {
 public:
  // `send` passes a request through the model.
  Standby(World* world, uint64_t seed, SimProgram::Sender send);

  void Start();
  bool finished() const { return finished_; }
  std::string Describe() const;

  // ---- from the model, as those of Restores ----
  void OnExecute(const kv::Request& request);
  void OnCommitted(const kv::Command& command, const kv::ClusterMap* map);
  bool Hides(uint64_t step, bool stale) const;

 private:
  struct Process {
    Process(Standby* owner, const char* name);
    SimProgram program;
    SimBackupStorage storage;
  };

  void Fail(const std::string& what);
  Model& model() const;
  const BackupChecks& source() const;
  void Later(uint64_t most_ms, std::function<void()> task);
  void Replay();
  void Replicate(const BackupChecks::FileChange& change);
  void DeliverAll();
  void BeginDisaster();
  void Send(kv::Request request, uint64_t timeout, SimProgram::Done done);
  void Run(Process* process, backup::StandbyJob job,
           std::function<void(const SimProgram::Ending&)> ended);
  void Follow(Process* process);
  void Corrupt();
  void Promote();
  void OnPromoted(const SimProgram::Ending& ending);

  void OnChanged(const kv::RestoreState& before, const kv::ClusterMap& map);
  void CheckAccess(const kv::ClusterMap& map);
  bool ExpiresByItself(const std::string& key, const ModelValue& has);
  bool MayHaveExpired(const std::string& key, const std::string& bytes);
  void CheckKeys(const char* when);

  World* const world_;
  sim::SimRandom random_;
  const SimProgram::Sender send_;
  backup::MemoryStorage files_;
  std::vector<std::unique_ptr<Process>> processes_;  // the first one promotes

  size_t replayed_ = 0;     // of the source's history
  size_t first_point_ = 0;  // the files up to it are never lost
  size_t last_change_ = 0;
  uint64_t longest_delay_ms_ = 0;  // of a file; 0: they arrive in order
  std::map<std::string, std::string> in_transit_;
  bool has_lost_files_ = false;
  std::string due_;        // the newest intact point when the promotion begins
  uint64_t at_least_ = 0;  // of a planned switch
  uint64_t disaster_at_ = 0;
  uint64_t lag_ms_ = 0;
  bool promotes_ = false;
  bool forced_ = false;     // any attempt
  bool was_blind_ = false;  // the storage was lost during one
  bool storage_lost_ = false;
  bool finished_ = false;
  std::string last_failure_;

  kv::RestoreState state_;  // as it is committed
  std::optional<uint64_t> opened_step_;
  // Of the points that it reached with and without a key that the backup lacks.
  std::vector<uint64_t> sound_dates_;
  std::vector<uint64_t> corrupt_dates_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_STANDBY_H_
