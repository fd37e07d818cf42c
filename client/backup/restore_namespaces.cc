#include "client/backup/restore_namespaces.h"

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"

namespace kv739::backup {
namespace {

using NamespaceList = std::vector<kv::NamespaceSettings>;

absl::Status CannotCreateNamespaces(absl::string_view why,
                                    absl::string_view remedy) {
  return absl::FailedPreconditionError(
      absl::StrCat(why, "; ", remedy,
                   ", or restore only the keys with --without-namespaces"));
}

// Some slots are a part of every namespace, and a copy under another prefix
// would need names of its own.
NamespaceList CoveredNamespaces(Environment& environment,
                                const RestoreSource& source) {
  const kv::Restore& restore = source.description();
  if (!restore.slots.empty()) return {};
  NamespaceList covered = source.chain().namespaces;
  std::erase_if(covered, [&source](const kv::NamespaceSettings& one) {
    return !absl::StartsWith(one.prefix, source.source_prefix());
  });
  if (covered.empty() || restore.prefix == source.source_prefix()) {
    return covered;
  }
  environment.OnNote(absl::StrCat(kv::Counted(covered.size(), "namespace"),
                                  " left out, because --as renames the keys"));
  return {};
}

// The target's namespace with the same name and prefix, or null.
absl::StatusOr<const kv::NamespaceSettings*> FindCounterpart(
    const kv::NamespaceSettings& saved, const NamespaceList& existing) {
  for (const kv::NamespaceSettings& other : existing) {
    if (other.name == saved.name && other.prefix == saved.prefix) return &other;
    if (other.name != saved.name &&
        !kv::PrefixesOverlap(other.prefix, saved.prefix)) {
      continue;
    }
    return CannotCreateNamespaces(
        absl::StrCat("namespace ", saved.name, " of the backup (prefix \"",
                     absl::Utf8SafeCHexEscape(saved.prefix),
                     "\") conflicts with namespace ", other.name,
                     " of the cluster (prefix \"",
                     absl::Utf8SafeCHexEscape(other.prefix), "\")"),
        absl::StrCat("run `kv739 namespace remove ", other.name, "`"));
  }
  return nullptr;
}

}  // namespace

absl::StatusOr<NamespaceList> PlanNamespaces(Cluster* cluster,
                                             const RestoreSource& source) {
  NamespaceList missing;
  const NamespaceList covered =
      CoveredNamespaces(cluster->environment(), source);
  if (covered.empty()) return missing;
  const absl::StatusOr<kv::BackupAnswer> target =
      cluster->Ask(kMetadataGroup, kv::ListNamespaces());
  if (!target.ok()) return target.status();
  for (const kv::NamespaceSettings& saved : covered) {
    const auto same = FindCounterpart(saved, target->namespaces);
    if (!same.ok()) return same.status();
    if (*same == nullptr) {
      missing.push_back(saved);
    } else if (**same != saved) {
      cluster->environment().OnWarning(absl::StrCat(
          "namespace ", saved.name,
          " keeps its current settings, which differ from the backup's"));
    }
  }
  if (target->namespaces.size() + missing.size() <= kv::kMaxNamespaces) {
    return missing;
  }
  return CannotCreateNamespaces(
      absl::StrCat("the cluster would have more than ", kv::kMaxNamespaces,
                   " namespaces"),
      "remove some");
}

absl::StatusOr<uint64_t> CreateNamespaces(Cluster* cluster,
                                          const NamespaceList& planned) {
  uint64_t created = 0;
  for (const kv::NamespaceSettings& settings : planned) {
    const absl::StatusOr<kv::BackupAnswer> answer =
        cluster->Ask(kMetadataGroup, kv::RestoreNamespace{settings});
    if (!answer.ok()) return answer.status();
    if (answer->rejection.empty()) {
      ++created;
    } else {
      cluster->environment().OnWarning(absl::StrCat(
          "namespace ", settings.name, " was left out: ", answer->rejection));
    }
  }
  return created;
}

}  // namespace kv739::backup
