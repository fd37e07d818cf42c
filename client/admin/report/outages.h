// Which slots no group serves, why, and what the operator can do. Pure
// functions.
#ifndef KV739_CLIENT_ADMIN_REPORT_OUTAGES_H_
#define KV739_CLIENT_ADMIN_REPORT_OUTAGES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "client/admin/report/move_view.h"
#include "client/admin/report/status_model.h"

namespace kv739::admin {

// What to do for a group without a leader, and for two groups that have leaders
// but do not hear each other.
std::string RestoreAdvice(uint64_t group);
std::string NetworkAdvice(uint64_t group, uint64_t other);

// "group 2 has no majority (2 of 5 voters reachable)", "group 2 has no leader";
// "" if it has a leader, or is not in the map. A leader that has not yet
// noticed the loss of its majority does not count.
std::string WhyLeaderless(const ClusterView& view, uint64_t group);
// The same for the first leaderless group that the move needs for its next
// step.
std::string BlockerOf(const ClusterView& view, const MoveView& move);

// `answers` has a map, and `view` has its groups and moves.
std::vector<Outage> FindOutages(const ClusterAnswers& answers,
                                const ClusterView& view);

// "64 slots are not served"
std::string UnservedText(uint32_t slots);
// That, the reason and the advice.
std::string OutageText(const Outage& outage);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_OUTAGES_H_
