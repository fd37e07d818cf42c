// What a server reports to `kv739 recover`. Call these with the loop owned.
#ifndef KV739_SERVER_HOST_RECOVERY_REPORTS_H_
#define KV739_SERVER_HOST_RECOVERY_REPORTS_H_

#include "kv/apply/state_machine.h"
#include "kv/cluster/cluster_map.h"
#include "kv/request/recovery.h"
#include "server/replica/replica.h"

namespace kv739::server {

kv::SurveyedMap SurveyMap(const kv::ClusterMap& map);
kv::SurveyedReplica SurveyReplica(const Replica& replica);
kv::GroupHoldings HoldingsOf(const kv::StateMachine& machine,
                             kv::SlotFunction function);

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_RECOVERY_REPORTS_H_
