#include "server/frontend/redis/engine/executor.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/base/notification.h"
#include "server/frontend/redis/commands/services.h"
#include "server/frontend/redis/engine/batch.h"
#include "server/frontend/redis/engine/remote_owner.h"
#include "server/frontend/redis/engine/script_batch.h"

namespace kv739::redis {
namespace {

// Fewer jobs would conflict on so few keys just as often.
constexpr size_t kFewComparisons = 4;
// Until then, a batch that gets the keys which it asks for gets more time.
constexpr size_t kFewConflicts = 2;
// Then the next batch goes too, so that a slow job holds up no others.
constexpr absl::Duration kLongestGathering = absl::Milliseconds(100);
// A client nearby sends its next command this soon after a reply.
constexpr absl::Duration kNextCommandTime = absl::Milliseconds(1);
// Enough for the results of any transaction, if no value is repeated.
constexpr size_t kUnreservedReplyBytes = 2 * kv::kMaxTransactionResultBytes;

// A deferred step has met a value that it cannot change or return.
bool IsRejectedByValue(kv::Code code) {
  return code == kv::Code::kValueTooLarge ||
         kv::Describe(code).rejection != nullptr;
}

bool HasScript(absl::Span<const Job> jobs) {
  return AnyCall(jobs, [](const Call& call) { return call.script != nullptr; });
}

void NoteOwner(const Job& job, std::vector<std::shared_ptr<JobOwner>>* owners) {
  if (owners->empty() || owners->back() != job.owner) {
    owners->push_back(job.owner);
  }
}

}  // namespace

Executor::Executor(Backend* backend, ScriptPool* pool,
                   const EngineOptions& options, Services* services)
    : backend_(backend),
      pool_(pool),
      services_(services),
      options_(options),
      budget_(backend, options.read_memory),
      last_holder_(options.server_id) {}

Executor::~Executor() = default;

void Executor::Submit(const std::shared_ptr<JobOwner>& owner,
                      std::vector<Job> jobs) {
  const absl::Duration deadline = backend_->MonotonicTime() + options_.timeout;
  for (Job& job : jobs) {
    job.owner = owner;
    job.deadline = deadline;
  }
  Evaluate(std::make_unique<Batch>(std::move(jobs)));
}

void Executor::Start(BatchPtr batch) {
  if (backend_->MonotonicTime() < batch->deadline()) {
    return Evaluate(std::move(batch));
  }
  const kv::Result failure =
      kv::Failure(kv::Code::kTimeout,
                  absl::StrCat(batch->obstacle, " within ",
                               absl::FormatDuration(options_.timeout),
                               " (redis.timeout_ms); nothing took effect"));
  GiveUp(std::move(batch), failure);
}

void Executor::Evaluate(BatchPtr batch) {
  // A script must not run again for a replay. Its first pass only finds KEYS.
  const bool has_script = HasScript(batch->current());
  const bool on_pool =
      has_script && (batch->pass.needs_runner || !batch->fetched.empty());
  // A receipt has the replies before the commit.
  batch->workspace.emplace(
      &batch->fetched, batch->may_defer && !has_script && !batch->is_remote(),
      &options_);
  batch->pass = {backend_, &options_, backend_->WallTime(), &*batch->workspace};
  batch->pass.max_reply_bytes =
      std::min(options_.max_command_bytes,
               batch->memory.exclusive ? SIZE_MAX : budget_.max_shared_bytes());
  if (batch->is_remote()) {
    batch->pass.max_reply_bytes =
        std::min(batch->pass.max_reply_bytes, kv::kMaxReceiptBytes);
  }
  if (!on_pool) {
    batch->evaluation = redis::Evaluate(batch->current(), &batch->pass);
    return OnEvaluated(std::move(batch));
  }
  // Others need not wait for a batch that waits for a thread.
  if (batch->reservation) {
    batch->reservation->set_idle(true);
    batch->reservation->KeepAlive();
  }
  pool_->Post([this, batch = std::move(batch)](ScriptRunner& runner) mutable {
    const absl::Duration began = backend_->MonotonicTime();
    const bool late = began >= batch->deadline();
    if (!late) RunScripts(*batch, runner);
    backend_->Post([this, began, late, batch = std::move(batch)]() mutable {
      if (late) return Start(std::move(batch));
      if (!batch->interruption) {
        AddScriptTime(*batch, backend_->MonotonicTime() - began);
        return OnEvaluated(std::move(batch));
      }
      FetchedKeys failed = *std::exchange(batch->interruption, {});
      OnFetched(std::move(batch), std::move(failed));
    });
  });
}

// On a thread of the pool. The listener's thread has the batch while this one
// waits for a read, which must not wait for a batch that needs a thread.
void Executor::RunScripts(Batch& batch, ScriptRunner& runner) {
  if (batch.reservation) batch.reservation->set_idle(false);
  const auto load = [&](const std::vector<std::string>& keys) {
    // Now its first key is known.
    if (MayForward(batch)) return false;
    if (ReadHere(batch, keys, runner)) return true;
    const auto done = std::make_shared<server::Notification>();
    backend_->Post([this, &batch, keys = keys, done]() mutable {
      Read(batch, std::move(keys), /*may_wait=*/false,
           [this, &batch, done](FetchedKeys fetched) {
             if (!Keep(batch, fetched)) batch.interruption = std::move(fetched);
             done->Notify();
           });
      if (batch.reservation) batch.reservation->KeepAlive();
    });
    if (!runner.Await(*done)) {
      batch.interruption = {kv::Failure(kv::Code::kClosed, "stopping")};
    }
    return !batch.interruption;
  };
  batch.evaluation = EvaluateScripts(batch.current(), &batch.pass,
                                     batch.fetched, runner, services_, load);
}

void Executor::AddScriptTime(Batch& batch, absl::Duration time) {
  if (batch.script_turn == nullptr || batch.conflicts >= kFewConflicts) return;
  for (Job& job : batch.jobs) job.deadline += time;
  for (std::vector<Job>& jobs : batch.script_turn->waiting) {
    for (Job& job : jobs) job.deadline += time;
  }
}

// The budget learns of these bytes only after the pass.
bool Executor::ReadHere(Batch& batch, const std::vector<std::string>& keys,
                        ScriptRunner& runner) {
  constexpr size_t kMostUnbudgetedBytes = 2 << 20;
  if (!batch.is_remote() || batch.reservation == nullptr ||
      batch.fetched_bytes > kMostUnbudgetedBytes) {
    return false;
  }
  std::optional<FetchedKeys> fetched =
      FetchKeysHere(backend_,
                    {.identity = batch.identity(),
                     .keys = keys,
                     .deadline = batch.deadline(),
                     .roots = &batch.fetched,
                     .reservation = batch.reservation,
                     .led_here = batch.jobs.front().remote->group()},
                    runner);
  if (!fetched) return false;
  for (const auto& [key, state] : fetched->states) {
    if (state.value) batch.fetched_bytes += state.value->bytes();
  }
  return Keep(batch, *fetched);
}

void Executor::OnEvaluated(BatchPtr batch) {
  const Evaluation& evaluation = batch->evaluation;
  if (evaluation.overflowed && batch->is_remote()) {
    const size_t fitting = evaluation.replies.size();
    return OnRepliesTooLarge(std::move(batch), fitting);
  }
  if (evaluation.overflowed &&
      batch->pass.max_reply_bytes < options_.max_command_bytes) {
    return WaitForMemory(std::move(batch), options_.max_command_bytes);
  }
  const bool is_void = !batch->workspace->missing().empty();
  if (!batch->guessed.empty() && (is_void || evaluation.abort)) {
    batch->ForgetReads();
    return Evaluate(std::move(batch));
  }
  // An error counts only if the job has seen its real keys.
  if (evaluation.abort &&
      (!is_void || batch->workspace->HasTooManyKeys() ||
       batch->workspace->is_late() ||
       (evaluation.may_run_alone && !evaluation.replies.empty()))) {
    return Abort(std::move(batch));
  }
  batch->count = evaluation.replies.size() + (evaluation.abort ? 1 : 0);
  if (is_void || !batch->known_keys.empty()) return Fetch(std::move(batch));
  if (batch->pass.needs_runner) return Start(std::move(batch));
  const size_t bytes =
      batch->part_bytes + batch->fetched_bytes + evaluation.reply_bytes;
  if (!budget_.TryReserve(&batch->memory, bytes)) {
    return WaitForMemory(std::move(batch), bytes);
  }
  Commit(std::move(batch));
}

// The jobs before the aborted one run without it.
void Executor::Abort(BatchPtr batch) {
  const size_t before = batch->evaluation.replies.size();
  if (before == 0 || !batch->evaluation.may_run_alone) {
    batch->jobs[before].reply = *std::move(batch->evaluation.abort);
  }
  batch->count = std::max<size_t>(before, 1);
  // A script may have used up their time.
  batch->ExtendDeadline(backend_->MonotonicTime() + options_.timeout);
  Evaluate(std::move(batch));
}

void Executor::Fetch(BatchPtr batch) {
  std::vector<std::string> keys = batch->workspace->missing();
  if (!batch->known_keys.empty()) {
    absl::c_move(std::exchange(batch->known_keys, {}),
                 std::back_inserter(keys));
    absl::c_sort(keys);
    keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  }
  if (batch->fetched.empty() && batch->MayWrite()) {
    const std::optional<std::string> lane = LaneOf(*batch, keys);
    if (!(lane ? TakeLane(*batch, *lane)
               : TakeTurn(*batch, &batch->turn, "", keys))) {
      return budget_.Release(&batch->memory);
    }
    if (lane && !batch->is_remote()) return Forward(std::move(batch));
    if (lane && HasScript(batch->current()) &&
        !TakeTurn(*batch, &batch->script_turn, "scripts " + *lane, keys)) {
      budget_.Release(&batch->memory);
      return EndTurn(*batch->turn);
    }
  }
  if (MayGuess(*batch)) {
    batch->workspace.reset();
    for (const std::string& key : keys) batch->fetched[key] = {};
    batch->guessed = std::move(keys);
    batch->atomic = batch->may_guess = false;
    return Evaluate(std::move(batch));
  }
  Batch& state = *batch;
  Read(state, std::move(keys), /*may_wait=*/true,
       [this, batch = std::move(batch)](FetchedKeys fetched) mutable {
         OnFetched(std::move(batch), std::move(fetched));
       });
}

bool Executor::TakeTurn(Batch& batch, std::shared_ptr<Turn>* held,
                        absl::string_view scope,
                        const std::vector<std::string>& keys) {
  QueueKey wanted(absl::StrCat(scope, ":", CredentialsOf(*batch.identity())),
                  "");
  if (*held == nullptr) {
    for (const std::string& key : keys) {
      wanted.second = key;
      const auto other = turns_.find(wanted);
      if (other == turns_.end()) continue;
      KV739_PROBE(redis_batch_queues_for_a_key);
      Turn& turn = *other->second;
      turn.waiting.push_back(std::move(batch.jobs));
      if (turn.waiting.size() == turn.expected) {
        backend_->Post(
            [this, turn = turn.shared_from_this()] { EndTurn(*turn); });
      }
      return false;
    }
    *held = std::make_shared<Turn>();
  }
  for (const std::string& key : keys) {
    wanted.second = key;
    if (turns_.emplace(wanted, held->get()).second) {
      (*held)->keys.push_back(wanted);
    }
  }
  return true;
}

bool Executor::TakeLane(Batch& batch, absl::string_view lane) {
  if (!TakeTurn(batch, &batch.turn, lane, {""})) return false;
  backend_->After(kLongestGathering, [this, weak = std::weak_ptr(batch.turn)] {
    if (const std::shared_ptr<Turn> turn = weak.lock()) EndTurn(*turn);
  });
  return true;
}

void Executor::Read(Batch& batch, std::vector<std::string> keys, bool may_wait,
                    absl::AnyInvocable<void(FetchedKeys)> done) {
  // Those who poll for a lock only read.
  const bool reserves = batch.conflicts > 0 ||
                        (batch.MayWrite() && !batch.workspace->may_guess());
  if (reserves && !batch.reservation && options_.HasCollections()) {
    if (batch.since_unix_ms == 0) {
      batch.since_unix_ms = absl::ToUnixMillis(backend_->WallTime());
    }
    batch.reservation = std::make_shared<Reservation>(
        backend_, options_, batch.identity(),
        kv::Extension{.holder = ++last_holder_,
                      .since_unix_ms = batch.since_unix_ms});
  }
  KeyFetch fetch{.identity = batch.identity(),
                 .deadline = batch.RequestDeadline(backend_->MonotonicTime()),
                 .roots = &batch.fetched,
                 .reservation = batch.reservation};
  if (may_wait && batch.reservation && batch.reservation->empty()) {
    // At first, the groups are asked at the same time.
    const raft::GroupId group = batch.reservation->GroupOf(keys.front());
    const bool is_one_group = absl::c_all_of(keys, [&](const std::string& key) {
      return batch.reservation->GroupOf(key) == group;
    });
    fetch.waits_at = is_one_group ? keys.front() : batch.contended_key;
  }
  fetch.keys = std::move(keys);
  if (batch.is_remote()) fetch.led_here = batch.jobs.front().remote->group();
  if (AnyCall(batch.current(),
              [](const Call& call) { return call.needs_values; })) {
    fetch.may_hold = [this, &batch,
                      before = batch.fetched_bytes](size_t bytes) {
      batch.fetched_bytes = before + bytes;
      return batch.fetched_bytes <= options_.max_command_bytes &&
             budget_.TryReserve(&batch.memory,
                                batch.part_bytes + batch.fetched_bytes);
    };
  }
  FetchKeys(backend_, std::move(fetch), std::move(done));
}

bool Executor::Keep(Batch& batch, FetchedKeys& fetched) {
  if (!fetched.failure.ok() || fetched.stopped || !fetched.conflict.empty()) {
    return false;
  }
  // Pages are of the instant at which their root was read.
  const bool only_pages = absl::c_all_of(fetched.states, [](const auto& one) {
    return kv::RootOfPage(one.first).has_value();
  });
  batch.atomic =
      batch.atomic &&
      (!batch.reservation || KV739_PLANTED(Y4_reserved_read_is_trusted)) &&
      (only_pages || (fetched.atomic && batch.fetched.empty()));
  if (batch.conflicts < kFewConflicts && !batch.fetched.empty()) {
    batch.ExtendDeadline(backend_->MonotonicTime() + options_.timeout / 2);
  }
  batch.fetched.merge(fetched.states);
  return true;
}

// The next attempt reserves all keys that this one has met, in one read.
void Executor::OnConflict(BatchPtr batch, const std::string& key) {
  KV739_PROBE(redis_commit_conflicts);
  ++batch->conflicts;
  batch->contended_key = key;
  batch->obstacle = "other clients kept changing its keys";
  if (options_.HasCollections()) {
    std::vector<std::string>& keys = batch->known_keys;
    keys = batch->workspace->missing();
    for (const auto& [known, state] : batch->fetched) keys.push_back(known);
    std::erase_if(keys, [](const std::string& known) {
      return kv::RootOfPage(known).has_value();
    });
    if (keys.size() > options_.max_keys()) keys.clear();
  } else if (batch->comparisons > kFewComparisons) {
    batch->Halve();
  }
  batch->ForgetReads();
  Start(std::move(batch));
}

Executor::KeyBits::reference Executor::Existed(absl::string_view key) {
  return existed_[kv::SlotOf(kv::SlotFunction::kHash, key) % existed_.size()];
}

bool Executor::MayGuess(const Batch& batch) {
  return batch.may_guess && batch.conflicts == 0 && batch.fetched.empty() &&
         batch.workspace->may_guess() &&
         absl::c_none_of(
             batch.workspace->missing(),
             [this](const std::string& key) -> bool { return Existed(key); });
}

void Executor::OnWrongGuess(BatchPtr batch, std::vector<kv::StepResult> reads) {
  KV739_PROBE(redis_expected_key_exists);
  const std::vector<std::string> keys = std::move(batch->guessed);
  batch->ForgetReads();
  for (size_t n = 0; n < keys.size(); ++n) {
    Existed(keys[n]) = reads[n].found;
    batch->fetched_bytes += reads[n].value.size();
    batch->fetched[keys[n]] = KeyState::Of(std::move(reads[n]));
  }
  Start(std::move(batch));
}

void Executor::OnFetched(BatchPtr batch, FetchedKeys fetched) {
  if (!fetched.failure.ok())
    return OnFailure(std::move(batch), fetched.failure);
  if (batch->fetched_bytes > options_.max_command_bytes) {
    return OnFailure(std::move(batch), TooMuchData(options_.max_command_bytes));
  }
  if (!fetched.conflict.empty()) {
    return OnConflict(std::move(batch), fetched.conflict);
  }
  if (fetched.stopped) {
    const size_t bytes = batch->part_bytes + batch->fetched_bytes;
    return WaitForMemory(std::move(batch), bytes);
  }
  if (batch->workspace->may_guess()) {
    for (const auto& [key, state] : fetched.states) {
      Existed(key) = state.value.has_value();
    }
  }
  Keep(*batch, fetched);
  Start(std::move(batch));
}

// A batch that waits holds no values, and reads them again afterwards.
void Executor::WaitForMemory(BatchPtr batch, size_t bytes) {
  batch->ForgetReads();
  batch->obstacle = "other large reads used the memory that it needs";
  Batch& state = *batch;
  budget_.Wait(
      &state.memory, state.part_bytes, bytes,
      [this, batch = std::move(batch)]() mutable { Start(std::move(batch)); });
}

void Executor::Commit(BatchPtr batch) {
  std::optional<kv::Transaction>& of_scripts = batch->evaluation.transaction;
  kv::Transaction transaction =
      of_scripts ? *std::move(of_scripts) : batch->workspace->MakeTransaction();
  batch->comparisons = transaction.comparisons.size();
  if (batch->is_remote() && !AddReceipts(*batch, &transaction)) {
    const size_t fitting = batch->count / 2;
    return OnRepliesTooLarge(std::move(batch), fitting);
  }
  batch->has_receipts = !transaction.receipts.empty();
  if (transaction.branches[kv::kThen].empty() &&
      (batch->atomic || batch->comparisons == 0)) {
    return backend_->Post([this, batch = std::move(batch)]() mutable {
      std::vector<std::string> replies = std::move(batch->evaluation.replies);
      Finish(std::move(batch), std::move(replies));
    });
  }
  for (const std::string& key : batch->guessed) {
    transaction.branches[kv::kElse].push_back({kv::Action::kGet, key});
  }
  const Batch& state = *batch;
  std::optional<kv::Extension> extension;
  if (state.reservation) extension = state.reservation->End();
  if (!extension && state.has_receipts) extension.emplace();
  if (extension) extension->only_removes = !state.pass.adds;
  // A pop whose outcome is unknown would lose its element.
  const bool pops = transaction.Writes() && !state.is_remote() &&
                    AnyCall(state.current(), [](const Call& call) {
                      return call.attempt != nullptr &&
                             call.attempt->awaited.empty() && call.may_write;
                    });
  std::string first_key = extension ? transaction.first_key() : "";
  RunTransaction(backend_, *state.identity(), std::move(transaction),
                 {.deadline = state.RequestDeadline(backend_->MonotonicTime()),
                  .needs_results = state.workspace->has_deferred(),
                  .needs_outcome = pops,
                  .may_meet_roots = options_.HasCollections(),
                  .extension = extension},
                 [this, batch = std::move(batch), key = std::move(first_key)](
                     TransactionOutcome outcome) mutable {
                   if (batch->reservation) {
                     if (outcome.failure.ok()) batch->reservation->OnEnded(key);
                     std::exchange(batch->reservation, nullptr)->Release();
                   }
                   OnCommitted(std::move(batch), std::move(outcome));
                 });
}

void Executor::OnCommitted(BatchPtr batch, TransactionOutcome outcome) {
  const kv::Code code = outcome.failure.code;
  const bool deferred = batch->workspace->has_deferred();
  if (!batch->guessed.empty() && code == kv::Code::kOk &&
      !outcome.result.succeeded) {
    return OnWrongGuess(std::move(batch), std::move(outcome.result.results));
  }
  // If a key exists, the commands may have nothing to write that is rejected.
  if (!batch->guessed.empty() && code != kv::Code::kOk &&
      !IsOutage(outcome.failure)) {
    batch->ForgetReads();
    return Start(std::move(batch));
  }
  // Halving is the cheaper answer to results that are too large.
  if (deferred && IsRejectedByValue(code) &&
      (code != kv::Code::kValueTooLarge || batch->count == 1)) {
    KV739_PROBE(redis_log_rejects_a_deferred_step);
    batch->may_defer = false;
    batch->ForgetReads();
    return Start(std::move(batch));
  }
  if (code != kv::Code::kOk)
    return OnFailure(std::move(batch), outcome.failure);
  if (!outcome.result.succeeded) {
    return batch->has_receipts ? SettleRemote(std::move(batch))
                               : OnConflict(std::move(batch), "");
  }
  if (deferred) {
    batch->workspace->AddResults(std::move(outcome.result.results),
                                 &batch->fetched);
    return ReplyFromResults(std::move(batch));
  }
  std::vector<std::string> replies = std::move(batch->evaluation.replies);
  Finish(std::move(batch), std::move(replies));
}

// Replies that repeat a value can be far larger than the results.
void Executor::ReplyFromResults(BatchPtr batch) {
  const size_t max_bytes =
      batch->memory.exclusive || KV739_PLANTED(Y3_repeated_values_are_free)
          ? SIZE_MAX
          : batch->evaluation.reply_bytes +
                std::max(kUnreservedReplyBytes, budget_.max_shared_bytes());
  batch->workspace.emplace(&batch->fetched, /*may_defer=*/false, &options_);
  if (auto replies = Replay(batch->current(), max_bytes, &batch->pass)) {
    return Finish(std::move(batch), *std::move(replies));
  }
  if (!batch->MayWrite()) {
    batch->may_defer = false;
    return WaitForMemory(std::move(batch), SIZE_MAX);
  }
  // The writes have taken effect, so it must keep its results while it waits.
  Batch& state = *batch;
  if (!budget_.TryReserve(&state.memory, kv::kMaxTransactionResultBytes)) {
    return GiveUp(std::move(batch),
                  kv::Failure(kv::Code::kUnknown,
                              "the writes took effect, but other large reads "
                              "used the memory for the reply"));
  }
  if (state.memory.exclusive) return ReplyFromResults(std::move(batch));
  budget_.Wait(&state.memory, state.memory.bytes, SIZE_MAX,
               [this, batch = std::move(batch)]() mutable {
                 ReplyFromResults(std::move(batch));
               });
}

void Executor::OnFailure(BatchPtr batch, const kv::Result& failure) {
  if (KV739_PLANTED(Y2_unknown_commit_is_repeated) && IsOutage(failure)) {
    return Start(std::move(batch));
  }
  if (failure.message == kResultDropped) {
    const size_t bytes = batch->part_bytes + batch->fetched_bytes +
                         kv::kMaxTransactionResultBytes;
    return WaitForMemory(std::move(batch), bytes);
  }
  if (IsOutage(failure)) return GiveUp(std::move(batch), failure);
  if (batch->count == 1) {
    batch->pass.rest.reset();
    return Finish(std::move(batch), {EncodeError(DescribeFailure(failure))});
  }
  // Find the job that is at fault.
  batch->Halve();
  batch->ForgetReads();
  Start(std::move(batch));
}

// Fails the jobs whose outcome is unknown or whose time is up, and all later
// ones of their owners. Jobs that joined the batch later are tried again.
void Executor::GiveUp(BatchPtr batch, const kv::Result& failure) {
  if (batch->is_remote()) return GiveUpRemote(std::move(batch), failure);
  const std::string error = EncodeError(DescribeFailure(failure));
  const bool unknown = failure.code == kv::Code::kUnknown;
  const absl::Duration expired =
      std::max(batch->deadline(), backend_->MonotonicTime());
  absl::flat_hash_set<const JobOwner*> failed;
  for (const Job& job : batch->current()) {
    if (!unknown && job.deadline > expired) continue;
    if (failed.insert(job.owner.get()).second && unknown) {
      job.owner->OnUnknown(failure);
    }
  }
  std::vector<std::shared_ptr<JobOwner>> owners;
  std::vector<Job> remaining;
  for (size_t n = 0; n < batch->jobs.size(); ++n) {
    Job& job = batch->jobs[n];
    if (!failed.contains(job.owner.get())) {
      remaining.push_back(std::move(job));
      continue;
    }
    NoteOwner(job, &owners);
    job.owner->OnReply(job,
                       job.reply          ? *job.reply
                       : n < batch->count ? error
                                          : EncodeError(kEarlierCommandFailed),
                       /*gave_up=*/true);
  }
  batch->jobs = std::move(remaining);
  batch->part_bytes = 0;
  Continue(std::move(batch), std::move(owners));
}

void Executor::Finish(BatchPtr batch, std::vector<std::string> replies) {
  if (batch->is_remote()) return FinishRemote(std::move(batch), replies);
  if (batch->pass.rest) {
    replies.pop_back();
    batch->jobs[replies.size()].calls[0] = *std::move(batch->pass.rest);
  }
  services_->lookups.hits += batch->pass.lookups.hits;
  services_->lookups.misses += batch->pass.lookups.misses;
  if (!batch->pass.unknown_command.empty()) {
    services_->count_unknown(batch->pass.unknown_command);
  }
  std::vector<std::shared_ptr<JobOwner>> owners;
  for (size_t n = 0; n < replies.size(); ++n) {
    const Job& job = batch->jobs[n];
    NoteOwner(job, &owners);
    batch->part_bytes = job.kind != Job::Kind::kPart
                            ? 0
                            : std::min(batch->part_bytes + replies[n].size(),
                                       options_.max_command_bytes);
    job.owner->OnReply(job, std::move(replies[n]), /*gave_up=*/false);
  }
  const absl::Duration deadline = backend_->MonotonicTime() + options_.timeout;
  std::vector<Job> remaining;
  for (size_t n = replies.size(); n < batch->jobs.size(); ++n) {
    Job& job = batch->jobs[n];
    if (job.owner->IsFull()) {
      NoteOwner(job, &owners);
      owners.back()->TakeBack(std::move(job));
    } else {
      job.deadline = deadline;
      remaining.push_back(std::move(job));
    }
  }
  batch->jobs = std::move(remaining);
  Continue(std::move(batch), std::move(owners));
}

// The turn ends last, so that the next one includes what these steps submit.
void Executor::Continue(BatchPtr batch,
                        std::vector<std::shared_ptr<JobOwner>> owners) {
  if (batch->reservation) batch->reservation->Release();
  const size_t expected =
      owners.size() + (batch->turn ? batch->turn->waiting.size() : 0);
  if (batch->script_turn) {
    if (!batch->jobs.empty()) {
      batch->script_turn->waiting.push_front(std::move(batch->jobs));
    }
    EndTurn(*batch->script_turn);
  } else if (!batch->jobs.empty()) {
    auto rest = std::make_unique<Batch>(
        std::move(batch->jobs),
        batch->halved ? batch->count : 2 * batch->count);
    rest->part_bytes = batch->part_bytes;
    if (rest->part_bytes != 0) rest->memory = std::exchange(batch->memory, {});
    Evaluate(std::move(rest));
  }
  budget_.Release(&batch->memory);
  for (const auto& owner : std::exchange(owners, {})) owner->OnProgress();
  if (!batch->turn) return;
  if (!batch->was_forwarded || expected <= 1 ||
      batch->turn->waiting.size() >= expected) {
    return EndTurn(*batch->turn);
  }
  // Otherwise the connections would form two halves that wait for each other.
  batch->turn->expected = expected;
  backend_->After(kNextCommandTime,
                  [this, turn = batch->turn] { EndTurn(*turn); });
}

void Executor::EndTurn(Turn& turn) {
  for (const QueueKey& key : std::exchange(turn.keys, {})) turns_.erase(key);
  std::deque<std::vector<Job>> waiting = std::exchange(turn.waiting, {});
  if (waiting.empty()) return;
  auto end = waiting.begin();
  for (size_t count = 0; end != waiting.end(); ++end) {
    count += end->size();
    if (count > kMaxBatchJobs && end != waiting.begin()) break;
  }
  // A batch ends after a slow script, so other commands go first.
  std::stable_partition(waiting.begin(), end, [](const std::vector<Job>& some) {
    return !HasScript({some.data(), 1});
  });
  std::vector<Job> jobs;
  for (auto some = waiting.begin(); some != end; ++some) {
    absl::c_move(*some, std::back_inserter(jobs));
  }
  waiting.erase(waiting.begin(), end);
  auto batch = std::make_unique<Batch>(std::move(jobs));
  batch->turn = std::make_shared<Turn>();
  batch->turn->waiting = std::move(waiting);
  Start(std::move(batch));
}

}  // namespace kv739::redis
