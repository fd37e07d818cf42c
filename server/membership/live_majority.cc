#include "server/membership/live_majority.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/base/plural.h"
#include "server/base/identity_file.h"

namespace kv739::server {

absl::Status CheckMajority(const kv::ClusterMap& map, raft::GroupId group,
                           const std::vector<raft::NodeId>& voters,
                           absl::string_view when,
                           absl::FunctionRef<bool(raft::NodeId)> is_there) {
  const size_t needed = voters.size() / 2 + 1;
  std::vector<std::string> missed;
  for (raft::NodeId id : voters) {
    if (is_there(id)) continue;
    const kv::NodeInfo* node = map.FindNode(id);
    missed.push_back(node != nullptr
                         ? node->address.ToString()
                         : absl::StrCat("node ", FormatId(id.value())));
  }
  if (voters.size() - missed.size() >= needed) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "group ", group.value(), " ", when, " without a live majority: of its ",
      kv::Counted(voters.size(), "voter"), " ", needed,
      " must be connected, and ", absl::StrJoin(missed, ", "),
      missed.size() == 1 ? " is" : " are", " not"));
}

}  // namespace kv739::server
