// What must hold for the files of a backup.
//
//   P22 the files of a restore point give the model's state at one instant
//       between the first and the last round of its cut
//   P23 a manifest names only durable files; no file changes; only saved events
//       are released; pruning keeps what it must; a backup that reports success
//       passes verification
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_BACKUP_CHECKS_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_BACKUP_CHECKS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/backup/files/repository.h"
#include "kv/apply/state_machine.h"
#include "tests/simulation/checks/sim_keys.h"
#include "tests/support/storage/memory_storage.h"

namespace kv739::world {

class Model;
class World;

// A restore point that has passed the checks.
struct CheckedPoint {
  struct Value {
    std::string bytes;
    kv::ValueType type = kv::ValueType::kBytes;
    std::optional<kv::Millis> time_left;  // at the cut
  };
  backup::FileName manifest;
  kv::Version highest_serial = 0;
  std::map<std::string, Value> keys;
  // A point with a date in the future is no newer than the next of its chain.
  uint64_t latest_unix_ms = UINT64_MAX;
  // Only for a standby.
  std::set<std::string> removed =
      {};  // the last event is a delete or an expiry
  std::vector<std::string> tokens = {};
  std::vector<std::string> revocations = {};
};

class BackupChecks {
 public:
  BackupChecks(World* world, backup::MemoryStorage* files,
               const std::optional<backup::EncryptionKey>& key);

  // Those that the storage still has, by the names of their manifests.
  const std::map<std::string, CheckedPoint>& points() const { return points_; }
  uint64_t points_made() const { return points_made_; }

  // For a standby: what has happened to the files, and what they held.
  struct FileChange {
    std::string name;
    std::optional<std::string> bytes;  // none: deleted
    uint64_t unix_ms = 0;
  };
  const std::vector<FileChange>& history() const { return history_; }
  const std::map<std::string, CheckedPoint>& all_points() const {
    return all_points_;
  }
  std::set<std::string> AllKeys() const;
  // The length of the history at each demotion, and the point that it named.
  const std::map<size_t, uint64_t>& demotions() const { return demotions_; }
  void CheckHasAllWrites(uint64_t number);

  // The files were replaced with those of another history.
  void ContinueFrom(const BackupChecks& lost);
  // A write of a key that the model does not know has committed.
  void OnOtherWrite(absl::string_view key, const kv::StateMachine& machine,
                    uint64_t step);
  void OnRoundSent(const kv::CutRound& round);
  void OnRoundAnswered(raft::GroupId group, const kv::CutRound& round,
                       const kv::BackupAnswer& answer);
  void OnHoldSent(raft::GroupId group, const kv::HoldFeed& hold);
  // The file was stored or deleted. Points from `kept_since_unix_ms` on must
  // not be pruned.
  void OnFileChanged(const std::string& name, uint64_t kept_since_unix_ms);
  // `may_leave_notices`: it could not delete those of interrupted runs.
  void OnSuccess(const std::string& manifest, uint64_t keys,
                 bool may_leave_notices);

 private:
  using State = std::map<std::string, ModelValue>;
  struct Attempt {
    uint64_t first_step = 0;
    uint64_t last_step = 0;
    std::map<raft::GroupId, kv::GroupCut> groups;
  };

  void Fail(const std::string& what);
  const Model& model() const;
  // None after a failure.
  std::optional<backup::Chain> LoadWhole(const backup::FileName& manifest);
  void OnDeleted(const backup::FileName& name, uint64_t kept_since_unix_ms);
  void CheckPoint(const backup::FileName& manifest, const backup::Chain& chain);
  const Attempt* AttemptOf(const backup::Cut& cut) const;
  absl::StatusOr<State> ReadState(const backup::Chain& chain);
  std::set<std::string> RemovedKeys(const backup::Chain& chain);
  State ModelState(const backup::Chain& chain, uint64_t step) const;

  World* const world_;
  backup::MemoryStorage& files_;
  backup::Repository repository_;
  std::map<std::string, KeyHistory> other_keys_;
  std::map<uint64_t, Attempt> attempts_;  // by their ids
  uint64_t newest_attempt_ = 0;
  // The highest that a manifest has saved, or that a chain may begin at.
  backup::Serials trimmable_;
  std::map<std::string, CheckedPoint> points_;
  uint64_t points_made_ = 0;
  std::vector<FileChange> history_;
  std::map<std::string, CheckedPoint> all_points_;  // pruned ones too
  std::set<std::string> lost_keys_;                 // of another history
  std::map<size_t, uint64_t> demotions_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_BACKUP_CHECKS_H_
