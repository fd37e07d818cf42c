// The keys that a restore writes: those of one restore point, chosen by prefix
// and slots, under their new names.
#ifndef KV739_CLIENT_BACKUP_RESTORE_SOURCE_H_
#define KV739_CLIENT_BACKUP_RESTORE_SOURCE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/backup/restore.h"

namespace kv739::backup {

// It has no version yet, and its `expiry` is a date in Unix milliseconds.
struct RestoredKey : kv::ItemView {
  absl::string_view key;     // in the target
  kv::Slot slot = 0;         // in the target
  kv::Slot source_slot = 0;  // in the backup; these never fall
  bool deleted = false;      // only among the changes since a cut
};

// Gives the root or the page of a collection the id that it has after this
// restore. Its pages then overwrite none that the target's root refers to.
// If `value` is a root, it then points into `root`.
void RenumberCollection(uint64_t generation, uint64_t restore,
                        kv::ValueType type, std::string* key,
                        absl::string_view* value, std::string* root);

// What reading everything once has found.
struct SourceSurvey {
  uint64_t keys = 0;
  uint64_t bytes = 0;
  uint64_t expired = 0;
  kv::KeySum persistent;  // what the target must come to
  // Some keys keep their names, and begin with these prefixes of Redis. Those
  // with the long one do not count for the short one.
  bool has_short_redis_keys = false;
  bool has_long_redis_keys = false;
};

// What one step of a standby writes.
struct StandbyStep {
  FileName point;
  Chain chain;               // up to the point
  std::optional<Cut> since;  // only the changes after it; none: all keys
  Catalog catalog;           // only for all keys
};

class RestoreSource {
 public:
  // Chooses the point, which is that of an unfinished restore if `options` fit.
  static absl::StatusOr<RestoreSource> Open(Environment* environment,
                                            Repository* repository,
                                            Storage* scratch,
                                            const RestoreOptions& options,
                                            const kv::ClusterFacts& target);

  RestoreSource(Environment* environment, Repository* repository,
                Storage* scratch, const RestoreOptions* options,
                kv::SlotFunction function, StandbyStep step);

  bool only_changes() const { return since_.has_value(); }
  const PointInfo& point() const { return point_; }
  const Chain& chain() const { return chain_; }
  // Of the chosen keys, in the backup.
  const std::string& source_prefix() const { return source_prefix_; }
  // What the cluster map says while this is restored; without an id.
  const kv::Restore& description() const { return description_; }

  // Reads every file, and checks each key against the target's limits and all
  // against its disks.
  absl::StatusOr<SourceSurvey> Survey(const kv::ClusterFacts& target,
                                      bool checks_room);
  // Leaves out keys whose date has passed, or deletes them if only_changes().
  absl::Status ForEach(
      uint32_t first_slot,
      absl::FunctionRef<absl::Status(const RestoredKey&)> visit);
  // Above all versions that the backup's cluster can have given.
  absl::StatusOr<kv::Version> VersionFloor(const kv::ClusterFacts& target);

 private:
  RestoreSource(Environment* environment, Repository* repository,
                Storage* scratch, const RestoreOptions* options)
      : environment_(environment),
        repository_(repository),
        scratch_(scratch),
        options_(options) {}

  absl::StatusOr<FileName> Choose(const kv::ClusterFacts& target) const;
  void SetPoint(const FileName& name, Chain chain);
  absl::Status MapPrefix();
  void Announce() const;
  uint64_t HashArguments(const FileName& manifest) const;
  absl::Status Read(uint32_t first_slot, Progress::Phase phase,
                    absl::FunctionRef<absl::Status(const Record&)> visit);
  // False: the restore leaves the record out, whatever its date.
  bool Map(const Record& record, RestoredKey* out);
  bool HasExpired(const RestoredKey& key) const;
  absl::Status CheckNewest(const kv::ClusterFacts& target, bool is_empty) const;
  absl::Status CheckRoom(const kv::ClusterFacts& target,
                         const std::map<raft::GroupId, uint64_t>& bytes,
                         uint64_t all_bytes) const;
  // Adds the newest point that is whole to DATA_LOSS.
  absl::Status Advise(const absl::Status& status) const;

  Environment* environment_;
  Repository* repository_;
  Storage* scratch_;
  const RestoreOptions* options_;
  Catalog catalog_;
  Chain chain_;
  std::optional<Cut> since_;
  PointInfo point_;
  kv::SlotFunction function_ = kv::SlotFunction::kHash;  // of the target
  kv::Restore description_;
  std::string source_prefix_;
  std::vector<kv::Millis> clocks_;  // of the backup's slots, at the cut
  uint64_t now_unix_ms_ = 0;
  uint64_t generation_ = 0;  // of the target
  uint64_t restore_ = 0;     // its id; 0: collections keep theirs
  std::string key_;          // of the last RestoredKey
  std::string root_;         // its value, if that was renumbered
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESTORE_SOURCE_H_
