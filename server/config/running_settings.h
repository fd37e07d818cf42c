// The settings of a running server, and the few that can change without a
// restart. A change lasts until the process ends. Settings name the files that
// hold secrets, and never contain one.
//
// Threads: one.
#ifndef KV739_SERVER_CONFIG_RUNNING_SETTINGS_H_
#define KV739_SERVER_CONFIG_RUNNING_SETTINGS_H_

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/config/settings.h"
#include "server/log/slow_log.h"

namespace kv739::server {

class RunningSettings {
 public:
  struct Value {
    std::string name;
    std::string text;    // as a settings file has it
    std::string source;  // empty for a default
  };

  // `sources`: where each setting that is not a default comes from.
  RunningSettings(Settings settings, std::map<std::string, std::string> sources,
                  std::shared_ptr<SlowLog> slow_log)
      : settings_(std::move(settings)),
        sources_(std::move(sources)),
        slow_log_(std::move(slow_log)) {}

  std::vector<Value> List() const;  // in the order of the settings file
  // INVALID_ARGUMENT if the setting cannot change, or cannot have this value.
  absl::Status Change(const std::string& name, const std::string& text);

 private:
  Settings settings_;
  std::map<std::string, std::string> sources_;
  const std::shared_ptr<SlowLog> slow_log_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CONFIG_RUNNING_SETTINGS_H_
