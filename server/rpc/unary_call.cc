#include "server/rpc/unary_call.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <grpc/support/time.h>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv739/v1/kv.pb.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

constexpr size_t kKeptBytes = 1024;

}  // namespace

std::string UnaryMethods::NameOf(int method) const {
  const google::protobuf::ServiceDescriptor* const service =
      google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(
          std::string(service_name()));
  return absl::StrCat(service->name(), ".", service->method(method)->name());
}

int UnaryMethods::IndexOf(absl::string_view name,
                          const google::protobuf::MessageLite& request,
                          const google::protobuf::MessageLite& response) const {
  const google::protobuf::MethodDescriptor* const method =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(
          absl::StrCat(service_name(), ".", name));
  KV739_KV_CHECK(
      method != nullptr &&
          method->input_type()->full_name() == request.GetTypeName() &&
          method->output_type()->full_name() == response.GetTypeName(),
      "a pool of calls has a method and its messages");
  return method->index();
}

AnyUnaryCall::AnyUnaryCall(AnyUnaryPool* pool)
    : pool_(pool), shared_(pool->loop()->shared()) {}

RpcLoop* AnyUnaryCall::loop() const { return pool_->loop(); }

absl::Duration AnyUnaryCall::TimeLeft() const {
  const gpr_timespec deadline =
      gpr_convert_clock_type(context_->raw_deadline(), GPR_CLOCK_MONOTONIC);
  if (gpr_time_cmp(deadline, gpr_inf_future(GPR_CLOCK_MONOTONIC)) == 0) {
    return absl::InfiniteDuration();
  }
  const gpr_timespec left =
      gpr_time_sub(deadline, gpr_now(GPR_CLOCK_MONOTONIC));
  return absl::Seconds(left.tv_sec) + absl::Nanoseconds(left.tv_nsec);
}

void AnyUnaryCall::Note(const absl::Status& outcome) {
  const auto* const request =
      static_cast<const google::protobuf::Message*>(request_message());
  loop()->callers()->access().Note(requester_.caller, requester_.from,
                                   pool_->methods_->NameOf(pool_->method_),
                                   request->ShortDebugString(), outcome);
}

void AnyUnaryCall::Finish(const grpc::Status& status) {
  Respond(status, status);
}

void AnyUnaryCall::FinishRedirected(absl::string_view leader) {
  Respond(grpc::Status::OK,
          grpc::Status(grpc::StatusCode::UNAVAILABLE,
                       absl::StrCat("redirected to the leader, ", leader)));
}

void AnyUnaryCall::Respond(const grpc::Status& status,
                           const grpc::Status& outcome) {
  OpPass pass(&shared_->gate);
  if (!pass) return;
  if (pool_->methods_->caller_must() == CallerMust::kBeOperator) {
    Note(FromGrpcStatus(outcome));
  }
  if (status.ok()) {
    writer_->Finish(*response_message(), status, this);
  } else {
    writer_->FinishWithError(status, this);
  }
}

void AnyUnaryCall::AddTrailer(const std::string& key,
                              const std::string& value) {
  OpPass pass(&shared_->gate);
  if (pass) context_->AddTrailingMetadata(key, value);
}

void AnyUnaryCall::Complete(bool ok) {
  if (armed_) {
    armed_ = false;
    if (ok) {
      events_due_ = 2;
      shared_->CallBegins();
      pool_->OnArrived(this);
    }
    return;
  }
  shared_->CallEnds();
  if (afterwards_) std::exchange(afterwards_, nullptr)();
  OneEventLess();
}

void AnyUnaryCall::End::Complete(bool /*ok*/) {
  if (call->context_->IsCancelled()) {
    call->cancelled_.store(true, std::memory_order_relaxed);
  }
  call->OneEventLess();
}

void AnyUnaryCall::OneEventLess() {
  if (--events_due_ == 0) pool_->OnFinished(this);
}

void AnyUnaryCall::Reset() {
  writer_.reset();
  context_.reset();
}

AnyUnaryPool::AnyUnaryPool(RpcLoop* loop, int armed, int max_calls,
                           UnaryMethods* methods, int method, Handle handle,
                           Make make)
    : loop_(loop),
      armed_target_(armed),
      max_calls_(max_calls),
      methods_(methods),
      method_(method),
      handle_(std::move(handle)),
      make_(std::move(make)) {}

void AnyUnaryPool::Start() {
  for (int i = 0; i < armed_target_; ++i) ArmOne();
}

void AnyUnaryPool::Release() {
  for (const std::shared_ptr<AnyUnaryCall>& call : calls_) call->Reset();
}

void AnyUnaryPool::ArmOne() {
  AnyUnaryCall* call = nullptr;
  if (!idle_.empty()) {
    call = idle_.back();
    idle_.pop_back();
  } else if (static_cast<int>(calls_.size()) < max_calls_) {
    calls_.push_back(make_(this));
    call = calls_.back().get();
  } else {
    return;
  }
  OpPass pass(loop_->gate());
  if (!pass) return;
  call->context_.emplace();
  call->writer_.emplace(&*call->context_);
  call->request_message()->Clear();
  call->response_message()->Clear();
  call->cancelled_.store(false, std::memory_order_relaxed);
  call->context_->AsyncNotifyWhenDone(&call->end_);
  call->armed_ = true;
  ++armed_;
  call->bounded_.message = call->request_message();
  methods_->Request(method_, &*call->context_, &call->bounded_, &*call->writer_,
                    loop_->queue(), call);
}

void AnyUnaryPool::OnArrived(AnyUnaryCall* call) {
  --armed_;
  ++running_;
  call->overloaded_ = running_ > max_calls_ - armed_target_;
  ArmOne();
  if (methods_->caller_must() != CallerMust::kNothing) {
    call->requester_ = {loop_->callers()->Of(call->context()).value_or(nullptr),
                        loop_->callers()->From(call->context())};
    // These calls are served even on a rejected connection, until its trial
    // ends, so that the operator and other servers always get in.
    loop_->callers()
        ->Claim(call->context(), call->requester_.caller,
                /*is_admin_call=*/true)
        .IgnoreError();
  }
  const absl::Status may =
      loop_->callers()->Check(call->context(), methods_->caller_must());
  if (!may.ok()) {
    // Of operators' calls Finish() takes a note.
    if (methods_->caller_must() != CallerMust::kBeOperator) call->Note(may);
    call->Finish(ToGrpcStatus(may));
    return;
  }
  absl::Status valid = loop_->CheckCluster(&*call->context_);
  valid.Update(call->bounded_.status);
  if (!valid.ok()) {
    // Only this trailer tells a client that its write had no effect.
    v1::Error error;
    error.set_code(absl::IsUnavailable(valid) ? v1::UNAVAILABLE
                                              : v1::INVALID_ARGUMENT);
    error.set_message(std::string(valid.message()));
    call->AddTrailer(kErrorTrailer, error.SerializeAsString());
    call->Finish(ToGrpcStatus(valid));
    return;
  }
  handle_(call);
}

void AnyUnaryPool::OnFinished(AnyUnaryCall* call) {
  --running_;
  call->Reset();
  call->DropMessagesAbove(kKeptBytes);
  idle_.push_back(call);
  if (armed_ < armed_target_) ArmOne();
}

}  // namespace kv739::server
