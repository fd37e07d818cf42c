#include "server/redis/execution/batch_attempt.h"

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "raft/probe.h"
#include "server/redis/script/script_batch.h"

namespace kv739::redis {

// Enough for the results of any transaction, if no value is repeated.
constexpr size_t kUnreservedReplyBytes = 2 * kv::kMaxTransactionResultBytes;
// Each of these reads gets one level of the trees for all jobs. A batch that
// needs more has dependent jobs, so it waits for one page at a time.
constexpr size_t kMostPageReads = 3;
// A job that computes for longer starts again on a pool's thread.
constexpr absl::Duration kLongestListenerWork = absl::Milliseconds(200);

// In an EXEC or a script, a later command may rely on the whole reply.
static bool MayBeCut(const Job& job) {
  return job.kind == Job::Kind::kCommand &&
         AnyCall({&job, 1}, [](auto& call) { return call.is_resumable; });
}

void BatchAttempt::Run() {
  if (deadlines.HasPassed(*batch)) {
    return End(Outcome::Of(
        kv::Failure(kv::Code::kTimeout,
                    absl::StrCat(batch->obstacle, " within ",
                                 absl::FormatDuration(options.timeout),
                                 " (redis.timeout_ms); nothing took effect"))));
  }
  if (batch->first_read.empty()) return Evaluate();
  Fetch(std::exchange(batch->first_read, {}));
}

void BatchAttempt::Evaluate() {
  terms = batch->terms();
  // A script must not run again for a replay. Its first pass only finds KEYS.
  const bool has_script = HasScript(batch->current());
  const bool waits = has_script ? pass_.needs_runner || !keys_.states().empty()
                                : batch->is_long || keys_.needs_disk() ||
                                      page_reads_ >= kMostPageReads;
  ScriptPool* const pool = has_script ? shared.pool : shared.readers;
  workspace_ = std::make_unique<Workspace>(
      &keys_.states(), batch->may_defer && !has_script && !terms.has_receipts,
      &options);
  pass_ = {backend, &options, backend->WallTime(), workspace_.get()};
  pass_.cuts = batch->cuts;
  pass_.max_reply_bytes = std::min(
      {options.max_command_bytes, terms.max_reply_bytes,
       batch->memory.exclusive ? SIZE_MAX : budget_.max_shared_bytes()});
  on_pool_ = waits && pool != nullptr;
  workspace_->SetPageReader(
      [this](const std::string& key) { return keys_.ReadPage(key, on_pool_); });
  if (!on_pool_) {
    if (!has_script && pool) workspace_->SetTimeLimit(kLongestListenerWork);
    evaluation_ = redis::Evaluate(batch->current(), &pass_);
    return OnEvaluated();
  }
  workspace_->SetTimeLimit(options.work_time());
  keys_.SetIdle(true);
  pool->Post([this, self = shared_from_this()](ScriptRunner& runner) mutable {
    TakeTime();
    const bool late = counted_at >= Deadlines::Earliest(*batch);
    if (!late) EvaluateOnPool(runner);
    backend->Post([this, self = std::move(self), late] {
      if (late) return Run();
      const size_t n = evaluation_.replies.size();
      if (evaluation_.deposed) {  // its sender will send it again, with its age
        batch->jobs[n].owner->OnFailure(
            {}, 0, kv::Failure(kv::Code::kUnknown, "the leader has changed"));
        return End({Outcome::Kind::kReceiptRejected});
      }
      // Not even a conflict may start a killed script again.
      if (evaluation_.killed) batch->jobs[n].reply = evaluation_.abort;
      if (keys_.failed_read()) return OnFetchFailed();
      Deadlines::OnScriptTime(batch.get(), TakeTime());
      OnEvaluated();
    });
  });
}

void BatchAttempt::EvaluateOnPool(ScriptRunner& runner) {
  keys_.SetIdle(false);
  const auto load = [&](const std::vector<std::string>& keys) {
    return keys_.Load(keys, runner);
  };
  if (HasScript(batch->current())) {
    evaluation_ = EvaluateScripts(batch->current(), &pass_, keys_.states(),
                                  runner, shared.services, load);
    return;
  }
  workspace_->SetLoader(
      [&] { return !keys_.failed_read() && load(workspace_->missing()); });
  evaluation_ = redis::Evaluate(batch->current(), &pass_);
  workspace_->SetLoader(nullptr);
  if (!evaluation_.abort && workspace_->missing().empty()) {
    evaluation_.transaction = workspace_->MakeTransaction();
  }
}

void BatchAttempt::OnEvaluated() {
  const size_t complete = evaluation_.replies.size();
  const std::vector<std::string>& missing = workspace_->missing();
  const bool cuts =
      evaluation_.limit && !batch->cuts && MayBeCut(batch->jobs[complete]);
  const bool runs_alone = (evaluation_.may_run_alone || cuts) && complete > 0;
  const bool lacks_pages = !missing.empty() && absl::c_all_of(missing, IsPage);
  const AfterPass next = NextAfterPass(
      {.blocks_listener = !on_pool_ && workspace_->is_late(),
       .aborted = evaluation_.abort.has_value(),
       .saw_unconfirmed_keys = !keys_.unconfirmed().empty(),
       .overflowed = evaluation_.overflowed,
       .is_forwarded = terms.has_receipts,
       .had_less_memory = pass_.max_reply_bytes < options.max_command_bytes,
       .lacks_keys = !missing.empty(),
       .hit_limit = evaluation_.abort && (runs_alone || workspace_->is_late() ||
                                          workspace_->HasTooManyKeys()),
       .needs_pool = missing.empty()
                         ? pass_.needs_runner
                         : lacks_pages && keys_.needs_disk() && !on_pool_});
  if (next >= AfterPass::kEvaluateOnPool) {
    batch->count = complete + (evaluation_.abort ? 1 : 0);
  }
  switch (next) {
    case AfterPass::kMoveToPool:
      batch->is_long = true;
      deadlines.OnProgress(batch.get());
      // The busy listener has not renewed the reservation, so it may be lost.
      if (keys_.reservation() != nullptr) {
        return End(
            {.kind = Outcome::Kind::kNeedsPool, .keys = keys_.WithKnown({})});
      }
      [[fallthrough]];
    case AfterPass::kEvaluateOnPool:
      return Run();
    case AfterPass::kConfirmAbort:
      return committer_.ConfirmReads([self = shared_from_this()](
                                         const auto& read) {
        if (!read.failure.ok()) return self->EndWithFailure(read.failure);
        read.result.succeeded ? self->OnEvaluated() : self->EndWithConflict("");
      });
    case AfterPass::kShorten:
      return Shorten(complete);
    case AfterPass::kWaitForMemory:
      return EndWithoutMemory(options.max_command_bytes);
    case AfterPass::kDropJob:  // the jobs before it run without its effects
      batch->cuts |= cuts && !runs_alone;
      if (!runs_alone && !cuts) {
        Job& job = batch->jobs[complete];
        job.reply = std::move(evaluation_.abort);
        if (evaluation_.limit) {
          shared.services->report_limit(
              *evaluation_.limit, NameOf(job),
              absl::StripPrefix(absl::StripAsciiWhitespace(*job.reply),
                                "-ERR "));
        }
      }
      deadlines.OnProgress(batch.get());
      return Shorten(runs_alone ? complete : complete + 1);
    case AfterPass::kFetch:
      page_reads_ += lacks_pages ? 1 : 0;
      return Fetch(missing);
    case AfterPass::kCommit:
      return Commit();
  }
}

// Evaluates only the first jobs, with the keys that it has. If not even one is
// left, its reply is too large for its owner.
void BatchAttempt::Shorten(size_t count) {
  batch->count = std::max<size_t>(count, 1);
  if (count > 0 || !HasReceipts(batch->jobs.front())) return Evaluate();
  End({Outcome::Kind::kRepliesTooLarge,
       kv::Failure(kv::Code::kValueTooLarge, "")});
}

void BatchAttempt::Fetch(std::vector<std::string> keys) {
  if (keys_.NeedsPlace()) {
    return End({.kind = Outcome::Kind::kNeedsPlace, .keys = std::move(keys)});
  }
  keys_.Fetch(std::move(keys), /*may_wait=*/true,
              [self = shared_from_this()](bool has_all) {
                has_all ? self->Run() : self->OnFetchFailed();
              });
}

void BatchAttempt::OnFetchFailed() {
  FetchedKeys& read = *keys_.failed_read();
  if (read.failure.ok() && keys_.has_too_much()) {
    read.failure = kv::Failure(
        kv::Code::kValueTooLarge,
        absl::StrCat(
            "the keys hold more than ", keys_.max_bytes() >> 20, " MiB; ",
            keys_.may_be_large() ? "see redis.transaction_bytes"
                                 : "use fewer keys or elements at once"));
  }
  if (!read.failure.ok()) return EndWithFailure(std::move(read.failure));
  if (read.conflict.empty()) return EndWithoutMemory(keys_.held_bytes());
  EndWithConflict(std::move(read.conflict));
}

void BatchAttempt::Commit() {
  if (!keys_.ReserveMemory(evaluation_.reply_bytes))
    return EndWithoutMemory(keys_.held_bytes() + evaluation_.reply_bytes);
  kv::Transaction commit = evaluation_.transaction
                               ? *std::move(evaluation_.transaction)
                               : workspace_->MakeTransaction();
  if (KV739_PLANTED(Y7_direct_read_is_not_validated)) {
    std::erase_if(commit.comparisons, [this](const kv::Comparison& one) {
      return absl::c_linear_search(keys_.unconfirmed(), one);
    });
  }
  if (!committer_.AddReceipts(&evaluation_, &commit))
    return Shorten(batch->count / 2);
  if (commit.branches[kv::kThen].empty() &&
      (keys_.atomic() || commit.comparisons.empty())) {
    return backend->Post([this, self = shared_from_this()] {
      EndWithReplies(std::move(evaluation_.replies));
    });
  }
  Committer::Done done = [self = shared_from_this()](TransactionOutcome sent) {
    self->OnCommitted(std::move(sent));
  };
  const bool deferred = workspace_->has_deferred();
  const size_t bytes = committer_.BytesInPieces(commit);
  if (deferred && bytes > 0) return End({Outcome::Kind::kDeferredStepRejected});
  if (bytes == 0)
    return committer_.Send(std::move(commit), deferred, std::move(done));
  if (!keys_.ReserveMemory(bytes))
    return EndWithoutMemory(keys_.held_bytes() + bytes);
  const auto drop_keys = [this] {
    workspace_ = std::make_unique<Workspace>(&keys_.states(),
                                             /*may_defer=*/false, &options);
    pass_.keys = workspace_.get();
    KeyStates().swap(keys_.states());
  };
  committer_.SendInPieces(std::move(commit), drop_keys, std::move(done));
}

void BatchAttempt::OnCommitted(TransactionOutcome outcome) {
  const kv::Code code = outcome.failure.code;
  const bool deferred = workspace_->has_deferred();
  // If the results of several jobs are too large, halving is cheaper.
  if (deferred && (code == kv::Code::kValueTooLarge
                       ? batch->count == 1
                       : kv::Describe(code).rejection != nullptr)) {
    KV739_PROBE(redis_log_rejects_a_deferred_step);
    return End({Outcome::Kind::kDeferredStepRejected});
  }
  if (code == kv::Code::kValueTooLarge && batch->count == 1 &&
      !std::exchange(batch->has_large_values, true))
    return End({Outcome::Kind::kDeferredStepRejected});
  if (code != kv::Code::kOk) return EndWithFailure(std::move(outcome.failure));
  if (!outcome.result.succeeded) {
    return committer_.sent_receipts() && keys_.unconfirmed().empty()
               ? End({Outcome::Kind::kReceiptRejected})
               : EndWithConflict("");
  }
  if (!deferred) return EndWithReplies(std::move(evaluation_.replies));
  workspace_->AddResults(std::move(outcome.result.results));
  ReplyFromResults();
}

// Replies that repeat a value can be far larger than the results.
void BatchAttempt::ReplyFromResults() {
  ReadBudget::Reservation& memory = batch->memory;
  const size_t max_bytes =
      memory.exclusive || KV739_PLANTED(Y3_repeated_values_are_free)
          ? SIZE_MAX
          : evaluation_.reply_bytes +
                std::max(kUnreservedReplyBytes, budget_.max_shared_bytes());
  workspace_ = workspace_->ForReplay();
  pass_.keys = workspace_.get();
  if (auto replies = Replay(batch->current(), max_bytes, &pass_)) {
    return EndWithReplies(*std::move(replies));
  }
  if (!batch->MayWrite()) {
    batch->may_defer = false;
    return EndWithoutMemory(SIZE_MAX);
  }
  // The writes have taken effect, so it must keep its results while it waits.
  if (!budget_.TryReserve(&memory, kv::kMaxTransactionResultBytes)) {
    return EndWithFailure(kv::Failure(kv::Code::kUnknown,
                                      "the writes took effect, but other large "
                                      "reads used the memory for the reply"));
  }
  if (memory.exclusive) return ReplyFromResults();
  budget_.Wait(&memory, memory.bytes, SIZE_MAX,
               [this, self = shared_from_this()] { ReplyFromResults(); });
}

void BatchAttempt::EndWithReplies(std::vector<std::string> replies) {
  pass_.keys = nullptr;
  for (const std::string& error : pass_.limit_errors)
    shared.services->report_limit(Limit::kSize, "a Redis command", error);
  End({.replies = std::move(replies), .pass = std::move(pass_)});
}

void BatchAttempt::EndWithConflict(std::string key) {
  KV739_PROBE(redis_commit_conflicts);
  batch->contended_key = std::move(key);
  batch->obstacle = "other clients kept changing its keys";
  std::vector<std::string> keys;
  if (workspace_) keys = workspace_->missing();
  End({.kind = Outcome::Kind::kConflict,
       .keys = keys_.WithKnown(std::move(keys))});
}

void BatchAttempt::EndWithFailure(kv::Result failure) {
  if (failure.subcode == kv::Subcode::kResultDropped) {
    return EndWithoutMemory(keys_.held_bytes() +
                            kv::kMaxTransactionResultBytes);
  }
  if (failure.subcode == kv::Subcode::kHolderIsBusy &&
      failure.code != kv::Code::kUnknown &&
      Deadlines::OnBusyHolder(batch.get(), TakeTime())) {
    return End({Outcome::Kind::kHolderIsBusy});
  }
  if (failure.code == kv::Code::kValueTooLarge && batch->count == 1 &&
      MayBeCut(batch->jobs[0]) && !std::exchange(batch->cuts, true))
    return End({Outcome::Kind::kDeferredStepRejected});
  End(Outcome::Of(std::move(failure), !Deadlines::KeepsHalf(*batch)));
}

void BatchAttempt::EndWithoutMemory(size_t bytes) {
  batch->obstacle = "other large reads used the memory that it needs";
  End({.kind = Outcome::Kind::kNoMemory, .bytes = bytes});
}

void BatchAttempt::End(Outcome outcome) {
  keys_.Release();
  shared.done(std::move(batch), std::move(outcome));
}

}  // namespace kv739::redis
