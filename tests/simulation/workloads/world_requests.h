// Requests that bypass the simulated network: those of operators, and puts that
// are in no client's history. A request is lost if its group has no leader.
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REQUESTS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REQUESTS_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "kv/request/request.h"
#include "server/membership/member_changes.h"

namespace kv739::world {

class SimServer;
class World;

// Proposes the change without the checks of the admin API.
void ProposeChange(World* world, kv::DirectoryChange change);

using Changes = absl::StatusOr<std::vector<kv::DirectoryChange>>;
using AdminPlan =
    std::function<Changes(const kv::ClusterMap&, const server::IsThere&)>;
// Plans changes on the leader of group 0, checks the disk space and proposes
// them in order, as the admin API does. `accepted` is called if there were
// changes and all are known to be committed.
void RequestChanges(World* world, AdminPlan plan,
                    std::function<void()> accepted = nullptr);

template <typename Change>
Changes AsChanges(absl::StatusOr<Change> change) {
  if (!change.ok()) return change.status();
  return std::vector<kv::DirectoryChange>{*std::move(change)};
}

// `done` is called within a step of the server, if it answers.
void SubmitDirectly(SimServer* server, kv::Request request,
                    std::function<void(kv::Result)> done);

// Keys with this prefix only provide data or load. Clients ignore them.
inline constexpr absl::string_view kFillerPrefix = "filler/";

// `done` is called with the key of each put that gets a response, whatever the
// result.
void PutDirectly(SimServer* server, std::vector<std::string> keys,
                 std::string value,
                 std::function<void(const std::string&)> done = nullptr);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_REQUESTS_H_
