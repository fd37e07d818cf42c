// The real clock and cluster, for making and restoring backups.
#ifndef KV739_CLIENT_COMMAND_BACKUP_PROGRAM_CLUSTER_ENVIRONMENT_H_
#define KV739_CLIENT_COMMAND_BACKUP_PROGRAM_CLUSTER_ENVIRONMENT_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "client/backup/environment.h"
#include "client/command/backup/program/reporter.h"

namespace kv739::command {

using PointHandler = std::function<void(const backup::PointInfo&)>;

// For the cluster and the credentials of the command line. `reporter` must
// outlive it. INVALID_ARGUMENT for a bad cluster file or bad TLS files.
absl::StatusOr<std::unique_ptr<backup::Environment>> OpenCluster(
    Reporter* reporter, PointHandler on_point = nullptr);

// Of the token among those credentials; empty if they have none.
std::string OwnTokenHash(const Context& context);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BACKUP_PROGRAM_CLUSTER_ENVIRONMENT_H_
