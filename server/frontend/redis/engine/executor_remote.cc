// The part of the executor that ends the batches of other servers. Each has one
// sequence in its session, so it ends with the first commit that has any of its
// jobs. Its server sends the others again.
#include <set>

#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/frontend/redis/engine/batch.h"
#include "server/frontend/redis/engine/remote_owner.h"

namespace kv739::redis {
namespace {

// Calls visit(owner, its encoded outcome) for those that have replies.
template <typename Visit>
void ForEachOutcome(absl::Span<const Job> jobs, const Pass& pass,
                    const std::vector<std::string>& replies, Visit visit) {
  for (size_t first = 0, end = 0; first < replies.size(); first = end) {
    BatchOutcome outcome;
    for (; end < replies.size() && jobs[end].remote == jobs[first].remote;
         ++end) {
      outcome.replies.push_back(replies[end]);
    }
    outcome.effects = JobEffects::Of(jobs.subspan(first, end - first), pass,
                                     /*ends=*/end == replies.size());
    visit(*jobs[first].remote, kv::EncodeFields(outcome));
  }
}

// Across groups, messages appear only when their intent is resolved. With an
// empty write to each sender's page, its later messages wait for that.
void OrderLaterMessages(absl::Span<const Job> jobs,
                        std::vector<kv::Step>* steps) {
  std::set<std::string> pages;
  for (const kv::Step& step : *steps) {
    if (kv::IsTransientKey(step.key)) pages.insert(step.key);
  }
  if (pages.empty()) return;
  for (const Job& job : jobs) {
    const auto [page, is_new] = pages.insert(kv::PageKey(
        kv::kMessagesOwner, kv::kMessagesId, job.remote->server_id()));
    if (is_new) steps->push_back({kv::Action::kPut, *page});
  }
}

}  // namespace

void Executor::SubmitRemote(std::vector<Job> jobs) {
  Evaluate(std::make_unique<Batch>(std::move(jobs)));
}

bool Executor::AddReceipts(const Batch& batch, kv::Transaction* transaction) {
  if (batch.evaluation.reply_bytes > kv::kMaxReceiptBytes) return false;
  if (!transaction->Writes()) return true;
  OrderLaterMessages(batch.current(), &transaction->branches[kv::kThen]);
  size_t bytes = 0;
  ForEachOutcome(
      batch.jobs, batch.pass, batch.evaluation.replies,
      [&](const RemoteOwner& owner, std::string outcome) {
        bytes += kv::kReceiptOverhead + outcome.size();
        transaction->receipts.push_back(owner.ReceiptOf(std::move(outcome)));
      });
  if (transaction->receipts.size() > 1)
    KV739_PROBE(redis_servers_share_a_commit);
  return bytes <= kv::kMaxReceiptBytes;
}

void Executor::OnRepliesTooLarge(BatchPtr batch, size_t fitting_jobs) {
  if (fitting_jobs > 0) {
    batch->count = fitting_jobs;
    return Evaluate(std::move(batch));
  }
  batch->jobs.front().remote->Answer(
      kv::EncodeFields(BatchOutcome{BatchOutcome::End::kRepliesTooLarge}));
  ContinueRemote(std::move(batch));
}

// A key has changed, or a session has rejected its receipt.
void Executor::SettleRemote(BatchPtr batch) {
  for (const Job& job : batch->current()) job.remote->Settle();
  ContinueRemote(std::move(batch));
}

void Executor::GiveUpRemote(BatchPtr batch, const kv::Result& failure) {
  if (failure.code != kv::Code::kUnknown && batch->is_shared()) {
    return SplitByOwner(std::move(batch));
  }
  const absl::Duration expired =
      std::max(batch->deadline(), backend_->MonotonicTime());
  for (const Job& job : batch->current()) {
    if (failure.code == kv::Code::kUnknown &&
        !KV739_PLANTED(Y6_leader_hides_its_doubt)) {
      job.remote->Reject(kv::Code::kUnknown, failure.message);
    } else if (job.deadline <= expired && !job.remote->has_ended()) {
      job.remote->Answer(kv::EncodeFields(BatchOutcome{
          .end = BatchOutcome::End::kUnavailable, .message = failure.message}));
    }
  }
  ContinueRemote(std::move(batch));
}

void Executor::FinishRemote(BatchPtr batch,
                            const std::vector<std::string>& replies) {
  ForEachOutcome(batch->jobs, batch->pass, replies,
                 [](RemoteOwner& owner, std::string outcome) {
                   owner.Answer(std::move(outcome));
                 });
  batch->ExtendDeadline(backend_->MonotonicTime() + options_.timeout / 2);
  ContinueRemote(std::move(batch));
}

void Executor::ContinueRemote(BatchPtr batch) {
  std::erase_if(batch->jobs,
                [](const Job& job) { return job.remote->has_ended(); });
  Continue(std::move(batch), {});
}

}  // namespace kv739::redis
