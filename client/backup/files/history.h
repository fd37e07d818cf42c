// When one key changed, according to a backup.
#ifndef KV739_CLIENT_BACKUP_FILES_HISTORY_H_
#define KV739_CLIENT_BACKUP_FILES_HISTORY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/files/read_progress.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct HistoryOptions {
  uint32_t limit = 100;  // the newest entries are kept
  ReadProgress progress;
};

// It has a date instead of `expiry`.
struct KeyChange : kv::Item {
  std::string chain;  // the folder
  // No change, but the key as the base of `chain` has it. kDelete: that base
  // lacks the key, which the entry before has.
  bool in_base = false;
  Record::Kind kind = Record::Kind::kPut;
  std::optional<uint64_t> expires_unix_ms;  // none: never
  // The first restore point at or after the change; none if there is none yet.
  std::optional<FileName> first_point;
  // The last one before it. Restore this one to undo the change.
  std::optional<FileName> point_before;
};

struct KeyHistory {
  std::vector<KeyChange> changes;  // oldest first
  // There are older entries than the limit allows, or than 64 MiB of values.
  bool truncated = false;
  uint64_t chains = 0;  // whose prefix includes the key
  // Why chains were left out; each error names a file. The history may then be
  // incomplete.
  std::vector<absl::Status> errors;
};

// Reads the event files and a few base files of each chain, newest chain first,
// until the limit is exceeded. NOT_FOUND if there is no chain. If no chain can
// be read, the error is the newest one's.
absl::StatusOr<KeyHistory> ReadKeyHistory(Repository* repository,
                                          absl::string_view key,
                                          const HistoryOptions& options = {});

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_HISTORY_H_
