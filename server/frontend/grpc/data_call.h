// What the unary calls for keys share: the checks before a call starts, and its
// counted response. Threads: as for UnaryCall.
#ifndef KV739_SERVER_FRONTEND_GRPC_DATA_CALL_H_
#define KV739_SERVER_FRONTEND_GRPC_DATA_CALL_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "server/frontend/grpc/call_sender.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/request/result_queue.h"
#include "server/rpc/grpc_status.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

template <typename Request, typename Response>
class DataCall : public UnaryCall<Request, Response> {
 public:
  using RequestType = Request;
  using ResponseType = Response;

  DataCall(AnyUnaryPool* pool, StreamLimits limits)
      : UnaryCall<Request, Response>(pool), limits_(std::move(limits)) {}

 protected:
  // Identifies the sender, or fails the call and returns false.
  bool Accept(const absl::Status& decoded) {
    if (!decoded.ok()) {
      Fail(kv::Failure(kv::Code::kInvalidArgument,
                       std::string(decoded.message())));
    } else if (this->shared()->stopping.load()) {
      Fail(kv::Failure(kv::Code::kUnavailable, "server is stopping"));
    } else if (this->overloaded()) {
      Fail(
          kv::Failure(kv::Code::kOverloaded, "too many calls are in progress"));
    } else if (const absl::Status room =
                   IdentifySender(this->loop(), this->context(), &sender_);
               !room.ok()) {
      Fail(kv::Failure(kv::Code::kOverloaded, std::string(room.message())));
    } else {
      return true;
    }
    return false;
  }
  Sender& sender() { return sender_; }

  // gRPC would queue any amount for a client that does not read. Turns `reply`
  // into a failure if there is no room for it.
  void CountUntilSent(kv::Result* reply) {
    const uint64_t bytes = reply->data_bytes();
    if (bytes < kCountedResponseBytes) return;
    if (!TotalHasRoomFor(limits_, *reply)) return DropResult(reply);
    limits_.total_bytes->fetch_add(bytes, std::memory_order_relaxed);
    this->RunAfterwards([total = limits_.total_bytes, bytes] {
      total->fetch_sub(bytes, std::memory_order_relaxed);
    });
  }
  void Succeed() {
    this->shared()->counts->Add(FrontEnd::kGrpc, kv::Code::kOk);
    this->Finish(grpc::Status::OK);
  }
  void Fail(const kv::Result& reply) {
    this->shared()->counts->Add(FrontEnd::kGrpc, reply.code);
    this->shared()->NoteFailure(this->context());
    v1::Error error;
    EncodeError(reply, &error);
    this->AddTrailer(kErrorTrailer, error.SerializeAsString());
    this->Finish(ToStatus(reply));
  }

 private:
  // Smaller responses are bounded by the number of calls.
  static constexpr uint64_t kCountedResponseBytes = 16 << 10;

  const StreamLimits limits_;
  Sender sender_{FrontEnd::kGrpc};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_FRONTEND_GRPC_DATA_CALL_H_
