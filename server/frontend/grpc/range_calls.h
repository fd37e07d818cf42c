// Range, CountRange and DeleteRange. A range spans groups, so these calls
// always go through the embedded client. Threads: as for UnaryCall.
#ifndef KV739_SERVER_FRONTEND_GRPC_RANGE_CALLS_H_
#define KV739_SERVER_FRONTEND_GRPC_RANGE_CALLS_H_

#include <memory>
#include <utility>

#include "server/frontend/grpc/data_call.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/request/range_run.h"

namespace kv739::server {

inline kv::Result NoEmbeddedClient() {
  return kv::Failure(
      kv::Code::kUnavailable,
      "this server cannot reach other servers for a range or a view");
}

class RangeCall final : public DataCall<v1::RangeRequest, v1::RangeResponse>,
                        public ForwardedCaller {
 public:
  using DataCall::DataCall;

  void Start() {
    Operation operation;
    if (!Accept(DecodeRequest(request(), &operation))) return;
    if (!loop()->dispatcher()->can_forward()) return Fail(NoEmbeddedClient());
    loop()->dispatcher()->Execute(
        sender(), std::move(operation),
        std::static_pointer_cast<RangeCall>(shared_from_this()), TimeLeft());
  }

  void Deliver(kv::Result reply) override {
    CountUntilSent(&reply);
    if (!reply.ok()) return Fail(reply);
    EncodeResponse(&reply, &response());
    Succeed();
  }
  void Flush() override {}
  bool IsAwaited() const override { return !cancelled(); }
  bool IsQuick() const override { return false; }
};

template <typename Request>
class RangeJobCall final : public DataCall<Request, v1::RangeJobResponse>,
                           public RangeCaller {
 public:
  using DataCall<Request, v1::RangeJobResponse>::DataCall;

  void Start() {
    RangeTask task;
    if (!this->Accept(DecodeRequest(this->request(), &task))) return;
    if (!this->loop()->dispatcher()->can_forward()) {
      return this->Fail(NoEmbeddedClient());
    }
    task.time_left = this->TimeLeft();
    if (task.kind == kv::KeyWalk::Kind::kDelete) {
      this->sender().route = "delete_range";
    }
    RunRange(this->loop()->dispatcher(), this->sender(), task,
             std::static_pointer_cast<RangeJobCall>(this->shared_from_this()));
  }

  State state() const override {
    if (this->cancelled()) return State::kGone;
    return this->shared()->stopping.load() ? State::kLeaving : State::kWaiting;
  }
  void OnProgress(const RangeProgress& progress) override {
    EncodeResponse(progress, &this->response());
    this->Succeed();
  }
  void OnFailure(const kv::Result& failure) override { this->Fail(failure); }
};

}  // namespace kv739::server

#endif  // KV739_SERVER_FRONTEND_GRPC_RANGE_CALLS_H_
