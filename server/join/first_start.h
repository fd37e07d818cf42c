// Whether a server with an empty data directory may begin as one of those that
// the cluster file names.
//
// An empty directory is that of a new cluster, or a disk that was replaced; the
// server itself cannot tell. Were a majority of a group to begin anew while one
// that has the data is only late, its data would be locked out. So a server
// begins only when all others of the file have answered and none of them has
// met it, or when each of its groups has a majority that runs and has not; in
// doubt it waits, and says for whom. Servers that joined later and that the
// file does not name cannot be waited for. Spares of the file are waited for a
// moment only: one has data just when it took a member's place, and whoever has
// met the old members refuses those that begin instead of them.
//
// kNewIdRules in first_start.cc lists when the server joins under a new id.
//
// Servers whose files have the same lines in another order would draw different
// ids for the cluster: all take the smallest of those that they would draw.
//
// Pure functions.
#ifndef KV739_SERVER_FIRST_START_H_
#define KV739_SERVER_FIRST_START_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "server/base/identity_file.h"

namespace kv739::server {

// What a server says to one that starts; see proto/raft/v1/raft.proto.
struct InquiryReply {
  std::shared_ptr<const kv::ClusterMap> map;
  bool met = false;
  bool is_new = false;
  bool met_as_another = false;
  uint64_t incarnation = 0;  // see vouching.h
  PeerIncarnations vouched = {};
  bool connected = false;
};

// The reply of a server whose start waits. Only a member that is moving has a
// map that has opened, and it takes nobody for new.
InquiryReply ReplyWhileWaiting(std::shared_ptr<const kv::ClusterMap> map,
                               uint64_t incarnation);

struct Asked {
  kv::Address server;
  absl::StatusOr<InquiryReply> reply;
};

// Marks the error of a start that has found the cluster, but is no member of
// it.
inline constexpr char kNoMemberPayload[] = "kv739/no-member";

bool IsRunning(const Asked& asked);

// Who of those that do not answer need not be waited for.
enum class MayLack : uint8_t {
  kNobody,
  kSpares,   // of the file: the groups of a new cluster do without them
  kAnybody,  // they are gone for good, or were never there
};

struct FirstStart {
  enum class Kind : uint8_t {
    kWait,   // ask again
    kBegin,  // as the node that `map` has for the address
    kJoin,   // as a new node of the cluster: the data was lost
  };
  Kind kind = Kind::kWait;
  std::shared_ptr<const kv::ClusterMap> map;
  std::string reason;  // for kWait and kJoin; a sentence without its end
};

// `own` is what the cluster file of the server at `listen` says; `asked` are
// all others of that file. INVALID_ARGUMENT says why it is no server of
// the cluster. `reserved` is its incarnation (vouching.h), or 0.
absl::StatusOr<FirstStart> DecideFirstStart(
    const kv::ClusterMap& own, const kv::Address& listen,
    absl::Span<const Asked> asked, MayLack may_lack, uint64_t reserved = 0,
    size_t full_mesh_servers = kv::kMostServersOfFullMesh);

// The reason for waiting for servers that do not respond. `error` is that of
// one of them, which may be running with other certificates.
std::string WhyWaitFor(std::vector<std::string> silent,
                       absl::string_view error);

// Whether the map has the server and no group that concerns it.
bool IsSpare(const kv::ClusterMap& map, const kv::Address& server);

// The newest map of those that belong to a cluster; null when there are none.
// INVALID_ARGUMENT when they are of different ones.
absl::StatusOr<std::shared_ptr<const kv::ClusterMap>> NewestMap(
    absl::Span<const Asked> asked);

// How two cluster files differ in what matters: servers, groups. Empty when
// they are one cluster's. `theirs` is that of the server called `whose`.
std::string DescribeDifference(const kv::ClusterMap& own,
                               const kv::ClusterMap& theirs,
                               const std::string& whose);

}  // namespace kv739::server

#endif  // KV739_SERVER_FIRST_START_H_
