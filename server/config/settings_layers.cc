#include "server/config/settings_layers.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv/text/units.h"
#include "server/config/yaml_values.h"

namespace kv739::server {
namespace {

// "5m", "1h30m" or "250ms" as a number of `unit`. False for other units than
// those of time, and for a duration that is not a whole number of them.
bool ParseDurationIn(Unit unit, absl::string_view text, uint64_t* value) {
  if (unit != Unit::kSeconds && unit != Unit::kMilliseconds) return false;
  const std::optional<absl::Duration> duration = ParseDuration(text);
  if (!duration || !absl::ascii_isdigit(text.front())) return false;
  absl::Duration rest;
  *value = static_cast<uint64_t>(absl::IDivDuration(
      *duration,
      unit == Unit::kSeconds ? absl::Seconds(1) : absl::Milliseconds(1),
      &rest));
  return rest == absl::ZeroDuration();
}

// The words that YAML has for it.
bool ParseBool(absl::string_view text, bool* value) {
  for (const auto& [yes, no] :
       {std::pair<absl::string_view, absl::string_view>{"true", "false"},
        {"yes", "no"},
        {"on", "off"},
        {"y", "n"}}) {
    *value = absl::EqualsIgnoreCase(text, yes);
    if (*value || absl::EqualsIgnoreCase(text, no)) return true;
  }
  return false;
}

bool IsHost(absl::string_view text) {
  return !text.empty() && text.size() <= 255 &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return absl::ascii_isalnum(c) || absl::StrContains(".:-_%", c);
         });
}

absl::Status Expected(const Setting& setting, absl::string_view what,
                      absl::string_view text) {
  return absl::InvalidArgumentError(
      absl::StrCat(setting.FullName(), ": expected ", what, ", found '",
                   ShownText(text), "'"));
}

absl::Status Assign(const Setting& setting, const NumberSetting& kind,
                    absl::string_view text, Settings* settings) {
  uint64_t value = 0;
  if (kind.unit == Unit::kBytes) {
    const auto bytes = ParseByteSize(text);
    if (!bytes) {
      return Expected(setting, "a size such as 1048576 or 64MiB", text);
    }
    value = *bytes;
  } else if (!ParseDigits(text, &value) &&
             !ParseDurationIn(kind.unit, text, &value)) {
    const absl::string_view unit = UnitName(kind.unit);
    return Expected(
        setting,
        absl::StrCat("a whole number", unit.empty() ? "" : " of ", unit), text);
  }
  if (value < kind.min || value > kind.max) {
    return absl::InvalidArgumentError(
        absl::StrCat(setting.FullName(), ": ", ShownText(text),
                     " is out of range: ", FormatRange(setting)));
  }
  std::visit(
      [&]<typename T>(T Settings::*field) {
        settings->*field = static_cast<T>(value);
      },
      kind.field);
  return absl::OkStatus();
}

absl::Status Assign(const Setting& setting, const BoolSetting& kind,
                    absl::string_view text, Settings* settings) {
  return ParseBool(text, &(settings->*kind.field))
             ? absl::OkStatus()
             : Expected(setting, FormatRange(setting), text);
}

absl::Status Assign(const Setting& setting, const WordSetting& kind,
                    absl::string_view text, Settings* settings) {
  const bool value = absl::EqualsIgnoreCase(text, kind.when_true);
  if (!value && !absl::EqualsIgnoreCase(text, kind.when_false)) {
    return Expected(setting, FormatRange(setting), text);
  }
  settings->*kind.field = value;
  return absl::OkStatus();
}

absl::Status Assign(const Setting& setting, const ChoiceSetting& kind,
                    absl::string_view text, Settings* settings) {
  for (const absl::string_view choice : kind.choices) {
    if (!absl::EqualsIgnoreCase(text, choice)) continue;
    settings->*kind.field = std::string(choice);
    return absl::OkStatus();
  }
  return Expected(setting, absl::StrCat("one of ", FormatRange(setting)), text);
}

absl::Status Assign(const Setting& setting, const HostSetting& kind,
                    absl::string_view text, Settings* settings) {
  // With a port IPv6 has brackets.
  if (!IsHost(text) && !kv::Address::Parse(text).ok()) {
    return Expected(setting, FormatRange(setting), text);
  }
  settings->*kind.field = std::string(text);
  return absl::OkStatus();
}

absl::Status Assign(const Setting& setting, const HostListSetting& kind,
                    absl::string_view text, Settings* settings) {
  std::vector<absl::string_view> hosts = absl::StrSplit(text, ',');
  for (absl::string_view& host : hosts) {
    host = absl::StripAsciiWhitespace(host);
    if (!IsHost(host) && !kv::Address::Parse(host).ok()) {
      return Expected(setting, FormatRange(setting), host);
    }
  }
  settings->*kind.field = absl::StrJoin(hosts, ",");
  return absl::OkStatus();
}

absl::Status Assign(const Setting& setting, const FileSetting& kind,
                    absl::string_view text, Settings* settings) {
  // What a settings file can hold between quotes.
  if (text.find_first_of("\"\\\n") != absl::string_view::npos) {
    return Expected(setting, FormatRange(setting), text);
  }
  settings->*kind.field = std::string(text);
  return absl::OkStatus();
}

}  // namespace

const Setting& FindSetting(absl::string_view full_name) {
  const auto settings = AllSettings();
  return *std::find_if(settings.begin(), settings.end(), [&](const Setting& s) {
    return s.FullName() == full_name;
  });
}

absl::Status SettingsLayers::Set(const Setting& setting, absl::string_view text,
                                 const std::string& place,
                                 const std::string& text_place) {
  Settings with = settings_;
  const absl::Status status = std::visit(
      [&](const auto& kind) { return Assign(setting, kind, text, &with); },
      setting.kind);
  if (!status.ok()) {
    return InvalidAt(text_place.empty() ? place : text_place, status.message());
  }
  const std::string name = setting.FullName();
  const auto [first, added] = places_.emplace(name, place);
  const std::string value = FormatValue(with, setting);
  const std::string before = FormatValue(settings_, setting);
  if (!added && value != before) {
    return InvalidAt(place, absl::StrCat(name, " is ", value, " here but ",
                                         before, " at ", first->second));
  }
  settings_ = std::move(with);
  return absl::OkStatus();
}

absl::Status SettingsLayers::AddFile(absl::string_view yaml,
                                     absl::string_view file) {
  static const auto* const names = new std::vector<YamlName>(SettingNames());
  return ReadYamlValues(yaml, file, *names,
                        [this](const YamlValue& value) { return Set(value); });
}

absl::Status SettingsLayers::Set(const YamlValue& value) {
  return Set(FindSetting(value.name), value.text, value.place,
             value.text_place);
}

// The error points at the one that was given.
absl::Status SettingsLayers::Check() const {
  const Settings& s = settings_;
  if (s.election_timeout_ticks <= s.heartbeat_ticks) {
    return Contradiction("raft.election_timeout_ticks",
                         s.election_timeout_ticks, "larger than",
                         "raft.heartbeat_ticks", s.heartbeat_ticks);
  }
  if (s.max_inflight_bytes < s.max_append_bytes) {
    return Contradiction("raft.max_inflight_bytes", s.max_inflight_bytes,
                         "at least", "raft.max_append_bytes",
                         s.max_append_bytes);
  }
  if (s.max_peer_queue_bytes < s.max_append_bytes) {
    return Contradiction("limits.max_peer_queue_bytes", s.max_peer_queue_bytes,
                         "at least", "raft.max_append_bytes",
                         s.max_append_bytes);
  }
  if (s.wal_segment_bytes % 4096 != 0) {
    return InvalidAt(
        places_.at("storage.wal_segment_bytes"),
        absl::StrCat("storage.wal_segment_bytes (", s.wal_segment_bytes,
                     ") must be a multiple of 4096"));
  }
  return absl::OkStatus();
}

absl::Status SettingsLayers::Contradiction(const std::string& a,
                                           uint64_t value_a,
                                           absl::string_view must_be,
                                           const std::string& b,
                                           uint64_t value_b) const {
  const auto given = places_.find(a);
  return InvalidAt(given == places_.end() ? places_.at(b) : given->second,
                   absl::StrCat(a, " (", value_a, ") must be ", must_be, " ", b,
                                " (", value_b, ")"));
}

std::vector<YamlName> SettingNames() {
  std::vector<YamlName> names;
  for (const Setting& setting : AllSettings()) {
    names.push_back({setting.FullName(),
                     std::holds_alternative<HostListSetting>(setting.kind)});
  }
  return names;
}

}  // namespace kv739::server
