// Unary methods on a completion queue: a pool of call objects that are armed,
// run, finished and armed again, with their messages.
//
// A pool keeps `armed` calls waiting for requests and grows up to `max_calls`
// while calls run. When no more than `armed` are left, requests are marked as
// too many, for the handler to refuse: they would wait inside gRPC without a
// bound otherwise. The objects are kept for reuse, without large values.
//
// A call is over when its answer has left and gRPC has said how it ended.
//
// gRPC sees the messages of all methods as MessageLite: code for each type is
// made of what is at the end of this header only.
//
// Threads: everything in the loop thread except UnaryCall::Finish(),
// AddTrailer(), cancelled() and TimeLeft().
#ifndef KV739_SERVER_UNARY_CALL_H_
#define KV739_SERVER_UNARY_CALL_H_

#include <google/protobuf/message_lite.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/server_context.h>
#include <grpcpp/support/async_unary_call.h>

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/rpc/bounded_request.h"
#include "server/rpc/rpc_loop.h"

namespace kv739::server {

using UnaryWriter =
    grpc::ServerAsyncResponseWriter<google::protobuf::MessageLite>;

// The unary methods of a service, by their place in its .proto file.
class UnaryMethods {
 public:
  virtual ~UnaryMethods() = default;
  // Ends the process when there is none of that name, or one of other messages.
  int IndexOf(absl::string_view name,
              const google::protobuf::MessageLite& request,
              const google::protobuf::MessageLite& response) const;
  // Asks gRPC for the next request.
  virtual void Request(int method, grpc::ServerContext* context,
                       BoundedRequest* request, UnaryWriter* writer,
                       grpc::ServerCompletionQueue* queue, void* tag) = 0;
  // The same for a method that streams its responses. `request` is null if it
  // streams its requests too.
  virtual void RequestStreaming(
      int method, grpc::ServerContext* context, BoundedRequest* request,
      grpc::internal::ServerAsyncStreamingInterface* stream,
      grpc::ServerCompletionQueue* queue, void* tag) = 0;
  // "Admin.Die"
  std::string NameOf(int method) const;
  // Others are refused before a call is handled.
  virtual CallerMust caller_must() const = 0;

 protected:
  virtual absl::string_view service_name() const = 0;
};

// What gRPC is given as the service `Definition`, like v1::Admin.
template <typename Definition>
class UnaryService final : public Definition::AsyncService,
                           public UnaryMethods {
 public:
  explicit UnaryService(CallerMust caller_must) : caller_must_(caller_must) {}

  CallerMust caller_must() const override { return caller_must_; }
  void Request(int method, grpc::ServerContext* context,
               BoundedRequest* request, UnaryWriter* writer,
               grpc::ServerCompletionQueue* queue, void* tag) override {
    this->RequestAsyncUnary(method, context, request, writer, queue, queue,
                            tag);
  }
  void RequestStreaming(int method, grpc::ServerContext* context,
                        BoundedRequest* request,
                        grpc::internal::ServerAsyncStreamingInterface* stream,
                        grpc::ServerCompletionQueue* queue,
                        void* tag) override {
    if (request == nullptr) {
      this->RequestAsyncBidiStreaming(method, context, stream, queue, queue,
                                      tag);
    } else {
      this->RequestAsyncServerStreaming(method, context, request, stream, queue,
                                        queue, tag);
    }
  }

 protected:
  absl::string_view service_name() const override {
    return Definition::service_full_name();
  }

 private:
  const CallerMust caller_must_;
};

class AnyUnaryPool;

class AnyUnaryCall : public Event,
                     public std::enable_shared_from_this<AnyUnaryCall> {
 public:
  // While the call runs.
  const grpc::ServerContext& context() const { return *context_; }
  RpcLoop* loop() const;
  // Runs in the loop thread once the answer has left.
  void RunAfterwards(absl::AnyInvocable<void()> task) {
    afterwards_ = std::move(task);
  }

  // More calls run than may: answer that, at once.
  bool overloaded() const { return overloaded_; }
  // The client has gone before it was answered.
  bool cancelled() const { return cancelled_.load(std::memory_order_relaxed); }
  // Until the client's deadline, perhaps for ever. By the monotonic clock.
  // While the call runs.
  absl::Duration TimeLeft() const;

  // Sends the response or the error, once. Any thread, and at any time: after
  // the loop has ended it does nothing.
  void Finish(const grpc::Status& status);
  void AddTrailer(const std::string& key, const std::string& value);
  // Adds the call to the audit log. Finish() does so for admin calls.
  void Note(const absl::Status& outcome);
  // Ends an admin call whose response only names the leader to ask.
  void FinishRedirected(absl::string_view leader);

  void Complete(bool ok) override;

 protected:
  explicit AnyUnaryCall(AnyUnaryPool* pool);
  const std::shared_ptr<RpcShared>& shared() const { return shared_; }
  virtual google::protobuf::Message* request_message() = 0;
  virtual google::protobuf::MessageLite* response_message() = 0;
  // Clear() would keep the memory of the largest value there ever was.
  virtual void DropMessagesAbove(size_t bytes) = 0;

 private:
  friend AnyUnaryPool;

  // Comes once for every call that has begun, before or after its answer has
  // left.
  struct End : Event {
    explicit End(AnyUnaryCall* c) : call(c) {}
    void Complete(bool ok) override;
    AnyUnaryCall* const call;
  };

  // Responds with `status`, and puts `outcome` into the audit log.
  void Respond(const grpc::Status& status, const grpc::Status& outcome);
  void OneEventLess();
  void Reset();

  AnyUnaryPool* const pool_;  // outlives all events, not the object
  const std::shared_ptr<RpcShared> shared_;
  bool armed_ = false;
  bool overloaded_ = false;
  int events_due_ = 0;
  std::atomic<bool> cancelled_{false};
  Requester requester_;  // of an operator's call
  End end_{this};
  std::optional<grpc::ServerContext> context_;
  std::optional<UnaryWriter> writer_;
  BoundedRequest bounded_{.owner_rejects = true};
  absl::AnyInvocable<void()> afterwards_;
};

class AnyUnaryPool {
 public:
  // Answers, now or later, by Finish().
  using Handle = absl::AnyInvocable<void(AnyUnaryCall*)>;
  using Make = absl::AnyInvocable<std::shared_ptr<AnyUnaryCall>(AnyUnaryPool*)>;

  AnyUnaryPool(RpcLoop* loop, int armed, int max_calls, UnaryMethods* methods,
               int method, Handle handle, Make make);

  void Start();
  // After the loop has ended: lets go of what belongs to gRPC.
  void Release();

  RpcLoop* loop() const { return loop_; }

 private:
  friend AnyUnaryCall;

  void ArmOne();
  void OnArrived(AnyUnaryCall* call);
  void OnFinished(AnyUnaryCall* call);

  RpcLoop* const loop_;
  const int armed_target_;
  const int max_calls_;
  UnaryMethods* const methods_;
  const int method_;
  Handle handle_;
  Make make_;
  int armed_ = 0;
  int running_ = 0;
  std::vector<std::shared_ptr<AnyUnaryCall>> calls_;
  std::vector<AnyUnaryCall*> idle_;
};

template <typename Request, typename Response>
class UnaryCall : public AnyUnaryCall {
 public:
  explicit UnaryCall(AnyUnaryPool* pool) : AnyUnaryCall(pool) {}

  // While the call runs.
  Request& request() { return request_; }
  Response& response() { return response_; }
  std::shared_ptr<UnaryCall> shared_from_this() {
    return std::static_pointer_cast<UnaryCall>(
        AnyUnaryCall::shared_from_this());
  }

 private:
  google::protobuf::Message* request_message() override { return &request_; }
  google::protobuf::MessageLite* response_message() override {
    return &response_;
  }
  void DropMessagesAbove(size_t bytes) override {
    if (response_.ByteSizeLong() > bytes) Response().Swap(&response_);
    if (request_.ByteSizeLong() > bytes) Request().Swap(&request_);
  }

  Request request_;
  Response response_;
};

template <typename Request, typename Response>
class UnaryPool : public AnyUnaryPool {
 public:
  using Call = UnaryCall<Request, Response>;

  // `handle` takes a Call*; `make` may give objects of a class of its own.
  template <typename HandleCall>
  UnaryPool(
      RpcLoop* loop, int armed, int max_calls, UnaryMethods* methods,
      absl::string_view method, HandleCall handle,
      Make make =
          [](AnyUnaryPool* pool) { return std::make_shared<Call>(pool); })
      : AnyUnaryPool(
            loop, armed, max_calls, methods,
            methods->IndexOf(method, Request(), Response()),
            [handle = std::move(handle)](AnyUnaryCall* call) mutable {
              handle(static_cast<Call*>(call));
            },
            std::move(make)) {}
};

}  // namespace kv739::server

#endif  // KV739_SERVER_UNARY_CALL_H_
