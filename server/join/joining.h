// Runs the state machines of a start (startup.h, joining_request.h) with the
// real disk, network and clock, and responds to other servers that start.
//
//   BeginMembership()  takes the data directory, and decides who the server is
//   Join()             follows if the decision is to join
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
#include "raft/types.h"
#include "server/base/notification.h"
#include "server/join/data_directory.h"
#include "server/join/start_step.h"
#include "server/membership/directory_client.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

// ---- what servers ask each other ----

// The port of a server that waits to begin or to join: who asks is told so.
class Presence {
 public:
  virtual ~Presence() = default;  // closes it
  // What everybody else is told.
  virtual void Explain(const std::string& why) = 0;
  // The latest call of a member; one with a map is preferred.
  virtual std::optional<MemberCall> Called() const { return std::nullopt; }
  // The numeric addresses that it listens on.
  virtual std::vector<std::string> Addresses() const { return {}; }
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

struct MembershipConfig : StartOptions {
  // With `single`: the data directory need not be that of a server that began
  // so.
  bool may_be_member = false;
  kv::Keyring keys;
  const Notification* cancel = nullptr;  // may be null
  // Called with the reason before each pause; may be empty.
  std::function<void(absl::string_view why)> on_wait;
  // Called before the start fails because the server was removed; may be empty.
  std::function<void(absl::string_view why)> on_removed;
};

struct Membership : StartDecision {
  std::unique_ptr<DataDirectory> directory;
};

// Returns when the server's own name resolves; CANCELLED after `cancel`.
absl::Status WaitForOwnName(const MembershipConfig& config);
// Errors carry the exit code (exit_code.h); CANCELLED after `cancel`.
absl::StatusOr<Membership> BeginMembership(const MembershipConfig& config,
                                           const ServerQuestions& questions);
// Has the port meanwhile, asks until the directory has the node, and saves the
// map. The data directory stays when it fails: started again, the server goes
// on with joining.
absl::Status Join(const MembershipConfig& config,
                  const ServerQuestions& questions, Membership* membership);
// Returns the saved map of the directory's cluster, or null if none is usable.
absl::StatusOr<MapHolder::Map> ReadOwnMap(const DataDirectory& directory);

// ---- the server that is asked ----

// An error if `path` now leads to the directory of another server than the open
// one.
absl::Status CheckNotCovered(const DataDirectory& open,
                             const std::string& path);

// `incarnation` is that of the one that asks; 0: it has none.
InquiryReply HandleInquiry(const MapHolder& maps, DataDirectory& own,
                           absl::string_view address, uint64_t incarnation = 0);
// Takes a newer map from a server that this one may not know yet. Equal cluster
// files yield equal ids, so only `incarnations`, which that server knows, show
// that it is in this cluster: one must match, and none may differ. Returns
// false if one differs.
bool HandleOffer(MapHolder::Map map, const PeerIncarnations& incarnations,
                 const DataDirectory& own, MapHolder* maps);
// Whether `offered` is newer than `own`, and gives another address to a member
// that is connected here. It may come from copies of the members' disks.
bool MovesConnectedMember(
    const kv::ClusterMap& offered, const kv::ClusterMap& own,
    const std::function<bool(raft::NodeId)>& is_connected);
// The member that an announcement of a move is about; null if it must be
// ignored. See docs/internals/identity.md, "Changing an address".
const kv::NodeInfo* FindMovingMember(const kv::ClusterMap& map,
                                     DataDirectory& own,
                                     const kv::Address& from,
                                     const kv::Address& to,
                                     uint64_t incarnation);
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
