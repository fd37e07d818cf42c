// Taking a server out of the cluster: the directory's leader is asked to record
// it, and then the map is watched until it says that the server has left.
// Asking again for what is under way changes nothing, so every doubt is
// answered by asking again.
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/admin/servers.h"
#include "client/runtime/client.h"

namespace kv739::client {
namespace {

constexpr raft::GroupId kDirectory{0};
constexpr size_t kNamedGroups = 8;  // in a message

// Who may lead the directory: its members first.
std::vector<std::string> DirectoryServers(const kv::ClusterMap& map,
                                          const kv::ClusterMap& file_map) {
  std::vector<std::string> servers;
  if (const kv::GroupInfo* group = map.FindGroup(kDirectory)) {
    for (const raft::NodeId id : group->members) {
      const kv::NodeInfo* node = map.FindNode(id);
      if (node != nullptr) servers.push_back(node->address.ToString());
    }
  }
  for (const std::string& other : MapSources(map, file_map)) {
    if (std::find(servers.begin(), servers.end(), other) == servers.end()) {
      servers.push_back(other);
    }
  }
  return servers;
}

// OK once the directory has recorded it.
int RequestRemoval(Servers* servers, const kv::ClusterMap& file_map,
                   const std::string& name, std::string* message) {
  v1::RemoveServerRequest request;
  request.set_server(name);
  int code = KV739_OK;
  std::string last = "no server responds";
  const auto retry = [&](const std::string& at, const absl::Status& status) {
    if (!admin::IsTransient(status) && !absl::IsCancelled(status) &&
        !absl::IsResourceExhausted(status)) {
      code = Refusal(at, status, message);
      return false;
    }
    if (!servers->Late()) last = absl::StrCat(at, ": ", status.message());
    if (servers->Pause()) return true;
    code = servers->GiveUp(
        absl::StrCat("no server accepted the request to remove ", name, "; ",
                     last),
        message);
    return false;
  };
  const auto recorded = servers->cluster().Change<v1::RemoveServerResponse>(
      DirectoryServers(servers->map(), file_map), request,
      servers->Within(admin::kPerChange), retry);
  return recorded.ok() ? KV739_OK : code;
}

// The groups that still have it or are to have it.
std::string GroupsOf(const kv::ClusterMap& map, raft::NodeId node) {
  std::vector<uint64_t> groups;
  for (const kv::GroupInfo& group : map.groups) {
    if (group.Concerns(node)) groups.push_back(group.id.value());
  }
  if (groups.empty()) return "no group";
  const size_t count = groups.size();
  groups.resize(std::min(count, kNamedGroups));
  std::string text = absl::StrCat(count == 1 ? "group " : "groups ",
                                  absl::StrJoin(groups, ", "));
  if (count > groups.size()) {
    absl::StrAppend(&text, " and ", count - groups.size(), " more");
  }
  return text;
}

// Whether the node waits for a drain that balancing does not advance.
bool WaitsForBalancing(const kv::ClusterMap& map, raft::NodeId node) {
  return map.balancing != kv::Balancing::kOn &&
         std::any_of(map.groups.begin(), map.groups.end(),
                     [&](const kv::GroupInfo& group) {
                       return group.state == kv::GroupState::kDraining &&
                              group.Concerns(node);
                     });
}

// Its process has ended: nobody answers there, or another server does, and a
// supervisor of this host knows of no such process.
bool IsGone(Servers* servers, const kv::ClusterMap& file_map,
            const kv::NodeInfo& node) {
  const v1::GetStatusRequest request;
  v1::GetStatusResponse status;
  std::vector<admin::Rpc> calls = {
      {node.address.ToString(), &request, &status}};
  servers->cluster().CallAll(&calls, servers->Within(admin::kPerServer));
  if (calls.front().status.ok()) return status.node() != node.id.value();
  // A connection that is refused, not one that is slow.
  if (calls.front().state != GRPC_CHANNEL_TRANSIENT_FAILURE) return false;
  return !RunsUnderSupervisor(servers->map().cluster_id, node.address) &&
         !RunsUnderSupervisor(file_map.cluster_id, node.address);
}

}  // namespace

int Client::Leave(const std::string& server, bool clean, int timeout_ms,
                  std::string* message) {
  Servers servers(this,
                  timeout_ms == 0 ? kDefaultMembershipTimeoutMs : timeout_ms);
  const bool answered = servers.Refresh();
  if (!answered && servers.RejectsClient(message)) return KV739_E_DENIED;
  const auto address = servers.Find(server);
  const kv::NodeInfo* found =
      address.ok() ? servers.map().FindNode(*address) : nullptr;
  if (found == nullptr) return UnknownServer(server, servers.map(), message);
  const kv::NodeInfo node = *found;
  const std::string name = node.address.ToString();
  if (!answered) {
    *message = "no server of the cluster can be reached";
    return KV739_E_UNAVAILABLE;
  }
  if (node.state == kv::NodeState::kActive) {
    if (const int code = RequestRemoval(&servers, file_map_, name, message)) {
      return code;
    }
    servers.Refresh();
  }
  while (true) {
    // The oldest of those that left are forgotten.
    const kv::NodeInfo* now = servers.map().FindNode(node.id);
    if (now == nullptr || now->state == kv::NodeState::kLeft) break;
    if (!servers.Pause()) {
      return servers.GiveUp(
          absl::StrCat("server ", name, " is leaving but is still in ",
                       GroupsOf(servers.map(), node.id),
                       "; the removal continues",
                       WaitsForBalancing(servers.map(), node.id)
                           ? " after `kv739 rebalance resume`"
                           : ""),
          message);
    }
    servers.Refresh();
  }
  while (clean && !IsGone(&servers, file_map_, node)) {
    if (!servers.Pause()) {
      return servers.GiveUp(
          absl::StrCat("server ", name,
                       " has left the cluster, but its process has not exited"),
          message);
    }
  }
  return KV739_OK;
}

}  // namespace kv739::client
