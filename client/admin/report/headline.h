// The state of a cluster in a few words.
#ifndef KV739_CLIENT_ADMIN_REPORT_HEADLINE_H_
#define KV739_CLIENT_ADMIN_REPORT_HEADLINE_H_

#include <string>

#include "client/admin/report/status_model.h"

namespace kv739::admin {

// "All 5 servers are up" only if the verdict is OK. Otherwise what makes
// requests fail comes first: "No keys are served; 3 servers are down".
std::string Headline(const ClusterView& view);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_HEADLINE_H_
