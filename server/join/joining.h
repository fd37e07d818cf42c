// Who a server is when it starts, and how it becomes a node of the cluster.
//
// Its data directory decides: the identity in it is its own, whatever the
// cluster file says. A server with an empty directory asks those of the file
// until it is sure (first_start.h): when one of them has met a server of its
// address, the directory was lost, and it must not come back as the old one,
// which may have voted on what is forgotten now. It joins under a new id, and
// the directory (group 0) gives it the places of the old one.
//
//   BeginMembership()  takes the data directory; who am I, what map
//   Join()             when `joining`
//
// One thread; blocks for the disk and for other servers.
#ifndef KV739_SERVER_JOINING_H_
#define KV739_SERVER_JOINING_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/dns_name.h"
#include "raft/types.h"
#include "server/base/notification.h"
#include "server/join/data_directory.h"
#include "server/join/first_start.h"
#include "server/membership/directory_client.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

// ---- what servers ask each other ----

struct JoinQuestion {
  uint64_t cluster_id = 0;
  kv::NodeInfo node;
};
struct JoinReply {
  std::string leader;                 // not done: ask this one, when known
  std::optional<kv::ClusterMap> map;  // done: it has the node
};

// The port of a server that waits to begin or to join: who asks is told so.
class Presence {
 public:
  virtual ~Presence() = default;  // closes it
  // What everybody else is told.
  virtual void Explain(const std::string& why) = 0;
};

// Block, up to the timeout. Any thread, several at once.
struct ServerQuestions {
  std::function<absl::StatusOr<InquiryReply>(
      const kv::Address& to, const kv::Address& own, absl::Duration timeout)>
      inquire;
  std::function<absl::StatusOr<JoinReply>(const kv::Address& to,
                                          const JoinQuestion& question,
                                          absl::Duration timeout)>
      join;
  // `file` is what the server's cluster file says; it may have no servers.
  // `incarnation` is the reserved one (vouching.h), or 0.
  std::function<absl::StatusOr<std::unique_ptr<Presence>>(
      const kv::ClusterMap& file, uint64_t incarnation)>
      appear;
  // Of a host, see server_names.h.
  std::function<std::vector<std::string>(const std::string& host)> addresses_of;
};

// ---- the server that starts ----

inline constexpr absl::Duration kInquireTimeout = absl::Seconds(1);
inline constexpr absl::Duration kJoinAttemptTimeout = absl::Seconds(3);
// How long a server that was told to join keeps asking for the others.
inline constexpr absl::Duration kJoinDeadline = absl::Seconds(60);
inline constexpr absl::Duration kJoinPause = absl::Milliseconds(100);
inline constexpr absl::Duration kJoinProgress = absl::Seconds(5);
// Who waits to begin says so after the first, and again after each further one.
inline constexpr absl::Duration kFirstWord = absl::Seconds(4);
inline constexpr absl::Duration kNextWord = absl::Seconds(60);
// Those that start at the same time find each other within this, also where
// nobody else is waited for.
inline constexpr absl::Duration kFirstStartPatience = absl::Seconds(3);

// See discovery.h.
struct Discovery {
  kv::DnsName name;
  uint32_t expect = 0;  // the number of founders; 0: this server only joins
};

struct MembershipConfig {
  kv::ClusterFile cluster;
  kv::Address listen;
  std::string data_dir;
  bool join = false;
  // If set, `cluster` lists only this server.
  std::optional<Discovery> discovery;
  // No peers are configured (single_server.h). With `may_be_member`, the data
  // directory need not be that of a server that began so.
  bool single = false;
  bool may_be_member = false;
  // Begins without servers of the file that do not answer.
  bool new_cluster = false;
  // For a server that the file does not have; 0: as for a further server of
  // the host.
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  absl::Duration deadline = kJoinDeadline;
  const Notification* cancel = nullptr;  // may be null
  // Called with the reason before each pause; may be empty.
  std::function<void(absl::string_view why)> on_wait;
  // Called before the start fails because the server was removed; may be empty.
  std::function<void(absl::string_view why)> on_removed;
};

struct Membership {
  std::unique_ptr<DataDirectory> directory;
  // The newest map known. Has this node, unless it is joining.
  std::shared_ptr<const kv::ClusterMap> map;
  // The map that the cluster began with, as far as this node is concerned by it
  // still: a new directory gets these replicas.
  kv::ClusterMap first;
  bool joining = false;
  bool all_starting = false;  // a voucher has found that all servers are new
  kv::NodeInfo self;          // with the ports that it is to use
};

inline bool IsCancelled(const MembershipConfig& config) {
  return config.cancel != nullptr && config.cancel->HasBeenNotified();
}

// Errors carry the exit code (exit_code.h); CANCELLED after `cancel`.
absl::StatusOr<Membership> BeginMembership(const MembershipConfig& config,
                                           const ServerQuestions& questions);
// Has the port meanwhile, asks until the directory has the node, and saves the
// map. The data directory stays when it fails: started again, the server goes
// on with joining.
absl::Status Join(const MembershipConfig& config,
                  const ServerQuestions& questions,
                  const DataDirectory* directory, Membership* membership);

// ---- the server that is asked ----

// `incarnation` is that of the one that asks; 0: it has none.
InquiryReply HandleInquiry(const MapHolder& maps, DataDirectory& own,
                           absl::string_view address, uint64_t incarnation = 0);
// Takes a newer map from a server that this one may not know yet. Equal cluster
// files yield equal ids, so only `incarnations`, which that server knows, show
// that it is in this cluster: one must match, and none may differ. Returns
// false if one differs.
bool HandleOffer(MapHolder::Map map, const PeerIncarnations& incarnations,
                 const DataDirectory& own, MapHolder* maps);
// UNAVAILABLE while another server with the address of `node` is connected:
// joining would declare that server lost.
absl::Status CheckAddressIsFree(
    const kv::ClusterMap& map, const kv::NodeInfo& node,
    const std::function<bool(raft::NodeId)>& is_connected);
// `done` is called once, perhaps before it returns. Errors: INVALID_ARGUMENT or
// FAILED_PRECONDITION when it is refused, UNAVAILABLE to try again.
void HandleJoin(const JoinQuestion& question, const MapHolder* maps,
                const std::function<void(const kv::DirectoryChange&,
                                         DirectoryDone)>& propose,
                absl::AnyInvocable<void(absl::StatusOr<JoinReply>)> done);

}  // namespace kv739::server

#endif  // KV739_SERVER_JOINING_H_
