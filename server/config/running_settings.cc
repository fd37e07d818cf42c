#include "server/config/running_settings.h"

#include "absl/strings/str_cat.h"
#include "server/config/settings_layers.h"
#include "server/config/settings_table.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

constexpr char kLogLevelSetting[] = "log.level";
constexpr char kSlowRequestSetting[] = "log.slow_request_ms";
constexpr char kChangedSource[] = "kv739 server set";

}  // namespace

std::vector<RunningSettings::Value> RunningSettings::List() const {
  std::vector<Value> values;
  for (const Setting& setting : AllSettings()) {
    const auto source = sources_.find(setting.FullName());
    values.push_back({setting.FullName(), FormatValue(settings_, setting),
                      source == sources_.end() ? "" : source->second});
  }
  return values;
}

absl::Status RunningSettings::Change(const std::string& name,
                                     const std::string& text) {
  if (name != kLogLevelSetting && name != kSlowRequestSetting) {
    return absl::InvalidArgumentError(absl::StrCat(
        "only ", kLogLevelSetting, " and ", kSlowRequestSetting,
        " can change while a server runs; for other settings, edit the "
        "settings file and restart the server"));
  }
  const Setting& setting = FindSetting(name);
  SettingsLayers parsed;
  absl::Status status = parsed.Set(setting, text, "invalid value");
  if (!status.ok()) return status;
  // Before the change, which may hide this line.
  LogWarn(EventType::kServer, name, " is ",
          FormatValue(parsed.settings(), setting),
          " until this server restarts");
  if (name == kLogLevelSetting) {
    settings_.log_level = parsed.settings().log_level;
    status = SetLogLevel(settings_.log_level);
  } else {
    settings_.log_slow_request_ms = parsed.settings().log_slow_request_ms;
    slow_log_->SetThreshold(settings_.log_slow_request_ms);
  }
  sources_[name] = kChangedSource;
  return status;
}

}  // namespace kv739::server
