// Admin.Cut and Admin.RaiseVersionFloor: backup requests with typed fields, for
// a group that this server leads.
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/backup.h"
#include "server/rpc/admin_service.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

using CutRound = kv::CutRound::Round;

static_assert(v1::CutRequest::PAUSE == static_cast<int>(CutRound::kPause));
static_assert(v1::CutRequest::READ == static_cast<int>(CutRound::kRead));
static_assert(v1::CutRequest::RESUME == static_cast<int>(CutRound::kResume));
static_assert(v1::CutRequest::ALONE == static_cast<int>(CutRound::kAlone));

absl::StatusOr<kv::BackupAnswer> BackupAnswerOf(raft::GroupId group,
                                                const kv::Result& result) {
  if (result.code == kv::Code::kNotLeader ||
      result.code == kv::Code::kWrongGroup) {
    return absl::FailedPreconditionError(absl::StrCat(
        "this server does not lead group ", group.value(),
        "; send the call to ",
        result.leader.empty() ? "the leader that `kv739 status` shows"
                              : result.leader));
  }
  if (!result.ok()) {
    return absl::Status(kv::Describe(result.code).status, result.message);
  }
  std::optional<kv::BackupAnswer> answer = kv::DecodeBackupAnswer(result.value);
  if (!answer) return absl::InternalError("malformed response of the leader");
  if (answer->rejection.empty()) return *std::move(answer);
  return absl::AbortedError(absl::StrCat(
      "group ", group.value(), ": ", answer->rejection,
      answer->retry_after_ms == 0
          ? ""
          : absl::StrCat("; retry in ", answer->retry_after_ms, " ms")));
}

// Ends a call with the result of its request.
class BackupCallSink final : public ReplySink {
 public:
  // Fills in the call's response.
  using Encode = std::function<void(const kv::BackupAnswer&)>;

  BackupCallSink(std::shared_ptr<AnyUnaryCall> call, raft::GroupId group,
                 Encode encode)
      : call_(std::move(call)), group_(group), encode_(std::move(encode)) {}

  void Deliver(kv::Result reply) override {
    const absl::StatusOr<kv::BackupAnswer> answer =
        BackupAnswerOf(group_, reply);
    if (answer.ok()) encode_(*answer);
    call_->Finish(ToGrpcStatus(answer.status()));
  }
  void Flush() override {}

 private:
  const std::shared_ptr<AnyUnaryCall> call_;
  const raft::GroupId group_;
  const Encode encode_;
};

void SubmitBackupRequest(AnyUnaryCall* call, raft::GroupId group,
                         const kv::BackupRequest& request,
                         BackupCallSink::Encode encode) {
  RpcLoop* const loop = call->loop();
  if (loop->handler()->map()->FindGroup(group) == nullptr) {
    return call->Finish(ToGrpcStatus(absl::NotFoundError(
        absl::StrCat("no group ", group.value(), " in the cluster map"))));
  }
  const grpc::ServerContext& context = call->context();
  Sender sender{.front_end = FrontEnd::kGrpc,
                .requester = {loop->callers()->Of(context).value_or(nullptr),
                              loop->callers()->From(context)}};
  loop->dispatcher()->Authenticate(&sender);
  const auto sink = std::make_shared<BackupCallSink>(call->shared_from_this(),
                                                     group, std::move(encode));
  Operation operation{kv::BackupRequestFor(group, request)};
  operation.sink = sink;
  operation.start_nanos = loop->now_nanos();
  std::optional<kv::Result> rejection =
      loop->dispatcher()->Add(sender, std::move(operation), loop->batch());
  if (rejection) sink->Deliver(*std::move(rejection));
}

absl::StatusOr<kv::CutRound> DecodeCutRound(const v1::CutRequest& request) {
  if (!v1::CutRequest::Round_IsValid(request.round())) {
    return absl::InvalidArgumentError(
        absl::StrCat("this server does not know the round ",
                     static_cast<int>(request.round())));
  }
  const auto round = static_cast<CutRound>(request.round());
  if (request.id() == 0 && round != CutRound::kProbe &&
      round != CutRound::kAlone) {
    return absl::InvalidArgumentError(
        "id is 0; use one random number in all calls of an attempt");
  }
  if (round != CutRound::kPause) return kv::CutRound{round, request.id()};
  if (request.pause_ms() == 0 || request.pause_ms() > kv::kMaxPauseMs) {
    return absl::InvalidArgumentError(
        absl::StrCat("pause_ms is ", request.pause_ms(),
                     "; it must be between 1 and ", kv::kMaxPauseMs));
  }
  return kv::CutRound{round, request.id(), request.pause_ms()};
}

void EncodeCutAnswer(const kv::BackupAnswer& answer, v1::CutResponse* out) {
  out->set_generation(answer.generation);
  out->set_retry_after_ms(answer.retry_after_ms);
  out->set_pause(answer.pause);
  if (!answer.cut) return;
  v1::GroupCut* const cut = out->mutable_cut();
  cut->set_version(answer.cut->serial);
  cut->set_keys_closed(answer.cut->restoring);
  for (const kv::SlotRun& run : answer.cut->served) {
    for (uint32_t n = 0; n < run.count; ++n) cut->add_slots(run.first + n);
  }
}

}  // namespace

void AdminService::Cut(UnaryCall<v1::CutRequest, v1::CutResponse>* call) {
  if (Refuses(call)) return;
  const absl::StatusOr<kv::CutRound> round = DecodeCutRound(call->request());
  if (!round.ok()) return call->Finish(ToGrpcStatus(round.status()));
  SubmitBackupRequest(call, raft::GroupId(call->request().group()), *round,
                      [call](const kv::BackupAnswer& answer) {
                        EncodeCutAnswer(answer, &call->response());
                      });
}

void AdminService::RaiseVersionFloor(
    UnaryCall<v1::RaiseVersionFloorRequest, v1::RaiseVersionFloorResponse>*
        call) {
  if (Refuses(call)) return;
  const kv::Version floor = call->request().version();
  if (floor > kv::kMaxVersionFloor) {
    return call->Finish(ToGrpcStatus(absl::InvalidArgumentError(absl::StrCat(
        "version is ", floor, "; the limit is ", kv::kMaxVersionFloor))));
  }
  SubmitBackupRequest(call, raft::GroupId(call->request().group()),
                      kv::RaiseFloor{floor},
                      [call](const kv::BackupAnswer& answer) {
                        call->response().set_version(answer.serial);
                      });
}

}  // namespace kv739::server
