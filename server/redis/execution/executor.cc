#include "server/redis/execution/executor.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "server/redis/commands/command.h"

namespace kv739::redis {

Executor::Executor(Services* services, ScriptPool* pool, ScriptPool* readers)
    : services_(*services),
      budget_(*services->budget),
      deadlines_(services->backend, services->options.timeout),
      router_(services->backend, &services->options, &deadlines_),
      scheduler_(services->backend, std::bind_front(&Executor::Start, this)),
      attempts_{services,
                pool,
                readers,
                &deadlines_,
                std::bind_front(&Executor::TakeStep, this),
                services->options.server_id} {}

void Executor::Submit(const std::shared_ptr<JobOwner>& owner,
                      std::vector<Job> jobs,
                      std::optional<absl::Duration> time) {
  for (Job& job : jobs) job.owner = owner;
  deadlines_.Begin(&jobs, time.value_or(services_.options.timeout));
  auto batch = std::make_unique<Batch>(std::move(jobs));
  if (!batch->MayWrite() && !HasScript(batch->jobs)) {
    const std::vector<std::string> keys = DeclaredKeys(batch.get());
    if (keys.size() == 1 && batch->count == batch->jobs.size()) {
      return scheduler_.GatherReads(batch.get(), keys.front());
    }
  }
  Start(std::move(batch));
}

// The keys that the batch reads first, if the table of commands tells them all.
// Then it also ends the batch about where an evaluation would.
std::vector<std::string> Executor::DeclaredKeys(Batch* batch) const {
  std::vector<std::string> keys;
  absl::flat_hash_set<std::string> seen;  // all but the first
  const auto add = [&](std::string key) {
    if (!key.empty() &&
        (keys.empty() || (key != keys[0] && seen.insert(key).second))) {
      keys.push_back(std::move(key));
    }
  };
  add(batch->jobs.front().first_key);
  size_t count = 0;
  for (size_t bytes = 0; count < batch->count && keys.size() < kBatchKeys &&
                         bytes < kBatchWrittenBytes;
       ++count) {
    const Job& job = batch->jobs[count];
    if (job.reply) continue;
    for (const WatchedKey& watched : job.watched) add(watched.key);
    for (const Call& call : job.calls) {
      if (!ForEachDeclaredKey(services_.options, *job.identity, call, add))
        return {};
      bytes += BytesOf(call.arguments);
    }
  }
  if (keys.size() > services_.options.max_keys()) return {};
  batch->count = count;
  return keys;
}

void Executor::Start(BatchPtr batch) {
  if (batch->first_read.empty() && !deadlines_.HasPassed(*batch)) {
    std::vector<std::string> keys = DeclaredKeys(batch.get());
    if (!keys.empty() && batch->NeedsPlace())
      return Place(std::move(batch), std::move(keys));
    batch->first_read = std::move(keys);
  }
  std::make_shared<BatchAttempt>(&attempts_, std::move(batch))->Run();
}

void Executor::TakeStep(BatchPtr batch, Outcome outcome) {
  if (outcome.kind == Outcome::Kind::kConflict) ++batch->conflicts;
  if (outcome.kind == Outcome::Kind::kUnavailable)
    batch->obstacle = "a group with one of its keys did not respond";
  switch (NextStep(outcome.kind, {batch->count == 1, batch->is_shared()})) {
    case Step::kReplyWithError:
      outcome.replies = {EncodeError(DescribeFailure(outcome.failure))};
      if (outcome.failure.code == kv::Code::kValueTooLarge ||
          NamesLimit(outcome.replies[0])) {
        services_.report_limit(Limit::kSize, NameOf(batch->jobs.front()),
                               outcome.failure.message);
      }
      [[fallthrough]];
    case Step::kReply:
      return Reply(std::move(batch), std::move(outcome));
    case Step::kPlace:
      return Place(std::move(batch), std::move(outcome.keys));
    case Step::kReserveKeys:
      batch->first_read = std::move(outcome.keys);
      return Start(std::move(batch));
    case Step::kHalve:
      batch->Halve();
      return Start(std::move(batch));
    case Step::kReadAllKeys:
      batch->may_defer = false;
      return Start(std::move(batch));
    case Step::kWaitForMemory: {
      Batch& waiting = *batch;
      return budget_.Wait(&waiting.memory, 0, outcome.bytes,
                          [this, batch = std::move(batch)]() mutable {
                            Start(std::move(batch));
                          });
    }
    case Step::kSplitByOwner:
      return SplitByOwner(std::move(batch));
    case Step::kSettle:
      for (const Job& job : batch->current()) job.owner->OnReceiptRejected();
      return Continue(std::move(batch), {});
    case Step::kFail:
      return Fail(std::move(batch), outcome.failure);
  }
}

void Executor::Place(BatchPtr batch, std::vector<std::string> keys) {
  const Lane lane = router_.Place(batch.get(), keys);
  batch->has_connections = lane.kind != Lane::Kind::kNone &&
                           !absl::c_all_of(batch->current(), HasReceipts);
  const bool admitted = scheduler_.Admit(batch.get(), lane, keys);
  if (admitted && batch->place == Batch::Place::kHere) {
    batch->first_read = std::move(keys);
    return Start(std::move(batch));
  }
  budget_.Release(&batch->memory);
  if (!admitted) return;
  router_.Forward(std::move(batch), std::bind_front(&Executor::TakeStep, this));
}

void Executor::Reply(BatchPtr batch, Outcome outcome) {
  Owners answered;
  batch->ForEachAnswers(absl::MakeSpan(outcome.replies), &outcome.pass,
                        [&](const auto& owner, const auto& answers) {
                          owner->OnAnswers(answers);
                          answered.push_back(owner);
                        });
  services_.lookups.hits += outcome.pass.lookups.hits;
  services_.lookups.misses += outcome.pass.lookups.misses;
  if (!outcome.pass.unknown_command.empty()) {
    services_.count_unknown(outcome.pass.unknown_command);
  }
  batch->jobs.erase(batch->jobs.begin(),
                    batch->jobs.begin() + std::ssize(outcome.replies));
  batch->conflicts = 0;
  if (!batch->jobs.empty()) deadlines_.OnProgress(batch.get());
  Continue(std::move(batch), std::move(answered));
}

// Jobs that joined the batch later have time left, and are tried again.
void Executor::Fail(BatchPtr batch, const kv::Result& failure) {
  const absl::Duration expired =
      failure.code == kv::Code::kUnknown
          ? absl::InfiniteDuration()
          : std::max(Deadlines::Earliest(*batch),
                     services_.backend->MonotonicTime());
  Owners failed;
  std::vector<Job> jobs = std::exchange(batch->jobs, {});
  ForEachOwner(jobs, [&](size_t first, size_t size) {
    const absl::Span<Job> own(&jobs[first], size);
    if (first >= batch->count || own[0].deadline > expired) {
      absl::c_move(own, std::back_inserter(batch->jobs));
      return;
    }
    failed.push_back(own[0].owner);
    own[0].owner->OnFailure(own, batch->count - first, failure);
  });
  Continue(std::move(batch), std::move(failed));
}

void Executor::SplitByOwner(BatchPtr batch) {
  std::vector<Job> jobs = std::exchange(batch->jobs, {});
  ForEachOwner(jobs, [&](size_t first, size_t size) {
    const auto own = std::make_move_iterator(&jobs[first]);
    auto alone = std::make_unique<Batch>(
        std::vector<Job>(own, own + static_cast<ptrdiff_t>(size)));
    alone->obstacle = batch->obstacle;
    scheduler_.StartAlone(std::move(alone));
  });
  Continue(std::move(batch), {});
}

void Executor::Continue(BatchPtr batch, Owners answered) {
  std::vector<Job> jobs;
  for (Job& job : batch->jobs) {
    if (!job.owner->IsFull()) {
      jobs.push_back(std::move(job));
      continue;
    }
    if (answered.empty() || answered.back() != job.owner) {
      answered.push_back(job.owner);
    }
    answered.back()->TakeBack(std::move(job));
  }
  const size_t expected =
      answered.size() + (batch->turn ? batch->turn->waiting.size() : 0);
  BatchPtr rest;
  if (!jobs.empty()) {
    rest = std::make_unique<Batch>(
        std::move(jobs), batch->halved ? batch->count : 2 * batch->count);
  }
  scheduler_.Continue(*batch, std::move(rest));
  budget_.Release(&batch->memory);
  for (const auto& owner : std::exchange(answered, {})) owner->OnProgress();
  scheduler_.EndTurn(*batch, expected);
}

}  // namespace kv739::redis
