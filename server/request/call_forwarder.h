// Executes requests wherever their group's leader is. EmbeddedClient implements
// it; tests of the front ends use a fake. Threads: any; nothing waits.
#ifndef KV739_SERVER_CALL_FORWARDER_H_
#define KV739_SERVER_CALL_FORWARDER_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "kv/watch/page_pool.h"
#include "server/base/operation.h"
#include "server/request/request_counts.h"

namespace kv739::server {

// Hands operations to the replicas of this server.
using SubmitLocally = std::function<void(std::vector<Operation>)>;

// Who waits for the result. A successful one names the server that executed the
// request in `leader`.
class ForwardedCaller : public ReplySink {
 public:
  // False: it has gone, and what is not done yet need not be.
  virtual bool IsAwaited() const { return true; }
  // False: Deliver() takes too long for a thread that also serves Raft.
  virtual bool IsQuick() const { return true; }
};

struct ForwardedCall {
  FrontEnd front_end = FrontEnd::kGrpc;
  // For gRPC, `group` is the one that this server has routed it to. The
  // requests of a range have none.
  Operation operation;
  std::shared_ptr<const std::string> requester;  // Access::PassOn()
  std::shared_ptr<ForwardedCaller> caller;
  absl::Duration time_left = absl::InfiniteDuration();
  bool of_watch = false;  // a long poll, or a page of its listing; not routed
};

class CallForwarder {
 public:
  virtual ~CallForwarder() = default;

  // From now on the replicas of this server take operations.
  virtual void Start(const SubmitLocally& /*submit*/) {}
  // Answers `call.caller` once: now, from the calling thread, or later from
  // another.
  virtual void Forward(ForwardedCall call) = 0;
  // While true, calls are collected and then sent together.
  virtual void Hold(bool /*hold*/) {}
  // This server leads the group: the next calls try it first.
  virtual void NoteLeadership(raft::GroupId /*group*/) {}
  // For kv::WatchOptions::pages.
  virtual std::shared_ptr<kv::PagePool> watch_pages() const { return nullptr; }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_CALL_FORWARDER_H_
