// What a backup has, from its listing and two manifests of each chain.
#ifndef KV739_CLIENT_BACKUP_FILES_CHAIN_LIST_H_
#define KV739_CLIENT_BACKUP_FILES_CHAIN_LIST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/backup/files/read_progress.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct ChainInfo {
  std::string folder;
  uint64_t first_number = 0;  // of its first manifest
  // None while the base is being copied.
  std::optional<FileName> first_point;
  std::optional<FileName> last_point;
  uint64_t points = 0;
  uint64_t files = 0;
  uint64_t bytes = 0;

  // Why the manifests could not be read: corruption, another key or a newer
  // format. The fields below may then be unset.
  absl::Status error;
  std::string name;  // of the named subscription
  std::string prefix;
  uint64_t generation = 0;
  kv::SlotFunction function = kv::SlotFunction::kHash;
  // The date of the last comparison with the replicas, if the files matched.
  std::optional<uint64_t> verified_unix_ms;
  // A file of the base that the first manifest names, and the listing lacks.
  std::string missing_file;
};

// The chains that have a manifest, oldest first. Catalog::Points() has the
// restore points themselves. It fails only with the errors of the storage and
// CANCELLED. `progress` counts chains.
absl::StatusOr<std::vector<ChainInfo>> ListChains(
    Repository* repository, const Catalog& catalog,
    const ReadProgress& progress = {});

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_CHAIN_LIST_H_
