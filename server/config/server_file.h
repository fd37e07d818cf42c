// A file that configures one server: who it is among which others, beside any
// of the settings.
#ifndef KV739_SERVER_SERVER_FILE_H_
#define KV739_SERVER_SERVER_FILE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/config/peers.h"
#include "server/config/settings_layers.h"

namespace kv739::server {

struct ServerFile {
  Said peers;
  SelfSaid self;
  Said data;  // directory
  Said rpc;   // where it listens as well
  bool http_is_hostless = false;
};

// `file` is what errors call it. All that the file says about settings goes to
// `settings`, also by the names that it has for them. A value that is beyond
// the range of its setting, where the file may say so, is taken to its end.
//   INVALID_ARGUMENT  "file:line:column: what", and what to use instead
absl::StatusOr<ServerFile> ParseServerFile(absl::string_view yaml,
                                           absl::string_view file,
                                           SettingsLayers* settings);

}  // namespace kv739::server

#endif  // KV739_SERVER_SERVER_FILE_H_
