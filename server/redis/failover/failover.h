// Decides which server Redis clients should use.
// See "Failover" in docs/internals/redis.md. Threads: the listener's.
#ifndef KV739_SERVER_REDIS_FAILOVER_FAILOVER_H_
#define KV739_SERVER_REDIS_FAILOVER_FAILOVER_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/membership/neighbors.h"
#include "server/metrics/serving_monitor.h"

namespace kv739::redis {

inline constexpr int kSentinelOffset = 20'000;  // from the Redis port
// The master name for which all sentinels name the same server.
inline constexpr char kSharedMaster[] = "kv739-shared";

class Failover {
 public:
  static constexpr absl::Duration kTick = server::ServingMonitor::kTick;
  static constexpr int kPatienceTicks = server::ServingMonitor::kPatienceTicks;
  // A sentinel that loses a peer has this long to find itself cut off instead.
  static constexpr int kConfirmTicks = 3;

  struct Parts {
    raft::NodeId self;
    const server::MapHolder* maps = nullptr;
    const server::Neighbors* neighbors = nullptr;
    server::Transport* transport = nullptr;
    const server::ServingMonitor* monitor = nullptr;
    std::function<std::map<raft::NodeId, std::string>()> take_notices;
    kv::Address address;             // for clients; an empty host is automatic
    std::vector<std::string> names;  // of masters; empty: this is no sentinel
    // For an automatic host: AnnouncedHosts() of the Redis port.
    std::function<std::vector<std::string>(const std::string& known)> hosts;
  };
  explicit Failover(Parts parts) : parts_(std::move(parts)) {}

  // Returns the servers whose loss subscribers must be told. It precedes the
  // other calls.
  std::vector<raft::NodeId> Tick(bool stopping);
  bool MustDropClients() const { return parts_.monitor->MustDropClients(); }
  // None if no known server can serve. The client has reached `local_host`.
  std::optional<kv::Address> Master(absl::string_view name,
                                    const std::string& local_host);
  // In the family of `local_host`, if that server accepts clients in it.
  kv::Address AddressOf(raft::NodeId id, const std::string& local_host) const;
  std::vector<kv::Address> OtherSentinels(const std::string& local_host) const;
  const std::vector<std::string>& names() const { return parts_.names; }

 private:
  // From the worst master to the best. The numbers are on the wire.
  enum State : uint8_t {
    kStopping,
    kDown,
    kUnready,
    kWasReady,
    kReady,
    kLast = kReady
  };
  struct Seen {
    State state = kUnready;
    kv::Address address;  // for Redis clients; no host if it is no sentinel
    static auto Fields(auto& s) {
      return std::tie(s.state, s.address.host, s.address.port);
    }
    bool is_missed = false;  // by any sentinel
  };
  // It follows a notice.
  struct Supplement {
    std::string second_host;  // of the other family; may be empty
    raft::NodeId shared;      // its choice for kSharedMaster
    static auto Fields(auto& s) { return std::tie(s.second_host, s.shared); }
  };
  struct Server {
    Seen own;
    std::string receiver_host;          // as that server sees this one
    std::map<raft::NodeId, Seen> seen;  // by that server itself
    static auto Fields(auto& s) {       // its notice
      return std::tie(s.own, s.receiver_host, s.seen);
    }
    Supplement more;
    int silent_ticks = 0;
  };

  void Refresh();
  Seen See(raft::NodeId id) const;
  // States above `enough` count as equal. None if all servers are down.
  std::optional<raft::NodeId> Best(State enough) const;
  std::optional<raft::NodeId> Shared() const;
  void ChooseOwnHosts(const kv::Address& member);

  const Parts parts_;
  std::map<raft::NodeId, Server> servers_;  // the sentinels, including this one
  std::map<raft::NodeId, Seen> view_;  // of all servers, with the others' help
  std::map<raft::NodeId, int> lost_ticks_;  // until the loss is announced
  std::string numeric_host_;                // of this server, as a peer sees it
  int unready_ticks_ = kPatienceTicks;
  bool stopping_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_FAILOVER_FAILOVER_H_
