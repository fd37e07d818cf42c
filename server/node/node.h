// One running server: opens its data directory, log and store, forms its
// groups, serves, and stops in order.
#ifndef KV739_SERVER_NODE_NODE_H_
#define KV739_SERVER_NODE_NODE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/auth/reload_trigger.h"
#include "server/config/settings.h"
#include "server/config/settings_layers.h"
#include "server/frontend/http/startup_probes.h"
#include "server/join/joining.h"
#include "server/os/exit_code.h"
#include "server/os/usable_memory.h"

namespace kv739::server {

struct NodeConfig {
  MembershipConfig membership;  // the start sets its own `on_wait`
  std::string also_listen;      // a further [host]:port; empty: none
  std::string zone;             // empty: as last reported
  std::string machine;          // empty: its address tells
  Settings settings;
  SettingPlaces places;  // of the settings that are not defaults
  MemoryBudget memory;
  // Requests to reload the TLS files, also while the start waits.
  std::shared_ptr<ReloadTrigger> reload = std::make_shared<ReloadTrigger>();
  // Required. Open while the start takes its time, and still when it has
  // failed.
  http_frontend::StartupProbes* probes = nullptr;
};

class Node {
 public:
  // Serves when it returns OK (a leader may not be known yet). On error
  // nothing is left running; ExitCodeOf() tells the kind.
  static absl::StatusOr<std::unique_ptr<Node>> Start(const NodeConfig& config);

  virtual ~Node() = default;

  // Tells the service manager when the server is ready, and then returns. Also
  // returns when a stop is requested.
  virtual void AwaitReadiness() = 0;
  // Whether the server has learned that it is no longer in the cluster.
  virtual bool removed() const = 0;
  // Whether it stops in order to listen on a new address of its name.
  virtual bool must_restart() const = 0;

  // Begins an orderly stop: hand over leaderships, drain, flush. Any thread;
  // later calls change nothing.
  virtual void RequestStop() = 0;
  // Returns when a stop was requested and is done; call it once.
  virtual ExitCode WaitUntilStopped() = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NODE_NODE_H_
