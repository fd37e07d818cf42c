#include "kv/cluster/find_cluster.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "kv/cluster/bare_host.h"
#include "kv/cluster/dns_name.h"

namespace kv739::kv {
namespace {

// Why there is no file of that name; 0 when there is something, readable or
// not.
int WhyNoFile(const std::string& name) {
  struct stat about;
  if (stat(name.c_str(), &about) == 0) return 0;
  // A long list of addresses is too long for a name.
  const bool none =
      errno == ENOENT || errno == ENOTDIR || errno == ENAMETOOLONG;
  return none ? errno : 0;
}

absl::StatusOr<ClusterFile> ParseAddresses(absl::string_view list) {
  ClusterFile cluster;
  for (absl::string_view word : absl::StrSplit(list, ',')) {
    word = absl::StripAsciiWhitespace(word);
    if (absl::ConsumePrefix(&word, "http://")) absl::ConsumeSuffix(&word, "/");
    absl::StatusOr<Address> address =
        ParseClientAddress(word, /*alone=*/list.find(',') == list.npos);
    if (!address.ok()) return address.status();
    const bool again = std::any_of(
        cluster.servers.begin(), cluster.servers.end(),
        [&](const ServerLine& server) { return server.address == *address; });
    if (again) continue;
    cluster.servers.emplace_back().address = *std::move(address);
  }
  return cluster;
}

absl::StatusOr<ClusterFile> LoadFromDns(const std::string& url) {
  const absl::StatusOr<DnsName> dns = DnsName::Parse(url);
  if (!dns.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        url.substr(0, kMaxClusterFileLineBytes), ": ", dns.status().message(),
        "; expected dns://NAME[:PORT] or dns+srv://NAME"));
  }
  if (auto file = LookUpServers(*dns)) return *std::move(file);
  // The records may appear later. Until then, calls fail as for any host name
  // that does not resolve.
  return FileOfServers(
      {{std::string(absl::StripSuffix(dns->name, ".")), dns->port}});
}

}  // namespace

std::string ReadVariable(const GetEnv& env, const char* name) {
  const char* value = env(name);
  return value == nullptr ? "" : value;
}

std::string XdgFolder(const GetEnv& env, const char* variable,
                      const char* below_home) {
  std::string set = ReadVariable(env, variable);
  if (!set.empty()) return set;
  const std::string home = ReadVariable(env, "HOME");
  return home.empty() ? "" : absl::StrCat(home, "/", below_home);
}

absl::StatusOr<std::string> FindCluster(const std::string& given,
                                        const GetEnv& env) {
  if (!given.empty()) return given;
  if (std::string set = ReadVariable(env, "KV739_CONFIG"); !set.empty())
    return set;
  std::vector<std::string> places = {"./config"};
  const std::string home = XdgFolder(env, "XDG_CONFIG_HOME", ".config");
  if (!home.empty()) places.push_back(home + "/kv739/config");
  places.push_back("/etc/kv739/config");
  places.push_back("/etc/kv739/cluster.conf");  // the servers' of this host
  for (const std::string& place : places) {
    std::error_code ignored;
    if (std::filesystem::is_regular_file(place, ignored)) return place;
  }
  return absl::NotFoundError(
      absl::StrCat("no cluster file: no file or host:port was given, "
                   "KV739_CONFIG is not set, and none of these files exists: ",
                   absl::StrJoin(places, ", ")));
}

absl::StatusOr<ClusterFile> LoadCluster(const std::string& name) {
  if (DnsName::IsUrl(name)) return LoadFromDns(name);
  const int why = WhyNoFile(name);
  if (why == 0) return ReadClusterFile(name, kMinClientServers);
  if (name.size() > kMaxClusterFileBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("address list of ", name.size(), " bytes; the limit is ",
                     kMaxClusterFileBytes));
  }
  absl::StatusOr<ClusterFile> cluster = ParseAddresses(name);
  if (cluster.ok()) return cluster;
  return absl::NotFoundError(absl::StrCat(
      name.substr(0, kMaxClusterFileLineBytes), ": ", std::strerror(why),
      "; it is not a valid list of server addresses either: ",
      cluster.status().message()));
}

}  // namespace kv739::kv
