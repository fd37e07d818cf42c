#include "server/frontend/grpc/operation_stream.h"

#include <string>
#include <utility>

#include "server/frontend/grpc/operation_codec.h"
#include "server/request/operation_intake.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
OperationStream::OperationStream(RpcLoop* loop, const StreamLimits& limits,
                                 Hooks hooks)
    : loop_(loop),
      shared_(loop->shared()),
      limits_(limits),
      hooks_(std::move(hooks)),
      accepted_tag_(this, &OperationStream::OnAccepted),
      read_tag_(this, &OperationStream::OnRead),
      written_tag_(this, &OperationStream::OnWritten),
      finished_tag_(this, &OperationStream::OnFinished),
      results_(limits, shared_->counts.get(), FrontEnd::kGrpc) {}

void OperationStream::Arm(UnaryMethods* service) {
  OpPass pass(&shared_->gate);
  if (!pass) return;
  context_.emplace();
  call_.emplace(&*context_);
  service->RequestStreaming(
      service->IndexOf("Stream", request_, v1::ResultBatch()), &*context_,
      nullptr, &*call_, loop_->queue(), &accepted_tag_);
}

void OperationStream::OnAccepted(bool ok) {
  if (!ok) {
    const std::shared_ptr<OperationStream> self = shared_from_this();
    hooks_.ended();
    return;
  }
  open_ = true;
  shared_->CallBegins();
  hooks_.accepted();
  if (shared_->stopping.load()) return End("server is stopping");
  absl::StatusOr<Caller> caller = loop_->callers()->Of(*context_);
  refusal_ = caller.ok() ? loop_->callers()->access().CheckKnown(*caller)
                         : caller.status();
  if (refusal_.ok()) refusal_ = loop_->callers()->Claim(*context_, *caller);
  if (refusal_.ok()) refusal_ = loop_->CheckCluster(&*context_);
  if (refusal_.ok()) {
    sender_.requester = {*std::move(caller), loop_->callers()->From(*context_)};
    Read();
    return;
  }
  loop_->callers()->NoteRefused(*context_, "KeyValue.Stream", refusal_);
  input_over_ = true;
  FinishIfDone();
}

void OperationStream::Read() {
  OpPass pass(&shared_->gate);
  if (!pass) return;
  reading_ = true;
  call_->Read(&bounded_, &read_tag_);
}

void OperationStream::OnRead(bool ok) {
  reading_ = false;
  if (finishing_ || !ok) {
    refusal_ = bounded_.status;
    input_over_ = true;
    FinishIfDone();
    EndIfOver();
    return;
  }
  if (static_cast<uint32_t>(request_.operations_size()) >
      limits_.max_message_operations) {
    refusal_ = absl::InvalidArgumentError(
        "a message holds more than " +
        std::to_string(limits_.max_message_operations) + " operations");
    input_over_ = true;
  } else {
    TakeOperations();
  }
  if (request_.operations_size() > kMaxKeptOperations) {
    v1::OperationBatch().Swap(&request_);
  }
  Flush();
  if (input_over_) {
    FinishIfDone();
    return;
  }
  bool pause;
  {
    const std::lock_guard lock(mutex_);
    pause = results_.holds_reading();
  }
  // OnWritten() reads on; results wait, so a write is under way.
  read_paused_ = pause;
  if (!pause) Read();
}

void OperationStream::TakeOperations() {
  uint32_t room;
  {
    const std::lock_guard lock(mutex_);
    room = results_.Admit(static_cast<uint32_t>(request_.operations_size()));
  }
  OperationIntake intake(loop_->dispatcher(), loop_->batch(), &limits_, room);
  loop_->dispatcher()->Authenticate(&sender_);
  if (!sender_.known.ok()) {
    loop_->callers()->CloseIfStale(*context_, sender_.requester.caller);
  }
  for (v1::Operation& message : *request_.mutable_operations()) {
    Operation operation;
    operation.tag = message.tag();
    if (const absl::Status decoded = DecodeRequest(&message, &operation);
        !decoded.ok()) {
      intake.Refuse(operation.Rejection(kv::Code::kInvalidArgument,
                                        std::string(decoded.message())));
      continue;
    }
    operation.sink = {shared_from_this(), message.has_execute()
                                              ? &execute_sink_
                                              : static_cast<ReplySink*>(this)};
    operation.start_nanos = loop_->now_nanos();
    operation.finds_slot_by_hash = !request_.follows_slot_function();
    intake.Take(sender_, std::move(operation));
  }
  if (!intake.has_refused()) return;
  const std::lock_guard lock(mutex_);
  intake.AnswerRefused(&results_);
}

void OperationStream::Deliver(kv::Result reply) {
  const std::lock_guard lock(mutex_);
  results_.Answer(&reply);
}

void OperationStream::Flush() {
  OpPass pass(&shared_->gate);
  if (!pass) return;
  {
    const std::lock_guard lock(mutex_);
    if (writing_ != nullptr) return;
    writing_ = results_.Take();
    if (writing_ == nullptr) return;
  }
  // Write() has serialized it when it returns.
  v1::ResultBatch message;
  message.set_map_epoch(shared_->map_epoch.load());
  for (kv::Result& reply : writing_->replies) {
    EncodeResult(&reply, message.add_results());
  }
  call_->Write(message, &written_tag_);
}

void OperationStream::OnWritten(bool ok) {
  bool resume;
  {
    const std::lock_guard lock(mutex_);
    results_.Recycle(std::move(writing_));
    if (!ok) results_.Break();
    resume = read_paused_ && !results_.holds_reading();
  }
  Flush();
  if (resume && !input_over_ && !finishing_) {
    read_paused_ = false;
    Read();
  }
  FinishIfDone();
}

void OperationStream::End(std::string why) {
  if (!open_) return;
  end_reason_ = std::move(why);
  FinishIfDone();
}

void OperationStream::FinishIfDone() {
  if (!open_ || finishing_) return;
  grpc::Status status;
  {
    const std::lock_guard lock(mutex_);
    if (writing_ != nullptr) return;
    if (!results_.broken() &&
        !((input_over_ || end_reason_) && results_.idle())) {
      return;
    }
    results_.Break();
  }
  if (!refusal_.ok()) {
    status = ToGrpcStatus(refusal_);
  } else if (end_reason_ && !input_over_) {
    status = grpc::Status(grpc::StatusCode::UNAVAILABLE, *end_reason_);
  }
  OpPass pass(&shared_->gate);
  if (!pass) return;
  finishing_ = true;
  call_->Finish(status, &finished_tag_);
}

void OperationStream::OnFinished(bool) {
  finished_ = true;
  EndIfOver();
}

void OperationStream::EndIfOver() {
  if (!finished_ || reading_) return;
  const std::shared_ptr<OperationStream> self = shared_from_this();
  open_ = false;
  Release();
  shared_->CallEnds();
  hooks_.ended();
}

void OperationStream::Release() {
  call_.reset();
  context_.reset();
}

}  // namespace kv739::server
