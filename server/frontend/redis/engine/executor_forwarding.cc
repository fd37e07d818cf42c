// The part of the executor that sends batches to the leader of their first key.
#include <iterator>

#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/probe.h"
#include "server/frontend/redis/engine/batch.h"
#include "server/frontend/redis/engine/remote_owner.h"

namespace kv739::redis {
namespace {

constexpr size_t kMaxForwardedBytes = 2 << 20;
// After a leader has said that it cannot run this server's batches.
constexpr absl::Duration kPauseAfterDecline = absl::Seconds(5);

}  // namespace

// Those who poll for a lock only read.
bool Executor::MayForward(const Batch& batch) const {
  return batch.may_forward && !batch.is_remote() && batch.fetched.empty() &&
         batch.MayWrite() && !batch.workspace->may_guess() &&
         batch.identity()->write_denial.empty() && options_.RunsAtLeader();
}

// Pops wait longer for their outcome, and other groups may be lost. Neither
// should delay other jobs.
std::optional<std::string> Executor::LaneOf(
    Batch& batch, const std::vector<std::string>& keys) {
  if (!batch.is_remote() && !MayForward(batch)) return std::nullopt;
  const std::shared_ptr<const kv::ClusterMap> map = options_.map();
  const auto name = [&](absl::string_view kind, raft::GroupId group) {
    const bool is_one_group = absl::c_all_of(keys, [&](const std::string& key) {
      return GroupOf(map.get(), key) == group;
    });
    return absl::StrCat(kind, group.value(), is_one_group ? "" : " and others");
  };
  if (batch.is_remote()) return name("at ", batch.jobs.front().remote->group());
  const auto first = absl::c_find_if(keys, [&batch](const std::string& key) {
    return IsGranted(*batch.identity(), kv::OwnerOfKey(key), /*writes=*/false);
  });
  if (first == keys.end()) return std::nullopt;
  const raft::GroupId group = GroupOf(map.get(), *first);
  if (const auto declined = declined_until_.find(group);
      declined != declined_until_.end()) {
    if (backend_->MonotonicTime() < declined->second) return std::nullopt;
    declined_until_.erase(declined);
  }
  batch.jobs.front().first_key = std::string(kv::OwnerOfKey(*first));
  return name(batch.MayPop() ? "pops to " : "to ", group);
}

void Executor::Forward(BatchPtr batch) {
  kv::Request request{{kv::Action::kRedisBatch, batch->jobs[0].first_key}};
  while (true) {
    const absl::Span<const Job> jobs = batch->current();
    request.value = kv::EncodeFields(
        BatchHeader{options_.settings, batch->is_shared(), options_.server_id});
    AppendJobs(jobs, options_, /*sources=*/true, &request.value);
    if (request.value.size() <= kMaxForwardedBytes) break;
    if (batch->count == 1) return RunHere(std::move(batch), false);
    batch->Halve();
  }
  request.needs_outcome = batch->MayPop();
  batch->was_forwarded = true;
  budget_.Release(&batch->memory);
  const absl::Duration time_left = TimeLeft(*backend_, batch->deadline());
  backend_->Execute(
      {.front_end = server::FrontEnd::kRedis, .free = true, .is_server = true},
      std::move(request), time_left,
      [this, batch = std::move(batch)](const kv::Result& result) mutable {
        OnForwarded(std::move(batch), result);
      });
}

void Executor::OnForwarded(BatchPtr batch, const kv::Result& result) {
  using End = BatchOutcome::End;
  if (IsOutage(result)) return OnFailure(std::move(batch), result);
  if (!result.ok()) return RunHere(std::move(batch), /*for_a_while=*/true);
  if (result.value.empty()) {
    KV739_PROBE(redis_batch_is_settled_as_not_run);
    batch->obstacle = "its keys or their leader kept changing";
    // Scripts at the leader may have used up its time.
    if (batch->conflicts++ == 0) {
      batch->ExtendDeadline(backend_->MonotonicTime() + options_.timeout / 2);
    }
    return Start(std::move(batch));
  }
  std::optional<BatchOutcome> outcome =
      kv::DecodeFields<BatchOutcome>(result.value);
  if (outcome && outcome->end == End::kUnavailable) {
    if (batch->is_shared()) return SplitByOwner(std::move(batch));
    return GiveUp(std::move(batch), kv::Failure(kv::Code::kUnavailable,
                                                std::move(outcome->message)));
  }
  if (outcome && outcome->end != End::kRan) {
    return RunHere(std::move(batch), outcome->end == End::kOtherSettings);
  }
  if (!outcome || outcome->replies.empty() ||
      outcome->replies.size() > batch->count ||
      !outcome->effects.MoveTo(batch->current().first(outcome->replies.size()),
                               &batch->pass)) {
    return GiveUp(std::move(batch),
                  kv::Failure(kv::Code::kUnknown,
                              "the leader's response is malformed; the command "
                              "may have taken effect"));
  }
  Finish(std::move(batch), std::move(outcome->replies));
}

void Executor::RunHere(BatchPtr batch, bool for_a_while) {
  KV739_PROBE(redis_leader_declines_a_batch);
  const absl::Duration now = backend_->MonotonicTime();
  const std::string key = std::exchange(batch->jobs.front().first_key, {});
  if (for_a_while) {
    declined_until_[GroupOf(options_.map().get(), key)] =
        now + kPauseAfterDecline;
  } else {
    batch->ExtendDeadline(now + options_.timeout);  // a script may have used it
  }
  batch->may_forward = false;
  Start(std::move(batch));
}

// One of the jobs may wait for a lost group.
void Executor::SplitByOwner(BatchPtr batch) {
  std::vector<Job> jobs = std::exchange(batch->jobs, {});
  for (auto first = jobs.begin(); first != jobs.end();) {
    const auto end = std::find_if(first, jobs.end(), [&](const Job& job) {
      return !Batch::HaveOneOwner(job, *first);
    });
    auto alone = std::make_unique<Batch>(std::vector<Job>(
        std::make_move_iterator(first), std::make_move_iterator(end)));
    alone->turn = std::make_shared<Turn>();  // so it waits for no other
    alone->script_turn = std::make_shared<Turn>();
    alone->obstacle = "a group with one of its keys did not respond";
    Start(std::move(alone));
    first = end;
  }
  Continue(std::move(batch), {});
}

}  // namespace kv739::redis
