// A namespace is a named key prefix with quotas, rate limits, times to live and
// an optional index. The cluster map lists them.
#ifndef KV739_KV_CLUSTER_NAMESPACES_H_
#define KV739_KV_CLUSTER_NAMESPACES_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/base/key_prefix.h"
#include "kv/base/types.h"

namespace kv739::kv {

inline constexpr size_t kMaxNamespaces = 1024;
inline constexpr size_t kMaxNamespaceNameBytes = 64;

struct Usage {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of keys and values, counted once for all replicas

  // Both wrap around, so a Usage can also hold a negative change.
  Usage operator+(const Usage& other) const {
    return {keys + other.keys, bytes + other.bytes};
  }
  Usage operator-(const Usage& other) const {
    return {keys - other.keys, bytes - other.bytes};
  }
  bool operator==(const Usage&) const = default;
  static auto Fields(auto& self) { return std::tie(self.keys, self.bytes); }
};

// Stores `sorted` as 0 or 1. From feature level 15 on, 2 is added if the rate
// limits follow. So a namespace without them has the bytes that 0.6.0 reads.
template <typename Settings>
struct SortedAndLimits {
  static constexpr bool kHasOwnEncoding = true;
  static constexpr uint8_t kSorted = 1;
  static constexpr uint8_t kLimited = 2;
  Settings& of;

  void Write(const auto& write) const {
    write(static_cast<uint8_t>((of.sorted ? kSorted : 0) |
                               (of.HasLimit() ? kLimited : 0)));
    if (of.HasLimit()) write(of.max_per_second);
  }
  bool Read(const auto& read) const {
    uint8_t flags = 0;
    if (!read(flags) || flags > (kSorted | kLimited)) return false;
    of.sorted = (flags & kSorted) != 0;
    return (flags & kLimited) == 0 ||
           (read(of.max_per_second) && of.HasLimit());
  }
};

// What an operator chooses. For each number, 0 means none.
struct NamespaceSettings {
  std::string name;
  std::string prefix;  // not empty; never changes
  bool sorted = false;
  uint64_t max_keys = 0;
  uint64_t max_bytes = 0;
  Millis ttl_ms = 0;  // for writes that name none; 0: max_ttl_ms
  Millis max_ttl_ms = 0;
  Usage max_per_second = {};  // the rate limits, at each server

  bool HasLimit() const { return max_per_second != Usage(); }
  bool HasQuota() const { return max_keys != 0 || max_bytes != 0; }
  bool IsFull(const Usage& usage) const {
    return (max_keys != 0 && usage.keys >= max_keys) ||
           (max_bytes != 0 && usage.bytes >= max_bytes);
  }
  Millis DefaultTtl() const { return ttl_ms != 0 ? ttl_ms : max_ttl_ms; }
  bool operator==(const NamespaceSettings&) const = default;
  template <typename Self>
  static auto Fields(Self& self) {
    return std::tuple_cat(
        std::tie(self.name, self.prefix),
        std::tuple(SortedAndLimits<Self>{self}),
        std::tie(self.max_keys, self.max_bytes, self.ttl_ms, self.max_ttl_ms));
  }
};

struct Namespace : NamespaceSettings {
  // While it is full: its usage when group 0 marked it.
  std::optional<Usage> full = {};

  bool operator==(const Namespace&) const = default;
  static auto Fields(auto& self) {
    return std::tuple_cat(NamespaceSettings::Fields(self), std::tie(self.full));
  }
};

// Sorted by prefix, and no two prefixes overlap: FindByPrefix() applies.
using Namespaces = std::vector<Namespace>;

bool AnyHasLimit(const auto& namespaces) {
  return std::ranges::any_of(namespaces, &NamespaceSettings::HasLimit);
}

const Namespace* FindNamespace(const Namespaces& all, absl::string_view name);

// Both return INVALID_ARGUMENT with the reason.
absl::Status CheckNamespace(const NamespaceSettings& settings);
absl::Status CheckNamespaces(const Namespaces& all);

// The message for a write to a full namespace.
std::string DescribeFull(const NamespaceSettings& settings, const Usage& usage);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_NAMESPACES_H_
