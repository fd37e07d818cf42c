// The namespaces that a restore creates (docs/internals/backup.md).
#ifndef KV739_CLIENT_BACKUP_RESTORE_NAMESPACES_H_
#define KV739_CLIENT_BACKUP_RESTORE_NAMESPACES_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/cluster.h"
#include "client/backup/restore_source.h"

namespace kv739::backup {

// Those of the restore point that the restore covers whole and the target
// lacks. Changes nothing. FAILED_PRECONDITION if the target cannot take one.
absl::StatusOr<std::vector<kv::NamespaceSettings>> PlanNamespaces(
    Cluster* cluster, const RestoreSource& source);

// Returns how many the target has accepted, and warns of the others.
absl::StatusOr<uint64_t> CreateNamespaces(
    Cluster* cluster, const std::vector<kv::NamespaceSettings>& planned);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESTORE_NAMESPACES_H_
