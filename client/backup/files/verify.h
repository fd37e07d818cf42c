// Checks a backup without a cluster. A backup program may write to it
// meanwhile.
#ifndef KV739_CLIENT_BACKUP_FILES_VERIFY_H_
#define KV739_CLIENT_BACKUP_FILES_VERIFY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/backup/files/read_progress.h"
#include "client/backup/files/repository.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

struct VerifyOptions {
  ReadProgress progress;
  MergeLimits limits;
  // Should sleep for about a second. It is called if a notice has no manifest,
  // which a running backup program would write next.
  std::function<void()> wait_for_writer;
};

struct VerifyResult {
  struct Problem {
    std::string file;    // empty if the backup has no restore point at all
    absl::Status error;  // its message names the file too
  };
  std::vector<Problem> problems;  // none: the backup is good
  // Harmless: unfinished chains, leftovers of crashed runs, foreign files. The
  // names of foreign files are escaped.
  std::vector<std::string> notes;
  std::optional<FileName> newest_whole_point;
  uint64_t chains = 0;
  uint64_t points = 0;
  uint64_t whole_points = 0;
  uint64_t files = 0;  // that were read
  uint64_t bytes = 0;
  uint64_t comparisons = 0;  // with the replicas' checksums, that matched
  uint64_t keys = 0;         // at the newest of these
};

// Reads every byte of every file that a manifest names, follows the chains, and
// compares the merged state with each checksum of the replicas. It goes on
// after a problem. It fails only if it cannot tell: with the errors of the
// storage and of `scratch`, CANCELLED, or PERMISSION_DENIED if the key fits no
// manifest.
absl::StatusOr<VerifyResult> VerifyBackup(Repository* repository,
                                          Storage* scratch,
                                          const VerifyOptions& options = {});

struct IntactPoint {
  std::optional<FileName> point;  // none: no candidate is intact
  absl::Status passed_over;  // OK, or what is wrong with the newest candidate
};
// The newest of `candidates` that `read` can read. Files may be late, missing
// or corrupt, which `read` reports with DATA_LOSS; any other error ends the
// search. A point that needs a file which has failed already is not tried.
absl::StatusOr<IntactPoint> FindIntactPoint(
    Repository* repository, const Catalog& catalog,
    std::vector<FileName> candidates,
    absl::FunctionRef<absl::Status(const FileName& point)> read);

// FindIntactPoint() among all points that a restore would accept. For error
// messages: it reads their files, but merges nothing.
std::optional<FileName> NewestWholePoint(Repository* repository,
                                         const Catalog& catalog);

using Warn = std::function<void(const std::string& line)>;

// ChoosePoint() for a reader of the keys. Release 0.3.0 saved points while keys
// were half restored; only their numbers choose these, and the points that
// failed a comparison with the replicas. `warn` gets what the operator should
// know about the point.
absl::StatusOr<FileName> ChooseSoundPoint(Repository* repository,
                                          Catalog catalog,
                                          const PointChoice& choice,
                                          const Warn& warn);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_VERIFY_H_
