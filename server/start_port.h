// The start port of a server that does not run (kv::StartPortOf). It serves one
// call, Admin.StartServer, to the callers that the server itself would admit,
// and passes it to the supervisor's socket. It has threads of its own.
#ifndef KV739_SERVER_START_PORT_H_
#define KV739_SERVER_START_PORT_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "server/config/configuration.h"
#include "server/supervisor.h"

namespace kv739::server {

// Reads the cluster file and the settings as they are now. Any thread.
using ReadConfiguration = std::function<absl::StatusOr<Configuration>()>;

// `socket` is the path of the supervisor's socket.
absl::StatusOr<std::unique_ptr<StartPort>> OpenStartPort(
    const SupervisedServer& server, const std::string& socket,
    ReadConfiguration read);

}  // namespace kv739::server

#endif  // KV739_SERVER_START_PORT_H_
