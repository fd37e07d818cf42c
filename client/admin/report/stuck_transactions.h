// Transactions across groups whose keys have waited for seconds, and what the
// operator can do. Pure functions.
#ifndef KV739_CLIENT_ADMIN_REPORT_STUCK_TRANSACTIONS_H_
#define KV739_CLIENT_ADMIN_REPORT_STUCK_TRANSACTIONS_H_

#include <string>
#include <vector>

#include "client/admin/cluster_client.h"
#include "client/admin/report/status_model.h"

namespace kv739::admin {

// At most one for each group. `view` has its groups.
std::vector<StuckTransaction> FindStuckTransactions(
    const ClusterAnswers& answers, const ClusterView& view);

// "2 keys of group 1 wait for a transaction of group 0". It names no key.
std::string StuckSummary(const StuckTransaction& stuck);
// That, a key, the time, the reason and the advice.
std::string StuckText(const StuckTransaction& stuck);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_STUCK_TRANSACTIONS_H_
