#include "server/config/own_zone.h"

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

Said ZoneInClusterFile(const Configuration& found) {
  if (!found.cluster || !found.self) return {};
  for (const kv::ServerLine& server : found.cluster->servers) {
    if (server.address != *found.self || server.zone.empty()) continue;
    return {server.zone, absl::StrCat(found.cluster_place, ":", server.line)};
  }
  return {};
}

}  // namespace

absl::StatusOr<Said> FindOwnZone(const CommandLine& line,
                                 const Configuration& found,
                                 const char* variable) {
  Said zone = ZoneInClusterFile(found);
  if (!line.zone.empty()) {
    if (!found.self && found.obstacle.empty() &&
        line.action == CommandLine::Action::kRunNode) {
      return InvalidAt("--zone",
                       "cannot be used to start several servers; set zone= "
                       "in the cluster file instead");
    }
    if (zone && zone.text != line.zone) {
      return InvalidAt("--zone",
                       absl::StrCat("is ", ShownText(line.zone), ", but ",
                                    zone.place, " sets ", zone.text));
    }
    zone = {line.zone, "--zone"};
  } else if (!zone && variable != nullptr && *variable != '\0') {
    zone = {variable, kZoneVariable};
  }
  const absl::Status valid = kv::CheckZone(zone.text);
  if (!valid.ok()) return InvalidAt(zone.place, valid.message());
  return zone;
}

}  // namespace kv739::server
