#include "server/membership/own_reports.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kv739::server {

std::vector<std::string> UnstoredRevocations(
    const kv::ClusterMap& map, const std::vector<std::string>& listed) {
  std::vector<std::string> unstored;
  std::ranges::set_difference(listed, map.revocations,
                              std::back_inserter(unstored));
  return unstored;
}

std::vector<kv::DirectoryChange> OwnReports(
    const kv::ClusterMap& map, raft::NodeId self, const kv::ClusterFile& file,
    const std::vector<std::string>& listed_revocations,
    const std::string& machine) {
  std::vector<kv::DirectoryChange> changes;
  const kv::NodeInfo* const node = map.FindNode(self);
  if (!map.opened() || node == nullptr || node->state == kv::NodeState::kLeft) {
    return changes;
  }
  const auto line =
      std::ranges::find(file.servers, node->address, &kv::ServerLine::address);
  if (line != file.servers.end() && line->resp_port != node->resp_port) {
    changes.emplace_back(kv::SetRespPort{self, line->resp_port});
  }
  if (machine != node->machine) {
    changes.emplace_back(kv::SetMachine{self, machine});
  }
  std::vector<std::string> ids = UnstoredRevocations(map, listed_revocations);
  if (!ids.empty() &&
      ids.size() + map.revocations.size() <= kv::kMaxRevocations) {
    changes.emplace_back(kv::AddRevocations{std::move(ids)});
  }
  return changes;
}

}  // namespace kv739::server
