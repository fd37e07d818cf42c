// One completion queue and the one thread that serves it: requests of
// clients and the tick.
//
// A turn takes everything that is there (at most kMaxEventsPerTurn), gathers
// operations, and hands them over together at its end: that is what makes
// batches without ever waiting for one.
//
// Threads: the methods of Turn and everything marked "loop thread" belong to
// the loop's thread. Answers start gRPC operations from any thread; a Gate
// keeps them from touching a queue that is shut down.
#ifndef KV739_SERVER_RPC_LOOP_H_
#define KV739_SERVER_RPC_LOOP_H_

#include <grpc/support/time.h>
#include <grpcpp/alarm.h>
#include <grpcpp/completion_queue.h>

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/gate.h"
#include "server/host/request_handler.h"
#include "server/request/dispatcher.h"
#include "server/rpc/callers.h"
#include "server/rpc/failed_clients.h"

namespace kv739::server {

// What a tag of the completion queue points to.
class Event {
 public:
  virtual ~Event() = default;
  // Loop thread.
  virtual void Complete(bool ok) = 0;
};

// An event that calls a method of its owner.
template <typename Owner>
class MethodEvent : public Event {
 public:
  using Method = void (Owner::*)(bool ok);
  MethodEvent(Owner* owner, Method method) : owner_(owner), method_(method) {}
  void Complete(bool ok) override { (owner_->*method_)(ok); }

 private:
  Owner* const owner_;
  const Method method_;
};

// Starting a gRPC operation on a queue that was shut down aborts the process,
// and answers come from threads that know nothing of it. So an operation is
// started inside a gate, and the queue is shut down after Gate::Close().
// OpPass enters the gate for the length of a scope.
class OpPass {
 public:
  explicit OpPass(Gate* gate) : gate_(gate->Enter() ? gate : nullptr) {}
  ~OpPass() {
    if (gate_ != nullptr) gate_->Leave();
  }
  OpPass(const OpPass&) = delete;
  OpPass& operator=(const OpPass&) = delete;
  explicit operator bool() const { return gate_ != nullptr; }

 private:
  Gate* gate_;
};

// Shared by the loop and by every call, which may outlive it: an answer may
// come when all is gone.
struct RpcShared {
  Gate gate;
  std::atomic<uint64_t> map_epoch{0};  // newest known here
  std::atomic<bool> stopping{false};   // new requests are refused

  std::shared_ptr<RequestCounts> counts = std::make_shared<RequestCounts>();

  FailedClients failed_clients;
  // Adds the client of a call that has not finished yet, if they are recorded.
  void NoteFailure(const grpc::ServerContextBase& context) {
    if (!failed_clients.recording()) return;
    if (const OpPass pass(&gate); pass) failed_clients.Add(context.peer());
  }

  // Calls whose end an orderly stop waits for.
  void CallBegins();
  void CallEnds();
  // False when some were left at the deadline.
  bool WaitForCalls(absl::Time deadline);

 private:
  std::mutex mutex_;  // guards calls_
  std::condition_variable none_left_;
  int64_t calls_ = 0;
};

class RpcLoop {
 public:
  static constexpr int kMaxEventsPerTurn = 512;

  RpcLoop(std::unique_ptr<grpc::ServerCompletionQueue> queue,
          std::shared_ptr<RpcShared> shared, Clock* clock,
          std::shared_ptr<const Access> access, const Dispatcher* dispatcher);
  // Shut down by then, or never started.
  ~RpcLoop();
  RpcLoop(const RpcLoop&) = delete;
  RpcLoop& operator=(const RpcLoop&) = delete;

  // `on_tick` runs after each tick, in the loop thread.
  void Start(RequestHandler* handler, uint32_t tick_ms,
             absl::AnyInvocable<void()> on_tick);
  // Closes the gate, shuts the queue down, drains it and joins the thread.
  // All that uses the queue must have been made to end before.
  void Shutdown();

  // Runs `task` in the loop thread, soon. Any thread. Not run when the gate
  // is closed already.
  void Post(absl::AnyInvocable<void()> task);

  grpc::ServerCompletionQueue* queue() { return queue_.get(); }
  const std::shared_ptr<RpcShared>& shared() { return shared_; }
  Gate* gate() { return &shared_->gate; }

  // ---- loop thread ----

  RequestHandler* handler() { return handler_; }
  Callers* callers() { return &callers_; }
  // UNAVAILABLE, with a trailer, if the call names another cluster.
  absl::Status CheckCluster(grpc::ServerContext* context);
  uint64_t now_nanos() const { return clock_->MonotonicNanos(); }
  const Dispatcher* dispatcher() const { return dispatcher_; }
  // Submitted at the end of the turn.
  Dispatcher::Batch* batch() { return &batch_; }
  // The calls that the rest of this turn forwards are sent together at its end.
  void HoldForwardedCalls();

 private:
  void Run();
  void EndTurn();
  void SetNextTick();

  const std::unique_ptr<grpc::ServerCompletionQueue> queue_;
  const std::shared_ptr<RpcShared> shared_;
  Clock* const clock_;
  Callers callers_;
  const Dispatcher* const dispatcher_;
  RequestHandler* handler_ = nullptr;
  uint32_t tick_ms_ = 0;
  absl::AnyInvocable<void()> on_tick_;
  std::thread thread_;

  // Loop thread.
  Dispatcher::Batch batch_;
  gpr_timespec tick_due_at_{};
  bool tick_due_ = false;
  bool holds_forwarded_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RPC_LOOP_H_
