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

  // NOT_FOUND if the backup has no point. If it has the point `since`, the
  // listing omits earlier files, apart from those that a step from there needs.
  absl::Status List(const std::string& since);
  absl::Status ListNewest();  // only the chains that may have the newest point
  const Catalog& catalog() const { return catalog_; }
  const std::vector<FileName>& points() const { return points_; }
  const FileName& newest() const { return newest_; }
  std::optional<FileName> Find(const std::string& point) const;

  // The chain up to a point. It reads only the manifests after the last call's.
  absl::StatusOr<const Chain*> LoadUpTo(const FileName& point);
  // A chain has thousands of manifests. After this call, steps from `reached`
  // read only the last ones, and `settings` stands in for the tokens and
  // namespaces of the others.
  absl::Status SkipUpTo(const FileName& reached, Chain settings);

  // The next step towards the point `aim`; none if the standby needs none. With
  // `stops`, a recent point at which the replicas counted is not skipped.
  absl::StatusOr<std::optional<StandbyStep>> Plan(const kv::RestoreState& state,
                                                  const FileName& aim,
                                                  bool stops);
  // Without `from`, the step copies all keys.
  absl::StatusOr<std::optional<StandbyStep>> StepTo(
      const FileName& point,
      const std::optional<FileName>& from = std::nullopt);

 private:
  absl::Status Take(absl::StatusOr<Catalog> catalog);
  absl::StatusOr<Cut> CutOf(const FileName& point);
  // The point of the chain of `reached` from which the chain of `aim`
  // continues.
  absl::StatusOr<std::optional<FileName>> FindLink(const FileName& reached,
                                                   const FileName& aim);

  Repository* const repository_;
  Catalog catalog_;
  std::vector<FileName> points_;
  FileName newest_;
  Chain known_;  // of LoadUpTo() or SkipUpTo()
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STANDBY_PLANNER_H_
