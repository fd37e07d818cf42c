// The state at a cut: for each key its last event up to the cut, or else its
// record in the base. One merge, in passes through `scratch` where the files
// are many; memory is bounded (about 150 MiB) whatever the backup's size. Every
// file is checked against its SHA-256 before any of it is used.
#ifndef KV739_CLIENT_BACKUP_FILES_STATE_READER_H_
#define KV739_CLIENT_BACKUP_FILES_STATE_READER_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct MergeLimits {
  uint64_t memory_bytes = 64 << 20;  // of event files that are open together
  uint32_t fan_in = 64;
};

struct StateOptions {
  // Ignore the cut's serials: the newest that the files have of each key.
  bool loose = false;
  uint32_t first_slot = 0;  // skip the earlier ones
  MergeLimits limits;
  // An earlier cut. Next() then returns only the keys that have changed since,
  // and those that no longer exist as deletions.
  std::optional<Cut> since = {};
};

class StateReader {
 public:
  // Copies `chain` and `cut`; the others must outlive it. It deletes its
  // temporary files, which are encrypted if the backup is. Several readers may
  // share `scratch`.
  static std::unique_ptr<StateReader> Create(Repository* repository,
                                             Storage* scratch,
                                             const Chain& chain, const Cut& cut,
                                             const StateOptions& options = {});
  virtual ~StateReader() = default;

  // Does a part of the passes before the last one: about one file's worth, so
  // that the caller can do other work in between. True: they are done.
  virtual absl::StatusOr<bool> Prepare() = 0;
  // The next key by slot and key, or null at the end; valid until the next
  // call. It finishes Prepare() first. Keys whose time was up at the cut
  // (expiry < the slot's clock) are left out.
  virtual absl::StatusOr<const Record*> Next() = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_STATE_READER_H_
