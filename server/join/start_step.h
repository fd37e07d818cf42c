// What the state machines of a start (startup.h, joining_request.h) exchange
// with their driver. A machine only computes. Its driver, which is joining.cc
// in kv739d, does the work of each step and reports one event.
#ifndef KV739_SERVER_JOIN_START_STEP_H_
#define KV739_SERVER_JOIN_START_STEP_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/dns_name.h"
#include "server/join/discovery.h"
#include "server/join/inquiries.h"
#include "server/log/logging.h"

namespace kv739::server {

struct StartOptions {
  kv::ClusterFile cluster;
  kv::Address listen;
  std::string data_dir;
  bool join = false;
  // If this is set, `cluster` lists only this server.
  std::optional<Discovery> discovery;
  // No peers are configured (single_server.h).
  bool single = false;
  // Begins without servers of the file that do not respond, and overrides the
  // next two.
  bool new_cluster = false;
  // Never creates a cluster.
  bool cluster_exists = false;
  // How long it listens for members of an existing cluster before it creates
  // one.
  absl::Duration listen_time;
  // The ports of a server that the file does not list. With 0, it takes the
  // next port that no server of its host uses.
  uint16_t metrics_port = 0;
  uint16_t http_port = 0;
  // How long a server that was told to join keeps trying.
  absl::Duration deadline = absl::Seconds(60);
  size_t full_mesh_servers = kv::kMostServersOfFullMesh;  // as in HostOptions
};

struct StartDecision {
  enum class Kind : uint8_t {
    kResume,  // with the id that the data directory had
    kBegin,   // as listed in the cluster file
    kJoin,    // under an id that the cluster has yet to accept
  };
  Kind kind = Kind::kResume;
  // The newest known map. It has this server, unless the server is joining.
  std::shared_ptr<const kv::ClusterMap> map;
  // The map that the cluster began with, reduced to the groups that still
  // concern this server. A new data directory gets these replicas.
  kv::ClusterMap first;
  kv::NodeInfo self;        // with the ports that it is to use
  bool was_called = false;  // by a cluster of which its file names no server

  bool joining() const { return kind == Kind::kJoin; }
};

struct JoinQuestion {
  uint64_t cluster_id = 0;
  kv::NodeInfo node;
};
struct JoinReply {
  std::string leader;                 // not done: ask this server, if known
  std::optional<kv::ClusterMap> map;  // done: the map has the node
};

// The driver does what is set, in the order of the fields.
struct StartStep {
  struct Announcement {
    kv::ClusterMap file;  // without servers, inquiries get NOT_FOUND
    uint64_t incarnation = 0;
  };
  struct LogLine {
    LogLevel level;
    EventType type;
    std::string text;
  };
  struct JoinRequest {
    kv::Address to;
    JoinQuestion question;
    absl::Duration timeout;
  };

  // Closes the port that `announce` has opened.
  bool withdraw = false;
  // Durable writes. The start fails if one of them does.
  std::optional<Identity> identity;  // the directory adds the incarnation
  PeerIncarnations vouched;
  std::shared_ptr<const kv::ClusterMap> map;
  // Opens the server's port, and replies to inquiries that the server is new.
  std::optional<Announcement> announce;
  std::vector<LogLine> log;
  // The last step has the decision, or an error with its exit code.
  std::optional<absl::StatusOr<StartDecision>> decision;
  bool removed = false;  // the error is that the server has left the cluster
  // Tells operators why the server waits, and then pauses.
  std::string reason;
  absl::Duration pause;
  // Each of these causes one event. Inquiries run in parallel, also with those
  // of earlier steps.
  bool reserve = false;  // see DataDirectory::ReserveIncarnation()
  std::optional<kv::DnsName> lookup;
  std::optional<JoinRequest> join;
  std::vector<Inquiry> inquiries;
};

struct ReservedIncarnation {
  uint64_t value = 0;
};
// The event is std::monostate if the driver has nothing to wait for.
using StartEvent =
    std::variant<std::monostate, ReservedIncarnation, kv::DnsAnswer,
                 absl::StatusOr<JoinReply>, InquiryResult>;

// A member of an existing cluster has called the port of a waiting server.
struct MemberCall {
  std::string host;
  std::shared_ptr<const kv::ClusterMap> map;  // null if it has offered none
};

class StartMachine {
 public:
  virtual ~StartMachine() = default;
  // Must not be called after the step with the decision. `now` is monotonic.
  virtual StartStep Next(absl::Time now, StartEvent event) = 0;
  // Counts for the next steps. The same call may be reported again.
  virtual void OnCall(const MemberCall& /*call*/) {}
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_START_STEP_H_
