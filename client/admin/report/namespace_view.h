// Namespaces with their usage, for people and for programs. Pure.
#ifndef KV739_CLIENT_ADMIN_REPORT_NAMESPACE_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_NAMESPACE_VIEW_H_

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "client/admin/cluster_client.h"

namespace kv739::admin {

struct NamespaceView {
  v1::Namespace settings;
  std::optional<v1::NamespaceUsage> usage;  // none without a leader of group 0

  bool IsCounted() const { return usage && usage->counted(); }
  bool IsIndexed() const { return usage && usage->indexed(); }
  // Of the quota that is nearer; none without a quota or without `usage`.
  std::optional<double> UsedShare() const;
  // "off", "building", "ready" or "unknown".
  const char* IndexState() const;
};

// Sorted by name.
std::vector<NamespaceView> BuildNamespaces(const ClusterAnswers& answers);
// Null if there is none.
const NamespaceView* FindNamespaceView(const std::vector<NamespaceView>& all,
                                       const std::string& name);
// One sentence for all that are full; "" if none is.
std::string FullNamespacesNotice(const std::vector<NamespaceView>& all);

// Prefixes are null unless `with_keys` is set.
nlohmann::ordered_json NamespaceJson(const NamespaceView& view, bool with_keys);
nlohmann::ordered_json NamespacesJson(const std::vector<NamespaceView>& all,
                                      bool with_keys);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_NAMESPACE_VIEW_H_
