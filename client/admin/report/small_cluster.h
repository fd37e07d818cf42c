// What the status says about a cluster that began as a single server and has
// fewer than three voters. Pure.
#ifndef KV739_CLIENT_ADMIN_REPORT_SMALL_CLUSTER_H_
#define KV739_CLIENT_ADMIN_REPORT_SMALL_CLUSTER_H_

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// The cluster is one server by intent, so having no redundancy is no fault.
bool IsSingleServer(const ClusterView& view);

// Adds notices that say what such a cluster cannot survive, and what to do.
void AddGrowthAdvice(ClusterView* view);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_SMALL_CLUSTER_H_
