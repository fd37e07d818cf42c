// The cluster that is backed up. Clients transfer between accounts and write a
// row while `backup follow` and `backup create` run, leaders are killed, the
// cluster grows and slots move. No call and no backup command may fail.
#ifndef KV739_TESTS_FAULT_MODEL_BACKUP_SOURCE_H_
#define KV739_TESTS_FAULT_MODEL_BACKUP_SOURCE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tests/fault/model/backup/commands.h"
#include "tests/fault/model/backup/row.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"
#include "tests/fault/model/slot_mover.h"
#include "tests/support/process/cluster.h"

namespace kv739::test {

struct SourceOptions {
  int servers = 15;  // to which it grows from five
  int groups_per_five = 1;
  int bulk_keys = 5000;  // of 1000 bytes
  size_t points = 20;    // of `follow`, at least
  const char* point_every = "2s";
  absl::Duration duration = absl::Seconds(90);
  absl::Duration kill_every = absl::Seconds(4);
  bool kills_follow = true;  // the next one waits 12 s for the name
  bool undoes_delete = true;
};

// Main thread only.
class BackupSource {
 public:
  BackupSource(const SourceOptions& options, std::function<bool()> failed);

  // Prints its figures. Afterwards the servers are stopped.
  absl::Status Run();

  // The rest is for after Run().
  const std::vector<RestorePoint>& followed() const { return followed_; }
  const std::vector<RestorePoint>& created() const { return created_; }
  // Whether the cluster had several groups at this point.
  bool WasSplitAt(const RestorePoint& point) const;
  // The target must have the point's state. Returns the length of its row.
  absl::StatusOr<size_t> CheckRestored(const RestorePoint& point,
                                       Client& target) const;

 private:
  std::string PathOf(const std::string& name) const;
  absl::Status Start();
  absl::Status StartFollow();
  std::vector<int64_t> Reported() const;
  bool HasPointAfter(int64_t unix_ms) const;
  absl::Status AwaitNewPoint();

  absl::Status RunFaults();
  std::string Lacking() const;
  absl::Status Observe();
  absl::Status Grow();
  bool IsKillDue() const;
  absl::Status KillLeaders();
  absl::Status KeepFollowing();
  absl::Status KeepCreating();

  absl::Status UndoDelete();
  absl::Status Finish();
  void PrintFigures() const;

  const SourceOptions options_;
  Cluster cluster_;
  CheckOptions transfer_options_;
  std::unique_ptr<Check> transfers_;
  Clients clients_;
  Row row_;
  Workers row_writer_;
  std::optional<SlotMover> mover_;  // once the cluster has grown
  std::unique_ptr<Process> follow_;
  std::unique_ptr<Process> create_;

  absl::Duration begin_;
  absl::Duration next_kill_;
  absl::Duration next_create_;
  absl::Duration restart_;
  int killed_ = -1;  // and not yet restarted
  int64_t killed_ms_ = 0;
  int killed_leaders_ = 0;
  bool growing_ = false;
  int creates_ = 0;
  int moved_slots_ = 0;
  SlotOwners owners_;
  uint64_t epoch_ = 0;
  bool balanced_ = false;
  std::optional<int64_t> split_ms_;
  std::optional<int64_t> follow_killed_ms_;

  std::vector<RestorePoint> followed_;
  std::vector<RestorePoint> created_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_BACKUP_SOURCE_H_
