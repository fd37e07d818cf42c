#include "server/config/settings.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/config/settings_layers.h"
#include "server/config/settings_table.h"

namespace kv739::server {

absl::StatusOr<Settings> Settings::Parse(absl::string_view yaml,
                                         absl::string_view name) {
  SettingsLayers layers;
  absl::Status status = layers.AddFile(yaml, name);
  if (status.ok()) status = layers.Check();
  if (!status.ok()) return status;
  return layers.settings();
}

absl::StatusOr<Settings> Settings::Read(const std::string& path) {
  const auto text = ReadYamlFile(path, "settings file");
  if (!text.ok()) return text.status();
  return Parse(*text, path);
}

std::string Settings::ToYaml(
    const std::map<std::string, std::string>& places) const {
  const Settings defaults;
  std::string out =
      "# Settings of kv739d, each with its description, range and default.\n"
      "# All are optional. Sizes are in bytes or have a suffix, such as 64MiB\n"
      "# (1MiB = 2^20 bytes) or 64MB (1MB = 10^6 bytes).\n";
  absl::string_view section;
  for (const Setting& setting : AllSettings()) {
    if (setting.section != section) {
      section = setting.section;
      absl::StrAppend(&out, "\n# ", SectionDescription(section), "\n", section,
                      ":\n");
    }
    absl::StrAppend(
        &out, "  # ",
        absl::StrReplaceAll(setting.description, {{"\n", "\n  # "}}), "\n  # [",
        FormatRange(setting), "; default ", FormatValue(defaults, setting),
        "]\n  ", setting.name, ": ", FormatValue(*this, setting));
    const auto place = places.find(setting.FullName());
    if (place != places.end()) {
      absl::StrAppend(&out, "  # from ",
                      ShownText(place->second, place->second.size()));
    }
    out += "\n";
  }
  return out;
}

}  // namespace kv739::server
