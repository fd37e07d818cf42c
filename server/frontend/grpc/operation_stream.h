// A client's stream: many operations in flight, results in any order.
//
// One message is written at a time; results that come meanwhile go into the
// next one. What a stream may hold is bounded on all sides:
//   operations without a written result   max_operations, then OVERLOADED
//   bytes of one result message           max_message_bytes
//   bytes of results that wait            pause_bytes: no more is read from
//       the client until they have left; max_waiting_bytes: values of reads
//       are dropped with OVERLOADED; four times that: old values of writes,
//       with UNKNOWN (they can be asked for again under their sequence)
//
// std::mutex, since absl::Mutex of Debian looks for deadlocks at every lock.
//
// Threads: results come from any thread; everything else in the loop thread.
// Ownership: the service holds a stream until gRPC is done with it, and each
// operation under way holds it too. A stream whose client is gone drops its
// results.
#ifndef KV739_SERVER_OPERATION_STREAM_H_
#define KV739_SERVER_OPERATION_STREAM_H_

#include <grpcpp/server_context.h>
#include <grpcpp/support/async_stream.h>

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "server/base/operation.h"
#include "server/request/result_queue.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

class OperationStream final
    : public ReplySink,
      public std::enable_shared_from_this<OperationStream> {
 public:
  struct Hooks {
    absl::AnyInvocable<void()> accepted;  // a client has come
    // gRPC is done with the stream; the stream may go.
    absl::AnyInvocable<void()> ended;
  };

  OperationStream(RpcLoop* loop, const StreamLimits& limits, Hooks hooks);

  // Waits for a client.
  void Arm(UnaryMethods* service);
  // If it is open, ends as UNAVAILABLE when all operations under way are
  // answered.
  void End(std::string why);
  // After the loop has ended: lets go of what belongs to gRPC.
  void Release();

  // Any thread.
  void Deliver(kv::Result reply) override;
  void Flush() override;

 private:
  // Marks the results that need an ExecuteResponse.
  class ExecuteSink final : public ReplySink {
   public:
    explicit ExecuteSink(OperationStream* stream) : stream_(stream) {}
    void Deliver(kv::Result reply) override {
      reply.general = true;
      stream_->Deliver(std::move(reply));
    }
    void Flush() override { stream_->Flush(); }

   private:
    OperationStream* const stream_;
  };

  void OnAccepted(bool ok);
  void OnRead(bool ok);
  void OnWritten(bool ok);
  void OnFinished(bool ok);

  void Read();
  // Takes the operations of request_ that there is room for.
  void TakeOperations();
  // Ends the call when nothing is left to do.
  void FinishIfDone();
  void EndIfOver();

  RpcLoop* const loop_;  // outlives all events, not the object
  const std::shared_ptr<RpcShared> shared_;
  const StreamLimits limits_;
  Hooks hooks_;
  MethodEvent<OperationStream> accepted_tag_, read_tag_, written_tag_,
      finished_tag_;

  std::optional<grpc::ServerContext> context_;
  std::optional<grpc::ServerAsyncReaderWriter<v1::ResultBatch, BoundedRequest>>
      call_;
  v1::OperationBatch request_;
  BoundedRequest bounded_{&request_};
  Sender sender_{FrontEnd::kGrpc};
  ExecuteSink execute_sink_{this};

  // Loop thread.
  bool open_ = false;  // accepted and not finished
  bool reading_ = false;
  bool read_paused_ = false;
  bool input_over_ = false;
  std::optional<std::string> end_reason_;
  bool finishing_ = false;
  bool finished_ = false;
  absl::Status refusal_;  // why input is over, when it is our doing

  std::mutex mutex_;     // guards what follows
  ResultQueue results_;  // broken: the stream has no client any more
  // Being written; whoever made it so is the only one to touch it until the
  // event comes.
  std::unique_ptr<ResultQueue::Batch> writing_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OPERATION_STREAM_H_
