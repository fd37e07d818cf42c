#include "kv/directory/namespace_change.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

absl::Status CheckNoConflict(const NamespaceSettings& added,
                             const Namespace& other) {
  if (other.name == added.name) {
    return absl::FailedPreconditionError(
        absl::StrCat("namespace ", other.name,
                     " already exists with other settings; change it with "
                     "`kv739 namespace set`"));
  }
  if (!PrefixesOverlap(other.prefix, added.prefix)) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the prefix overlaps \"", absl::Utf8SafeCHexEscape(other.prefix),
      "\" of namespace ", other.name,
      "; choose one that neither begins with that prefix nor is its "
      "beginning"));
}

}  // namespace

absl::Status ApplyNamespaceChange(const AddNamespace& change, ClusterMap* map) {
  const NamespaceSettings& added = change.settings;
  absl::Status status = CheckNamespace(added);
  if (!status.ok()) return status;
  Namespaces& all = map->namespaces;
  for (const Namespace& other : all) {
    if (added == static_cast<const NamespaceSettings&>(other)) {
      return absl::OkStatus();
    }
    status.Update(CheckNoConflict(added, other));
  }
  if (!status.ok()) return status;
  if (all.size() >= kMaxNamespaces) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster has ", kMaxNamespaces,
                     " namespaces, which is the limit; remove one first"));
  }
  all.insert(
      std::ranges::upper_bound(all, added.prefix, {}, &Namespace::prefix),
      Namespace{added});
  return status;
}

absl::Status ApplyNamespaceChange(const ChangeNamespace& change,
                                  ClusterMap* map) {
  const auto found =
      std::ranges::find(map->namespaces, change.name, &Namespace::name);
  if (found == map->namespaces.end()) {
    return absl::NotFoundError(absl::StrCat("there is no namespace ",
                                            absl::CHexEscape(change.name),
                                            "; see `kv739 namespace list`"));
  }
  found->sorted = change.sorted.value_or(found->sorted);
  found->max_keys = change.max_keys.value_or(found->max_keys);
  found->max_bytes = change.max_bytes.value_or(found->max_bytes);
  found->ttl_ms = change.ttl_ms.value_or(found->ttl_ms);
  found->max_ttl_ms = change.max_ttl_ms.value_or(found->max_ttl_ms);
  Usage& limits = found->max_per_second;
  limits = {change.max_keys_per_second.value_or(limits.keys),
            change.max_bytes_per_second.value_or(limits.bytes)};
  if (found->full && !found->IsFull(*found->full)) found->full.reset();
  return CheckNamespace(*found);
}

absl::Status ApplyNamespaceChange(const RemoveNamespace& change,
                                  ClusterMap* map) {
  std::erase_if(map->namespaces, [&change](const Namespace& one) {
    return one.name == change.name;
  });
  return absl::OkStatus();
}

absl::Status ApplyNamespaceChange(const MarkNamespace& change,
                                  ClusterMap* map) {
  Namespace* const found = FindByPrefix(map->namespaces, change.prefix);
  if (found == nullptr || found->prefix != change.prefix) {
    return absl::OkStatus();
  }
  if (!found->IsFull(change.usage)) {
    found->full.reset();
  } else if (!found->full) {
    found->full = change.usage;
  }
  return absl::OkStatus();
}

}  // namespace kv739::kv
