// The decisions of a recovery, as pure functions (docs/internals/recovery.md).
#ifndef KV739_CLIENT_RECOVERY_RULES_H_
#define KV739_CLIENT_RECOVERY_RULES_H_

#include <map>
#include <vector>

#include "client/recovery/apply.h"
#include "client/recovery/plan.h"
#include "client/recovery/survey.h"
#include "kv/request/recovery.h"

namespace kv739::recovery {

// No live replica can win an election.
bool IsBroken(const Survey& survey, const kv::SurveyedMap::Group& group);

// A term and an index far above all that the servers know of.
raft::LogPosition NewLogStart(const Survey& survey);
// A day beyond every clock and every known version.
kv::Version VersionFloor(const Survey& survey, uint64_t unix_ms);

using Holdings = std::map<raft::GroupId, kv::GroupHoldings>;

struct Assignment {
  std::vector<raft::GroupId> owners;
  std::vector<kv::Slot> lost;  // no group has their keys
};
// A slot goes to the group that has its keys from the latest move. `expected`
// are the owners by the map from before the recovery. `holdings` has group 0.
Assignment AssignSlots(const kv::SurveyedMap& map,
                       const std::vector<raft::GroupId>& expected,
                       const Holdings& holdings);

// `map` has the final owners, and its recovery is still running.
std::vector<HalfDone> FindHalfDone(const Plan& plan, const kv::SurveyedMap& map,
                                   const Holdings& holdings);

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_RULES_H_
