// Forwards unary calls as a client of the cluster like any other: the way to
// leaders, retries and sessions are lib739kv's (client/engine.h), so a write
// without a WriteId is done once however often it has to be sent. There is one
// connection to each server, made when the first call needs it, and calls that
// wait together travel together.
//
// How long a call is tried: until shortly before its deadline, so that the
// reason still reaches the caller; kDefaultPatience without a deadline, and
// never longer than kLongestPatience.
//
// How many are under way is bounded, for all and for each group, so that a
// group without a leader leaves room for the others. Beyond that calls are
// refused with OVERLOADED at once.
//
// Threads: any, unless said otherwise.
#ifndef KV739_SERVER_FORWARDER_H_
#define KV739_SERVER_FORWARDER_H_

#include <cstdint>
#include <memory>

#include "absl/time/time.h"
#include "server/auth/access.h"
#include "server/membership/map_holder.h"
#include "server/metrics/forward_stats.h"
#include "server/request/call_forwarder.h"

namespace kv739::server {

inline constexpr absl::Duration kDefaultPatience = absl::Seconds(5);
inline constexpr absl::Duration kLongestPatience = absl::Seconds(60);

struct ForwardLimits {
  uint32_t calls = 32768;
  uint64_t bytes = 256 << 20;  // of keys and values
  uint32_t group_calls = 4096;
  uint64_t group_bytes = 64 << 20;
};

class Forwarder : public CallForwarder {
 public:
  // `maps` outlives it.
  static std::unique_ptr<Forwarder> Make(const MapHolder* maps,
                                         const ForwardLimits& limits = {},
                                         const Access& access = {});
  // No call may come any more.
  ~Forwarder() override = default;

  // `maps` has a newer one. Never waits.
  virtual void OnNewMap() = 0;
  // Answers what is under way, and from then on every call with UNAVAILABLE.
  // Again: does nothing.
  virtual void Stop() = 0;
  virtual ForwardStats Stats() const = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_FORWARDER_H_
