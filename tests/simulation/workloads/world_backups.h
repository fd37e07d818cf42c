// An operator who runs the real code of `kv739 backup` throughout, with limits
// so small that a few keys fill many pages and files.
//
//   P27 a backup fails only for a reason, and succeeds after the faults
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BACKUPS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BACKUPS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/backup/backup.h"
#include "tests/simulation/checks/sim_backup_checks.h"
#include "tests/simulation/faults/world_demotions.h"
#include "tests/simulation/machine/sim_backup_storage.h"
#include "tests/simulation/machine/sim_program.h"
#include "tests/simulation/workloads/world_cuts.h"
#include "tests/simulation/workloads/world_restores.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

backup::MergeLimits DrawMergeLimits(sim::SimRandom* random);

class Backups {
 public:
  Backups(World* world, uint64_t seed);

  const std::string& prefix() const { return prefix_; }
  const std::optional<backup::EncryptionKey>& key() const { return key_; }
  const backup::MemoryStorage& files() const { return files_; }
  BackupChecks& checks() { return checks_; }
  const BackupChecks& checks() const { return checks_; }
  Restores& restores() { return restores_; }
  const Restores& restores() const { return restores_; }

  void Start();
  // The program crashes. Its next run finds the files of `lost`, at a later
  // date.
  void ContinueFrom(const Backups* lost, int64_t later_ms);
  void OnClientWrite() {
    if (demotions_) demotions_->OnClientWrite();
  }
  // The clients end.
  void Stop() { stopping_ = true; }
  // When all else has ended. The first call asks for one more restore point.
  // Returns what is still missing; empty: nothing.
  std::string Unfinished();

 private:
  enum class Command : uint8_t { kCreate, kKeepFeed, kFollow, kForget };

  void Fail(const std::string& what);
  void RunLater();
  void Run();
  void SetDate();
  backup::BackupOptions DrawOptions();
  absl::Status Execute(const backup::BackupOptions& options);
  void OnEnded(const SimProgram::Ending& ending);
  bool IsExcused(const absl::Status& status) const;

  void WriteColdKey();
  void HideKeys();
  void ChangeAccess();

  World* const world_;
  sim::SimRandom random_;
  sim::SimRandom access_random_;
  const std::string prefix_;
  const std::optional<backup::EncryptionKey> key_;
  backup::MemoryStorage files_;
  BackupChecks checks_;
  SimProgram program_;
  SimBackupStorage storage_;
  Cuts cuts_;
  Restores restores_;
  std::optional<Demotions> demotions_;

  const Backups* lost_ = nullptr;  // until its files are taken over
  int64_t date_offset_ms_ = 0;
  bool may_be_rejected_ = false;  // the command that runs

  Command usual_;
  Command command_ = Command::kCreate;
  uint64_t kept_ms_ = 0;  // by the command that runs
  uint64_t cold_writes_ = 0;
  bool stopping_ = false;
  // The points that there were when Unfinished() was first called.
  std::optional<uint64_t> points_before_end_;
  bool began_after_end_ = false;
  bool ended_ = false;
  std::string last_failure_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_BACKUPS_H_
