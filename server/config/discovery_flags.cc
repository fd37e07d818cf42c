#include "server/config/discovery_flags.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/types.h"
#include "kv/cluster/dns_name.h"
#include "kv/net/socket.h"
#include "server/config/yaml_values.h"
#include "server/os/bind_address.h"

namespace kv739::server {
namespace {

constexpr uint16_t kDiscoveryMetricsPort = 9090;
constexpr uint16_t kDiscoveryHttpPort = 8080;

uint16_t PortOrDefault(uint32_t setting, uint16_t standard) {
  return setting != 0 ? static_cast<uint16_t>(setting) : standard;
}

// A cluster file beside --discover has only lines such as group_size=3.
absl::StatusOr<kv::ClusterFile> ReadClusterOptions(const CommandLine& line) {
  auto file = line.cluster.empty()
                  ? kv::ClusterFile()
                  : kv::ReadClusterFile(line.cluster, /*least=*/0);
  if (!file.ok()) return file;
  if (line.group_size != 0) file->group_size = line.group_size;
  if (!file->servers.empty()) {
    return InvalidAt(
        absl::StrCat(line.cluster, ":", file->servers.front().line),
        "with --discover, the cluster file must not list servers; it may set "
        "group_size, hash_tags, groups_per_five and keep_spares");
  }
  if (std::max(1u, line.expect / file->group_size) * file->groups_per_five >
      kv::kSlotCount) {
    return InvalidAt(
        "--expect", absl::StrCat("with groups_per_five=", file->groups_per_five,
                                 ", these servers would form more than ",
                                 kv::kSlotCount, " groups"));
  }
  return file;
}

}  // namespace

absl::Status CheckDiscoveryFlags(const CommandLine& line) {
  if (line.discover.empty()) {
    return line.expect == 0
               ? absl::OkStatus()
               : absl::InvalidArgumentError("--expect requires --discover");
  }
  if (!line.ByClusterFile() || line.new_cluster) {
    return absl::InvalidArgumentError(
        "--discover cannot be combined with --peers, --id, --addr, --config, "
        "--port, --single or --new-cluster");
  }
  if (line.listen.empty() || line.listen == kListenAuto) {
    return absl::InvalidArgumentError(
        "--discover needs --listen HOST:PORT, the permanent name at which the "
        "other servers reach this one");
  }
  if (line.join && line.expect != 0) {
    return absl::InvalidArgumentError(
        "--expect and --join cannot be combined: a server with --discover "
        "joins a running cluster automatically");
  }
  return absl::OkStatus();
}

absl::Status ConfigureDiscovery(const CommandLine& line, Configuration* found) {
  const auto self = kv::Address::Parse(line.listen);
  if (!self.ok()) return InvalidAt("--listen", self.status().message());
  auto name = kv::DnsName::Parse(line.discover, self->port);
  if (!name.ok()) return InvalidAt("--discover", name.status().message());
  auto file = ReadClusterOptions(line);
  if (!file.ok()) return file.status();
  Settings& settings = found->settings;
  file->servers.push_back(
      {*self, PortOrDefault(settings.metrics_port, kDiscoveryMetricsPort),
       PortOrDefault(settings.http_port, kDiscoveryHttpPort)});
  found->discover = *std::move(name);
  found->cluster = *std::move(file);
  found->cluster_place = "--listen; --discover finds the others";
  found->self = *self;
  found->self_place = "--listen";
  found->data = line.data.empty()
                    ? Said{DataDirectoryBelow(line.data_root, *self), ""}
                    : Said{line.data, "--data"};
  // The server's name may be missing from DNS, or still have its old address.
  if (settings.bind == kBindByName && self->host != "localhost" &&
      !ResolveHostPort(self->ToString(), /*numeric_only=*/true).ok()) {
    settings.bind = "::";
    found->places["server.bind"] = "--discover";
  }
  return absl::OkStatus();
}

}  // namespace kv739::server
