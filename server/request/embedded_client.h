// The one client of the cluster inside a server. It executes HTTP and Redis
// requests and forwarded gRPC calls with lib739kv's engine
// (client/engine/engine.h), which finds leaders, retries, and gives each write
// a session. It has one connection to each other server, made when the first
// call needs it, and an in-process link to its own (local_link.h). Watches get
// a second engine with its own connections and threads, so that their long
// polls never delay other calls.
//
// A call is tried until shortly before its deadline, so that the reason still
// reaches the caller; for kDefaultPatience without a deadline, and never longer
// than kLongestPatience. Calls beyond ForwardLimits are rejected at once.
//
// Threads: any.
#ifndef KV739_SERVER_REQUEST_EMBEDDED_CLIENT_H_
#define KV739_SERVER_REQUEST_EMBEDDED_CLIENT_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "server/auth/access.h"
#include "server/membership/map_holder.h"
#include "server/request/call_forwarder.h"
#include "server/request/request_counts.h"

namespace kv739::server {

inline constexpr absl::Duration kDefaultPatience = absl::Seconds(5);
inline constexpr absl::Duration kLongestPatience = absl::Seconds(60);

struct ForwardLimits {
  // Of gRPC, in total and for each group, so that a group without a leader
  // leaves room for the others. All ranges together count as one group.
  uint32_t calls = 32768;
  uint64_t bytes = 256 << 20;  // of keys and values
  uint32_t group_calls = 4096;
  uint64_t group_bytes = 64 << 20;
  // The HTTP server and the Redis listener bound their bytes.
  uint32_t http_calls = 4096;
  // Of the watches of both front ends: one for each watch and group.
  uint32_t watch_calls = 65536;
  uint32_t redis_calls = 65536;
  uint64_t watch_bytes = 256 << 20;  // of events that wait for their clients
};

class EmbeddedClient : public CallForwarder {
 public:
  struct Options {
    std::string self;  // this server's host:port in the map
    ForwardLimits limits;
    std::shared_ptr<const Access> access = std::make_shared<Access>();
    std::shared_ptr<RequestCounts> counts = std::make_shared<RequestCounts>();
  };
  // `maps` outlives it.
  static std::unique_ptr<EmbeddedClient> Make(const MapHolder* maps,
                                              Options options);

  // Whether calls for the server of that address have a connection.
  virtual bool IsConnected(const std::string& address) = 0;
  // `maps` has a newer one. Never waits.
  virtual void OnNewMap() = 0;
  // To be called every few seconds, with the monotonic time. In a large
  // cluster, it closes unused connections, so that an idle server has few.
  virtual void Tick(absl::Time now) = 0;
  // Answers the calls in flight, and rejects all later ones. No operation is
  // submitted to this server afterwards. Again: does nothing.
  virtual void Stop() = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_EMBEDDED_CLIENT_H_
