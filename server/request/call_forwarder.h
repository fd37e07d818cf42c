// Has operations done that this server cannot do itself. An interface, since
// what does it is a client of the cluster (server/forward), and the services do
// not know clients.
#ifndef KV739_SERVER_CALL_FORWARDER_H_
#define KV739_SERVER_CALL_FORWARDER_H_

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "raft/types.h"
#include "server/base/operation.h"

namespace kv739::server {

// Who waits for the answer to a forwarded call. Any thread.
class ForwardedCaller : public ReplySink {
 public:
  // False: it has gone, and what is not done yet need not be.
  virtual bool IsAwaited() const = 0;
  // Access::PassOn() of him.
  virtual std::shared_ptr<const std::string> PassOn() { return nullptr; }
};

class CallForwarder {
 public:
  virtual ~CallForwarder() = default;

  // Answers `caller`, not the operation's sink, once: now, from the calling
  // thread, or later from another. `group` is the one that the operation is
  // for; `time_left` what the caller waits. Any thread; never waits.
  virtual void Forward(Operation operation,
                       std::shared_ptr<ForwardedCaller> caller,
                       raft::GroupId group, absl::Duration time_left) = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CALL_FORWARDER_H_
