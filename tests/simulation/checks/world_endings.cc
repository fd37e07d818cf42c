#include "tests/simulation/checks/world_endings.h"

#include <memory>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "tests/simulation/machine/sim_server.h"

namespace kv739::world {

std::string OpenOperation(const kv::ClusterMap& map) {
  if (!map.moves.empty()) {
    const kv::SlotMove& move = map.moves.front();
    return absl::StrCat("move ", move.id, " from group ", move.from.value(),
                        " to group ", move.to.value(), " does not end");
  }
  for (const kv::GroupInfo& group : map.groups) {
    const char* const what =
        group.state == kv::GroupState::kForming    ? " is not formed"
        : group.state == kv::GroupState::kDraining ? " is not closed"
        : group.changing()                         ? " is changing its members"
        : !group.planned.empty() ? " does not get its planned members"
                                 : nullptr;
    if (what != nullptr) return absl::StrCat("group ", group.id.value(), what);
  }
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeaving) continue;
    return absl::StrCat(node.address.ToString(), " does not finish leaving");
  }
  return "";
}

std::string ForeignData(const kv::ClusterMap& map, const SimServer& server) {
  const std::unique_ptr<kv::View> view = server.store().NewView();
  const std::unique_ptr<kv::Cursor> at =
      view->NewCursor("", kv::GroupBegin(raft::kNoGroup), kv::CacheUse::kLeave);
  raft::GroupId id;
  for (at->Seek(""); at->Valid() && kv::ParseGroup(at->key(), &id);
       at->Seek(kv::GroupBegin(id + 1))) {
    const kv::GroupInfo* group = map.FindGroup(id);
    if (group != nullptr && group->Concerns(server.id())) continue;
    return absl::StrCat("server ", server.index(), " keeps data of group ",
                        id.value());
  }
  return "";
}

}  // namespace kv739::world
