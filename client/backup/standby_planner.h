// Chooses the next step of a standby from the backup's files
// (docs/internals/backup.md#a-standby). The errors are the repository's.
#ifndef KV739_CLIENT_BACKUP_STANDBY_PLANNER_H_
#define KV739_CLIENT_BACKUP_STANDBY_PLANNER_H_

#include "client/backup/restore_source.h"

namespace kv739::backup {

bool IsBehindInAnySlot(const Cut& cut, const Cut& other);
bool IsCounted(const Cut& cut);  // replicas have counted their keys at it

class StandbyPlanner {
 public:
  explicit StandbyPlanner(Repository* repository) : repository_(repository) {}

  // NOT_FOUND if the backup has no point. While only the chain of the point
  // `after` has later ones, it lists only the names after that point.
  absl::Status List(const std::string& after = "");
  const FileName& newest() const { return newest_; }
  std::optional<FileName> Find(const std::string& point) const;
  absl::StatusOr<Cut> CutOf(const FileName& point);
  absl::StatusOr<ChainHead> NewestHead();

  // None: the standby has the newest point. With `stops`, a recent point at
  // which the replicas counted their keys is not skipped.
  absl::StatusOr<std::optional<StandbyStep>> Plan(const kv::RestoreState& state,
                                                  bool stops);
  const Chain& chain() const { return chain_; }  // of the last step

 private:
  // The point of the chain of `reached` from which the newest chain continues.
  absl::StatusOr<std::optional<FileName>> FindLink(const FileName& reached);
  absl::StatusOr<std::optional<StandbyStep>> StepTo(
      const FileName& point,
      const std::optional<FileName>& from = std::nullopt);

  Repository* const repository_;
  Catalog catalog_;
  std::vector<FileName> points_;
  FileName newest_;
  Chain chain_;
  uint64_t link_ = 0;  // the last one that a step was to reach
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STANDBY_PLANNER_H_
