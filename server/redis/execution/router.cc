#include "server/redis/execution/router.h"

#include <memory>
#include <optional>
#include <utility>

#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/probe.h"
#include "server/redis/execution/remote_owner.h"
#include "server/redis/execution/requests.h"
#include "server/redis/messages/records.h"

namespace kv739::redis {
namespace {

constexpr size_t kMaxForwardedBytes = 2 << 20;
// After a leader has said that it cannot run this server's batches.
constexpr absl::Duration kPauseAfterDecline = absl::Seconds(5);

bool MayPop(const Batch& batch) {
  return AnyCall(batch.current(), [](const Call& call) {
    return call.attempt != nullptr && call.may_write;
  });
}

}  // namespace

Lane Router::Place(Batch* batch, const std::vector<std::string>& keys) {
  const bool declined = std::exchange(batch->place, Batch::Place::kHere) ==
                        Batch::Place::kDeclined;
  if (declined || !options_.map) return {};
  const std::shared_ptr<const kv::ClusterMap> map = options_.map();
  const auto lane = [&](Lane::Kind kind, raft::GroupId group) {
    return Lane{kind, group, absl::c_any_of(keys, [&](const std::string& key) {
                  return GroupOf(map.get(), key) != group;
                })};
  };
  if (const std::optional<raft::GroupId> group = batch->terms().led_here) {
    batch->led_here = group;
    return lane(Lane::Kind::kAtLeader, *group);
  }
  const Identity& identity = *batch->identity();
  const auto first = absl::c_find_if(keys, [&](const std::string& key) {
    return IsGranted(identity, kv::OwnerOfKey(key), /*writes=*/false);
  });
  if (first == keys.end() || !options_.map) return {};
  const raft::GroupId group = GroupOf(map.get(), *first);
  // Otherwise it needs the receipts of a forwarded batch even here. They let a
  // commit give up early on another group, and a pop learn its outcome alone.
  if (map->groups.size() == 1 && !MayPop(*batch) && options_.leads &&
      options_.leads(group)) {
    backend_->NoteLeadership(group);
    batch->led_here = group;
    return lane(Lane::Kind::kAtLeader, group);
  }
  if (const auto pause = declined_until_.find(group);
      pause != declined_until_.end()) {
    if (backend_->MonotonicTime() < pause->second) return {};
    declined_until_.erase(pause);
  }
  batch->place = Batch::Place::kForwarded;
  batch->jobs.front().first_key = std::string(kv::OwnerOfKey(*first));
  return lane(
      MayPop(*batch) ? Lane::Kind::kPopsToLeader : Lane::Kind::kToLeader,
      group);
}

void Router::Forward(BatchPtr batch, OnOutcome done) {
  kv::Request request{{kv::Action::kRedisBatch, batch->jobs[0].first_key}};
  while (true) {
    request.value = kv::EncodeFields(
        BatchHeader{options_.settings, batch->is_shared(), options_.server_id});
    AppendJobs(batch->current(), options_, /*sources=*/true, &request.value);
    if (request.value.size() <= kMaxForwardedBytes) break;
    if (batch->count == 1) {
      Outcome outcome = Declined(batch.get(), /*for_a_while=*/false);
      return done(std::move(batch), std::move(outcome));
    }
    batch->Halve();
  }
  const absl::Duration now = backend_->MonotonicTime();
  batch->forwarded_at = std::min(batch->forwarded_at, now);
  const int64_t age = absl::ToInt64Seconds(now - batch->forwarded_at);
  if (age > 0) kv::AppendVarint(&request.value, age);
  request.needs_outcome = MayPop(*batch);
  const absl::Duration time_left =
      TimeLeft(*backend_, Deadlines::Earliest(*batch));
  backend_->Execute(
      {.front_end = server::FrontEnd::kRedis, .free = true, .is_server = true},
      std::move(request), time_left,
      [this, batch = std::move(batch),
       done = std::move(done)](kv::Result result) mutable {
        Outcome outcome = OutcomeOf(batch.get(), std::move(result));
        done(std::move(batch), std::move(outcome));
      });
}

Outcome Router::OutcomeOf(Batch* batch, kv::Result result) {
  using End = BatchOutcome::End;
  if (IsOutage(result)) return Outcome::Of(std::move(result));
  if (!result.ok()) return Declined(batch, /*for_a_while=*/true);
  if (result.value.empty()) {
    KV739_PROBE(redis_batch_is_settled_as_not_run);
    batch->obstacle = "its keys or their leader kept changing";
    deadlines_.OnProgress(batch);
    return {Outcome::Kind::kConflict};
  }
  std::optional<BatchOutcome> sent =
      kv::DecodeFields<BatchOutcome>(result.value);
  if (sent && sent->end == End::kUnavailable) {
    return {Outcome::Kind::kUnavailable,
            kv::Failure(kv::Code::kUnavailable, std::move(sent->message))};
  }
  if (sent && sent->end != End::kRan) {
    return Declined(batch, sent->end == End::kOtherSettings);
  }
  Outcome outcome;
  if (!sent || sent->replies.empty() || sent->replies.size() > batch->count ||
      !sent->effects.MoveTo(batch->current().first(sent->replies.size()),
                            &outcome.pass)) {
    return Outcome::Of(kv::Failure(kv::Code::kUnknown,
                                   "the leader's response is malformed; the "
                                   "command may have taken effect"));
  }
  outcome.replies = std::move(sent->replies);
  return outcome;
}

Outcome Router::Declined(Batch* batch, bool for_a_while) {
  KV739_PROBE(redis_leader_declines_a_batch);
  std::string key = std::exchange(batch->jobs.front().first_key, {});
  if (for_a_while) {
    declined_until_[GroupOf(options_.map().get(), key)] =
        backend_->MonotonicTime() + kPauseAfterDecline;
  }
  batch->place = Batch::Place::kDeclined;
  deadlines_.OnProgress(batch);
  return {Outcome::Kind::kDeclined};
}

}  // namespace kv739::redis
