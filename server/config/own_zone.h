// Which zone a server is configured to be in.
#ifndef KV739_SERVER_CONFIG_OWN_ZONE_H_
#define KV739_SERVER_CONFIG_OWN_ZONE_H_

#include "absl/status/statusor.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"

namespace kv739::server {

inline constexpr char kZoneVariable[] = "KV739_ZONE";

// From the server's line in the cluster file or from --zone, which must agree,
// or else from `variable`, the value of $KV739_ZONE or null. Empty if none has
// a zone.
absl::StatusOr<Said> FindOwnZone(const CommandLine& line,
                                 const Configuration& found,
                                 const char* variable);

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_OWN_ZONE_H_
