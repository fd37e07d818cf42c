#include "kv/cluster/namespaces.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"

namespace kv739::kv {
namespace {

bool IsNamespaceName(absl::string_view name) {
  return !name.empty() && name.size() <= kMaxNamespaceNameBytes &&
         absl::ascii_isalnum(name.front()) &&
         std::ranges::all_of(name, [](char c) {
           return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
         });
}

}  // namespace

const Namespace* FindNamespace(const Namespaces& all, absl::string_view name) {
  const auto found = std::ranges::find_if(
      all, [name](const Namespace& one) { return one.name == name; });
  return found == all.end() ? nullptr : &*found;
}

absl::Status CheckNamespace(const NamespaceSettings& settings) {
  if (!IsNamespaceName(settings.name)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the name of a namespace must have 1 to ", kMaxNamespaceNameBytes,
        " letters, digits, '-', '_' or '.', and begin with a letter or digit"));
  }
  if (settings.prefix.empty() || settings.prefix.size() >= kMaxKeyBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("the prefix of a namespace must have 1 to ",
                     kMaxKeyBytes - 1, " bytes"));
  }
  if (settings.ttl_ms > kMaxTtl || settings.max_ttl_ms > kMaxTtl) {
    return absl::InvalidArgumentError(
        "a time to live must not be longer than 10 years");
  }
  if (settings.max_ttl_ms != 0 && settings.ttl_ms > settings.max_ttl_ms) {
    return absl::InvalidArgumentError(
        "the default time to live is longer than the maximum");
  }
  return absl::OkStatus();
}

absl::Status CheckNamespaces(const Namespaces& all) {
  absl::flat_hash_set<absl::string_view> names;
  for (size_t n = 0; n < all.size(); ++n) {
    absl::Status status = CheckNamespace(all[n]);
    if (!status.ok()) return status;
    if (n >= kMaxNamespaces || !names.insert(all[n].name).second ||
        (n > 0 && (all[n].prefix < all[n - 1].prefix ||
                   PrefixesOverlap(all[n].prefix, all[n - 1].prefix)))) {
      return absl::InvalidArgumentError("invalid list of namespaces");
    }
  }
  return absl::OkStatus();
}

std::string DescribeFull(const NamespaceSettings& settings,
                         const Usage& usage) {
  const bool by_keys =
      settings.max_keys != 0 && usage.keys >= settings.max_keys;
  const char* const unit = by_keys ? "key" : "byte";
  return absl::StrCat(
      "namespace ", settings.name, " is full: it holds ",
      Counted(by_keys ? usage.keys : usage.bytes, unit), " and its quota is ",
      Counted(by_keys ? settings.max_keys : settings.max_bytes, unit),
      "; delete keys, or run `kv739 namespace set ", settings.name, " --max-",
      unit, "s N`");
}

}  // namespace kv739::kv
