// Makes room for a new server where a stopped one has its data.
#ifndef KV739_SERVER_SUPERVISOR_OLD_DIRECTORY_H_
#define KV739_SERVER_SUPERVISOR_OLD_DIRECTORY_H_

#include <string>

#include "absl/status/statusor.h"

namespace kv739::server {

// Renames the data directory `path` to the first free name of PATH.old.1,
// PATH.old.2 and so on, and returns that name. Nothing deletes these.
// ALREADY_EXISTS, with nothing changed, if it is not a server's directory, is
// in use, or is or contains a mount point or a link: the new server would
// silently use another disk.
absl::StatusOr<std::string> RenameOldDirectory(const std::string& path);

}  // namespace kv739::server

#endif  // KV739_SERVER_SUPERVISOR_OLD_DIRECTORY_H_
