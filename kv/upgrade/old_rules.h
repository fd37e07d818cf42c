// How the cluster metadata changed below kOldestLevel. A server never proposes
// a change there, but replays the logs of earlier releases, and must then get
// the same map as they did. Pure functions.
#ifndef KV739_KV_UPGRADE_OLD_RULES_H_
#define KV739_KV_UPGRADE_OLD_RULES_H_

#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"

namespace kv739::kv {

// Whether the map's feature level is too low for this change.
bool LacksLevelFor(const ClusterMap& map, const DirectoryChange& change);

// The rules that later levels have added. A map that has opened has all.
struct LaterRules {
  bool keeps_extra_places = true;  // that RemoveNodes::overlap gave to a target
  bool allows_small_group = true;  // see MayStaySmall()
  bool marks_unused = true;        // see GroupInfo::unused
};
LaterRules RulesOf(const ClusterMap& map);

// What a raise does besides setting the level. `map` still has its old one.
void ApplyFirstRaise(const RaiseLevel& raise, ClusterMap* map);

}  // namespace kv739::kv

#endif  // KV739_KV_UPGRADE_OLD_RULES_H_
