#include "kv/cluster/cluster_pem.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/net/socket.h"

namespace kv739::kv {

std::optional<FoundPem> FindClusterPem(const std::string& cluster_file,
                                       const GetEnv& env) {
  std::vector<FoundPem> places;
  std::error_code ignored;
  if (std::filesystem::is_regular_file(cluster_file, ignored)) {
    // Absolute, because the file is read again after a change of directory.
    places.push_back({std::filesystem::absolute(cluster_file, ignored)
                          .replace_filename(kClusterPem)
                          .lexically_normal(),
                      /*beside_file=*/true});
  }
  const std::string home = XdgFolder(env, "XDG_CONFIG_HOME", ".config");
  if (!home.empty()) {
    places.push_back({absl::StrCat(home, "/kv739/", kClusterPem)});
  }
  places.push_back({absl::StrCat("/etc/kv739/", kClusterPem)});
  for (const int mode : {R_OK, F_OK}) {
    for (const FoundPem& place : places) {
      if (faccessat(AT_FDCWD, place.path.c_str(), mode, AT_EACCESS) == 0) {
        return place;
      }
    }
  }
  return std::nullopt;
}

bool IsOnLoopback(const std::string& host) {
  if (host == "localhost") return true;
  const auto addresses = ResolveHostPort(Address{host, 1}.ToString());
  return addresses.ok() &&
         absl::c_all_of(*addresses, [](const SocketAddress& address) {
           const std::string text = FormatAddress(address.storage);
           return absl::StartsWith(text, "127.") ||
                  absl::StartsWith(text, "[::1]");
         });
}

const ServerLine* FindServerBeyondLoopback(const ClusterFile& cluster) {
  for (const ServerLine& server : cluster.servers) {
    if (!IsOnLoopback(server.address.host)) return &server;
  }
  return nullptr;
}

}  // namespace kv739::kv
