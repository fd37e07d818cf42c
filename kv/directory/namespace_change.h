// The changes of the cluster metadata that concern namespaces. directory.h has
// their rules.
#ifndef KV739_KV_DIRECTORY_NAMESPACE_CHANGE_H_
#define KV739_KV_DIRECTORY_NAMESPACE_CHANGE_H_

#include "absl/status/status.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"

namespace kv739::kv {

// After an error, `map` must be discarded.
absl::Status ApplyNamespaceChange(const AddNamespace& change, ClusterMap* map);
absl::Status ApplyNamespaceChange(const ChangeNamespace& change,
                                  ClusterMap* map);
absl::Status ApplyNamespaceChange(const RemoveNamespace& change,
                                  ClusterMap* map);
absl::Status ApplyNamespaceChange(const MarkNamespace& change, ClusterMap* map);

template <typename T>
concept IsNamespaceChange = requires(const T& change, ClusterMap* map) {
  ApplyNamespaceChange(change, map);
};

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_NAMESPACE_CHANGE_H_
