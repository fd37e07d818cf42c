#include "server/config/server_file.h"

#include <cstdint>
#include <functional>
#include <map>

#include "absl/status/statusor.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "server/config/yaml_values.h"

namespace kv739::server {
namespace {

class ServerFileReader {
 public:
  explicit ServerFileReader(SettingsLayers* settings) : settings_(settings) {}

  absl::Status Read(absl::string_view yaml, absl::string_view file) {
    std::vector<YamlName> names = SettingNames();
    for (const auto& [name, key] : Keys()) {
      names.push_back({name, /*list=*/name == "peers"});
    }
    return ReadYamlValues(yaml, file, names, [this](const YamlValue& value) {
      const auto key = Keys().find(value.name);
      return key == Keys().end() ? settings_->Set(value)
                                 : key->second(this, value);
    });
  }

  const ServerFile& file() const { return file_; }

 private:
  using Take = std::function<absl::Status(ServerFileReader*, const YamlValue&)>;

  static const std::map<std::string, Take>& Keys() {
    const auto said = [](auto field) {
      return [field](ServerFileReader* reader, const YamlValue& value) {
        if (value.text.empty()) return Bad(value, "is empty");
        field(&reader->file_) = {value.text, value.place};
        return absl::OkStatus();
      };
    };
    const auto setting = [](const char* name) {
      return [name](ServerFileReader* reader, const YamlValue& value) {
        return reader->settings_->Set(FindSetting(name), value.text,
                                      value.place, value.text_place);
      };
    };
    static const auto* const keys = new std::map<std::string, Take>{
        {"peers", said([](ServerFile* f) -> Said& { return f->peers; })},
        {"rpcAddr", said([](ServerFile* f) -> Said& { return f->rpc; })},
        {"httpAddr", &ServerFileReader::TakeHttp},
        {"raft.nodeID",
         said([](ServerFile* f) -> Said& { return f->self.id; })},
        {"raft.bindAddr",
         said([](ServerFile* f) -> Said& { return f->self.addr; })},
        {"raft.advertisedAddr",
         said([](ServerFile* f) -> Said& { return f->self.name; })},
        {"raft.dataDir", said([](ServerFile* f) -> Said& { return f->data; })},
        {"raft.logLevel", setting("log.level")},
        {"raft.snapshotInterval", setting("snapshot.interval_s")},
        {"raft.snapshotThreshold", &ServerFileReader::TakeThreshold},
        {"raft.maxSnapshots", &ServerFileReader::TakeMaxSnapshots},
    };
    return *keys;
  }

  static absl::Status Bad(const YamlValue& value, absl::string_view what) {
    return InvalidAt(value.text_place, absl::StrCat(value.name, " ", what));
  }

  // ":8080" or "localhost:8080".
  absl::Status TakeHttp(const YamlValue& value) {
    const bool every = absl::StartsWith(value.text, ":");
    const auto address =
        kv::Address::Parse(absl::StrCat(every ? "0.0.0.0" : "", value.text));
    if (!address.ok()) return Bad(value, address.status().message());
    file_.http_is_hostless = every;
    absl::Status status =
        settings_->Set(FindSetting("http.host"), address->host, value.place);
    if (!status.ok()) return status;
    return settings_->Set(FindSetting("http.port"), absl::StrCat(address->port),
                          value.place);
  }

  // Bytes, for stores whose log holds little. The log is on the disk here, and
  // shortening it for each few entries would only cost.
  absl::Status TakeThreshold(const YamlValue& value) {
    const Setting& setting = FindSetting("snapshot.log_bytes");
    const uint64_t least = std::get<NumberSetting>(setting.kind).min;
    uint64_t bytes = 0;
    if (!absl::SimpleAtoi(value.text, &bytes) || bytes >= least) {
      return settings_->Set(setting, value.text, value.place, value.text_place);
    }
    return settings_->Set(
        setting, absl::StrCat(least),
        absl::StrCat(value.place, ", raised from ", bytes, " to the minimum"));
  }

  // A bound that always holds: the state of a group is kept once.
  static absl::Status TakeMaxSnapshots(ServerFileReader*,
                                       const YamlValue& value) {
    uint64_t most = 0;
    if (absl::SimpleAtoi(value.text, &most) && most >= 1) {
      return absl::OkStatus();
    }
    return Bad(value, "must be a whole number, at least 1");
  }

  SettingsLayers* const settings_;
  ServerFile file_;
};

}  // namespace

absl::StatusOr<ServerFile> ParseServerFile(absl::string_view yaml,
                                           absl::string_view file,
                                           SettingsLayers* settings) {
  ServerFileReader reader(settings);
  const absl::Status status = reader.Read(yaml, file);
  if (status.ok()) return reader.file();
  if (kv::ParseClusterFile(yaml, file).ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat(file, " is a cluster file; pass it with --cluster or -c"));
  }
  return status;
}

}  // namespace kv739::server
