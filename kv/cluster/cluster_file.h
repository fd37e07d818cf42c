// The cluster file, the same for servers and clients: one server a line,
// `host:port [key=value ...]`. Every five servers in a row form a group, or
// every three with the line `group_size=3`. The line `groups_per_five=N` gives
// them N groups instead of one, `keep_spares=N` keeps N spares out of new
// groups, and `hash_tags=off` spreads keys that have the same {tag}. What
// people also write is taken where it is plain what they mean: commas between
// servers, quotes, `http://` in front.
#ifndef KV739_KV_CLUSTER_FILE_H_
#define KV739_KV_CLUSTER_FILE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// Bounds of what is accepted.
inline constexpr size_t kMaxClusterFileBytes = 4 << 20;
inline constexpr size_t kMaxClusterFileLineBytes = 1024;
inline constexpr size_t kMinClusterServers = 3;
// Any server tells a client of the others.
inline constexpr size_t kMinClientServers = 1;
inline constexpr uint32_t kMaxGroupsPerFive = 1024;
inline constexpr uint32_t kMaxKeptSpares = 1024;
inline constexpr uint32_t kDefaultGroupSize = 5;
constexpr bool IsGroupSize(uint32_t size) { return size == 3 || size == 5; }

// Parse brings a host into one spelling: names in lower case, IPv6 in its
// shortest form. Names are not looked up, so "localhost" and "127.0.0.1" are
// two hosts here.
struct Address {
  std::string host;  // IPv6 without brackets
  uint16_t port = 0;
  bool operator==(const Address&) const = default;
  // "host:port", "[::1]:port"; the one spelling used everywhere.
  std::string ToString() const;
  // INVALID_ARGUMENT says what is wrong with it.
  static absl::StatusOr<Address> Parse(absl::string_view text);
};

struct ServerLine {
  Address address;
  // Ports for metrics and HTTP: as given, else 9090 and 8080 plus the
  // server's position among those of the same host in the file (counting
  // those with given ports). A default that is taken already is an error, not
  // moved: where a server's metrics are must be plain from the file.
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  int line = 0;
  std::string zone = {};  // empty: none
  // `resp=`, the port for Redis clients; 0: not given. It is not in the map.
  uint16_t resp_port = 0;
};

inline constexpr size_t kMaxZoneBytes = 63;
// OK for a name of letters, digits, `.`, `_` and `-`, and for the empty name.
absl::Status CheckZone(absl::string_view zone);

struct ClusterFile {
  std::vector<ServerLine> servers;  // in the file's order
  // Groups on one set of servers.
  uint32_t groups_per_five = 1;
  // Spare servers that no new group is formed of. No part of what the cluster
  // is: it may be changed, and the leader of group 0 stores its own file's.
  std::optional<uint32_t> keep_spares = std::nullopt;
  // SlotFunction::kTag. Part of what the cluster is, as groups_per_five.
  // Without the line, kv739d gives a new cluster hash tags. The map that such
  // a file implies has none, so that all releases derive the same id from it.
  std::optional<bool> hash_tags = std::nullopt;
  uint32_t group_size = kDefaultGroupSize;  // of a new cluster; part of its id
  // The last sets of `group_size` servers that form no group at the first
  // start. Part of the id. It is no line: ForNewCluster() derives it.
  size_t spare_sets = 0;
};

// `name` is what errors call the file. INVALID_ARGUMENT, as
// "name:line:column: what", for a malformed or duplicate line, an unknown
// attribute, a port twice on one host, fewer than `least` servers,
// a setting twice or out of bounds, or more groups than
// there are slots for them. Comments, blank lines and trailing spaces are fine,
// and all that PlainText() takes.
absl::StatusOr<ClusterFile> ParseClusterFile(absl::string_view text,
                                             absl::string_view name,
                                             size_t least = kMinClusterServers);
// The same, from a file; NOT_FOUND names the path and the reason.
absl::StatusOr<ClusterFile> ReadClusterFile(const std::string& path,
                                            size_t least = kMinClusterServers);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_FILE_H_
