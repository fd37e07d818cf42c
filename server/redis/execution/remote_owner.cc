#include "server/redis/execution/remote_owner.h"

#include <memory>

#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"

namespace kv739::redis {
namespace {

BatchOutcome OutcomeOf(const JobOwner::Answers& answers) {
  return {.replies = {answers.replies.begin(), answers.replies.end()},
          .effects =
              JobEffects::Of(answers.jobs, *answers.pass, answers.ends_pass)};
}

}  // namespace

RemoteOwner::~RemoteOwner() {
  Deliver(request_.Rejection(kv::Code::kUnknown, "the server is stopping"));
}

void RemoteOwner::Deliver(kv::Result result) {
  if (ended_ || request_.sink == nullptr) return;
  const std::shared_ptr<server::ReplySink> sink = std::move(request_.sink);
  result.group = request_.group;
  sink->Deliver(std::move(result));
  sink->Flush();
}

void RemoteOwner::AddReceipt(const Answers& answers,
                             kv::Transaction* commit) const {
  commit->receipts.push_back({request_.session, request_.sequence,
                              request_.floor,
                              kv::EncodeFields(OutcomeOf(answers))});
  // Across groups, messages appear only when their intent is resolved. With an
  // empty write to the sender's page, its later messages wait for that.
  std::vector<kv::Step>& steps = commit->branches[kv::kThen];
  const auto publishes = [](const kv::Step& step) {
    return kv::IsTransientKey(step.key);
  };
  if (absl::c_none_of(steps, publishes)) return;
  std::string page =
      kv::PageKey(kv::kMessagesOwner, kv::kMessagesId, server_id);
  if (absl::c_none_of(
          steps, [&page](const kv::Step& step) { return step.key == page; })) {
    steps.push_back({kv::Action::kPut, std::move(page)});
  }
}

void RemoteOwner::OnAnswers(const Answers& answers) {
  Answer(OutcomeOf(answers));
  if (answers.ends_pass) *answers.pass = {};  // the sender counts these
}

void RemoteOwner::OnFailure(absl::Span<const Job> /*jobs*/, size_t /*tried*/,
                            const kv::Result& failure) {
  if (failure.code == kv::Code::kUnknown &&
      !KV739_PLANTED(Y6_leader_hides_its_doubt)) {
    return Reject(kv::Code::kUnknown, failure.message);
  }
  Answer({.end = failure.code == kv::Code::kValueTooLarge
                     ? BatchOutcome::End::kRepliesTooLarge
                     : BatchOutcome::End::kUnavailable,
          .message = failure.message});
}

void RemoteOwner::Answer(const BatchOutcome& outcome) {
  kv::Result result = request_.Rejection(kv::Code::kOk, "");
  result.value = kv::EncodeFields(outcome);
  Deliver(std::move(result));
  Settle();
}

void RemoteOwner::Reject(kv::Code code, std::string message,
                         kv::Subcode subcode) {
  kv::Result rejection = request_.Rejection(code, std::move(message));
  rejection.subcode = subcode;
  Deliver(std::move(rejection));
  Settle();
}

void RemoteOwner::Settle() {
  if (std::exchange(ended_, true)) return;
  request_.settles = true;
  on_end_(std::move(request_));
}

}  // namespace kv739::redis
