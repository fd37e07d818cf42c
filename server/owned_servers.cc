#include "server/owned_servers.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "server/config/configuration.h"
#include "server/join/data_directory.h"
#include "server/join/encryption.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"

namespace kv739::server {

std::string MembersRoot(const std::string& data) {
  std::error_code ignored;
  std::filesystem::path path =
      std::filesystem::absolute(data, ignored).lexically_normal();
  if (!path.has_filename()) path = path.parent_path();
  return path.string() + "-members";
}

std::vector<OwnedServer> FindOwnedServers(const std::string& root,
                                          const Settings& settings,
                                          bool or_in_root) {
  std::vector<std::string> paths;
  if (or_in_root) paths.push_back(root);
  std::error_code error;
  std::error_code ignored;
  for (std::filesystem::directory_iterator it(root, error), end;
       !error && it != end; it.increment(error)) {
    if (it->is_directory(ignored)) paths.push_back(it->path().string());
  }
  std::ranges::sort(paths);
  std::vector<OwnedServer> servers;
  for (const std::string& path : paths) {
    const auto identity = DataDirectory::ReadIdentity(path);
    if (!identity.ok()) {
      if (absl::IsNotFound(identity.status())) continue;
      LogWarn(EventType::kStorage, "skipping ", path, ": ",
              identity.status().message());
      continue;
    }
    const auto address = kv::Address::Parse(identity->address);
    if (!address.ok() ||
        (path != root && DataDirectoryBelow(root, *address) != path)) {
      continue;
    }
    // A server reports itself if its keys or its map cannot be read.
    const auto read =
        ReadMapFile(DataDirectory::MapPath(path),
                    ReadKeyring(settings, path).value_or(kv::Keyring()));
    if (read.ok() && *read == nullptr) continue;
    const auto map = read.value_or(nullptr);
    const kv::NodeInfo* node =
        map != nullptr ? map->FindNode(identity->node) : nullptr;
    servers.push_back({*address, path, map,
                       node != nullptr && node->state == kv::NodeState::kLeft});
  }
  return servers;
}

}  // namespace kv739::server
