#include "server/redis/execution/batch_attempt.h"

#include <algorithm>
#include <functional>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/log_privacy.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/base/notification.h"
#include "server/redis/execution/direct_reads.h"
#include "server/redis/execution/pieces.h"
#include "server/redis/script/script_batch.h"

namespace kv739::redis {
namespace {

// Enough for the results of any transaction, if no value is repeated.
constexpr size_t kUnreservedReplyBytes = 2 * kv::kMaxTransactionResultBytes;
// A pool's thread reads this much from the replica before the budget knows.
constexpr size_t kMostUnbudgetedBytes = 2 << 20;
// Each of these reads gets one level of the trees for all jobs. If a batch
// needs more, its jobs depend on each other, so it waits for one page at a
// time.
constexpr size_t kMostPageReads = 3;
// A job that computes for longer starts again on a pool's thread.
constexpr absl::Duration kLongestListenerWork = absl::Milliseconds(200);

bool IsPage(absl::string_view key) { return kv::RootOfPage(key).has_value(); }

}  // namespace

void BatchAttempt::Run() {
  if (shared_.deadlines->HasPassed(*batch_)) {
    return End(Outcome::Of(
        kv::Failure(kv::Code::kTimeout,
                    absl::StrCat(batch_->obstacle, " within ",
                                 absl::FormatDuration(options_.timeout),
                                 " (redis.timeout_ms); nothing took effect"))));
  }
  if (batch_->first_read.empty()) return Evaluate();
  Fetch(std::exchange(batch_->first_read, {}));
}

void BatchAttempt::Evaluate() {
  terms_ = batch_->terms();
  // A script must not run again for a replay. Its first pass only finds KEYS.
  const bool has_script = HasScript(batch_->current());
  const bool waits = has_script ? pass_.needs_runner || !fetched_.empty()
                                : needs_pool_ || page_reads_ >= kMostPageReads;
  ScriptPool* const pool = has_script ? shared_.pool : shared_.readers;
  workspace_.emplace(&fetched_,
                     batch_->may_defer && !has_script && !terms_.has_receipts,
                     &options_);
  pass_ = {backend_, &options_, backend_->WallTime(), &*workspace_};
  pass_.max_reply_bytes = std::min(
      {options_.max_command_bytes, terms_.max_reply_bytes,
       batch_->memory.exclusive ? SIZE_MAX : budget_.max_shared_bytes()});
  on_pool_ = waits && pool != nullptr;
  workspace_->SetPageReader(std::bind_front(&BatchAttempt::ReadPage, this));
  if (!on_pool_) {
    const bool may_move = !has_script && pool != nullptr;
    if (may_move) workspace_->SetTimeLimit(kLongestListenerWork);
    evaluation_ = redis::Evaluate(batch_->current(), &pass_);
    if (!may_move || !workspace_->is_late()) return OnEvaluated();
    needs_pool_ = true;
    shared_.deadlines->OnProgress(batch_.get());
    return Run();
  }
  workspace_->SetTimeLimit(options_.work_time());
  // Others need not wait for a batch that waits for a thread.
  if (reservation_) {
    reservation_->set_idle(true);
    reservation_->KeepAlive();
  }
  pool->Post([this, self = shared_from_this()](ScriptRunner& runner) mutable {
    TakeTime();
    const bool late = counted_at_ >= Deadlines::Earliest(*batch_);
    if (!late) EvaluateOnPool(runner);
    backend_->Post([this, self = std::move(self), late] {
      if (late) return Run();
      if (interruption_) return OnFetchFailed(*std::move(interruption_));
      Deadlines::OnScriptTime(batch_.get(), TakeTime());
      OnEvaluated();
    });
  });
}

void BatchAttempt::EvaluateOnPool(ScriptRunner& runner) {
  if (reservation_) reservation_->set_idle(false);
  const auto load = [&](const std::vector<std::string>& keys) {
    return Load(keys, runner);
  };
  if (HasScript(batch_->current())) {
    evaluation_ = EvaluateScripts(batch_->current(), &pass_, fetched_, runner,
                                  shared_.services, load);
    return;
  }
  workspace_->SetLoader(
      [&] { return !interruption_ && load(workspace_->missing()); });
  evaluation_ = redis::Evaluate(batch_->current(), &pass_);
  workspace_->SetLoader(nullptr);
  if (!evaluation_.abort && workspace_->missing().empty()) {
    evaluation_.transaction = workspace_->MakeTransaction();
  }
}

absl::Duration BatchAttempt::TakeTime() {
  const absl::Duration now = backend_->MonotonicTime();
  return now - std::exchange(counted_at_, now);
}

size_t BatchAttempt::max_fetched_bytes() const {
  return std::max(options_.max_command_bytes,
                  may_be_large_ ? options_.transaction_bytes : 0);
}

// For a pool's thread, since the budget belongs to the listener's.
bool BatchAttempt::ExceedsBudget() const {
  const ReadBudget::Reservation& memory = batch_->memory;
  return fetched_bytes_ >
         kMostUnbudgetedBytes +
             (memory.exclusive ? max_fetched_bytes() : memory.bytes);
}

const KeyState* BatchAttempt::ReadPage(const std::string& key) {
  if (on_pool_ ? ExceedsBudget() : !MayHold(fetched_bytes_)) return nullptr;
  DirectRead read =
      ReadPageDirectly(options_, fetched_, key, /*may_wait=*/on_pool_);
  needs_pool_ = needs_pool_ || (read.needs_disk && shared_.readers != nullptr);
  if (!read.state) return nullptr;
  fetched_bytes_ += read.state->value->bytes();
  return &(fetched_[key] = *std::move(read.state));
}

// At the leader, a script's first attempt does not reserve the keys that it
// finds on its way.
bool BatchAttempt::ReadUndeclaredKey(const std::string& key) {
  if (!reservation_ || reservation_->GroupOf(key) != terms_.led_here ||
      batch_->conflicts > 0 || ExceedsBudget()) {
    return false;
  }
  DirectRead read = ReadKeyDirectly(options_, *batch_->identity(), key);
  if (!read.state) return false;
  if (read.state->value) fetched_bytes_ += read.state->value->bytes();
  atomic_ = false;
  unconfirmed_.push_back(
      {kv::Comparison::Kind::kVersion, key, read.state->version});
  fetched_[key] = *std::move(read.state);
  return true;
}

// Runs on a thread of a pool. The listener's thread has the attempt while
// this one waits for a read, which must not wait for a batch that needs a
// thread.
bool BatchAttempt::Load(std::vector<std::string> keys, ScriptRunner& runner) {
  if (NeedsPlace()) return false;  // now its first key is known
  std::erase_if(keys, [this](const std::string& key) {
    return IsPage(key) ? ReadPage(key) != nullptr : ReadUndeclaredKey(key);
  });
  if (keys.empty()) return true;
  if (terms_.led_here && reservation_ && !ExceedsBudget()) {
    std::optional<FetchedKeys> fetched =
        FetchKeysHere(backend_,
                      {.identity = batch_->identity(),
                       .keys = keys,
                       .deadline = Deadlines::Earliest(*batch_) +
                                   backend_->MonotonicTime() - counted_at_,
                       .roots = &fetched_,
                       .reservation = reservation_,
                       .led_here = terms_.led_here},
                      runner);
    if (fetched) {
      for (const auto& [key, state] : fetched->states) {
        if (state.value) fetched_bytes_ += state.value->bytes();
      }
      return Keep(&*fetched);
    }
  }
  const auto done = std::make_shared<server::Notification>();
  backend_->Post([this, keys = std::move(keys), done]() mutable {
    Deadlines::OnScriptTime(batch_.get(), TakeTime());
    Read(std::move(keys), /*may_wait=*/false,
         [this, done](FetchedKeys fetched) {
           if (!Keep(&fetched)) interruption_ = std::move(fetched);
           done->Notify();
         });
    if (reservation_) reservation_->KeepAlive();
  });
  if (!runner.Await(*done)) {
    interruption_ = {kv::Failure(kv::Code::kClosed, "stopping")};
  }
  return !interruption_;
}

// A script that has seen keys of different moments may fail for that reason.
void BatchAttempt::ConfirmAbort() {
  RunTransaction(backend_, *batch_->identity(),
                 {.comparisons = std::exchange(unconfirmed_, {})},
                 {.deadline = shared_.deadlines->OfRequest(*batch_)},
                 [this, self = shared_from_this()](TransactionOutcome outcome) {
                   if (!outcome.failure.ok())
                     return EndWithFailure(std::move(outcome.failure));
                   outcome.result.succeeded ? OnEvaluated()
                                            : EndWithConflict("");
                 });
}

void BatchAttempt::OnEvaluated() {
  if (evaluation_.abort && !unconfirmed_.empty() &&
      !KV739_PLANTED(Y7_abort_is_not_confirmed))
    return ConfirmAbort();
  const size_t complete = evaluation_.replies.size();
  if (evaluation_.overflowed && terms_.has_receipts) return Shorten(complete);
  if (evaluation_.overflowed &&
      pass_.max_reply_bytes < options_.max_command_bytes) {
    return EndWithoutMemory(options_.max_command_bytes);
  }
  const bool is_void = !workspace_->missing().empty();
  const bool runs_alone = evaluation_.may_run_alone && complete > 0;
  // An error counts only if the job has seen its real keys. The jobs before it
  // then run without it.
  if (evaluation_.abort && (!is_void || runs_alone || workspace_->is_late() ||
                            workspace_->HasTooManyKeys())) {
    if (!runs_alone) {
      Job& job = batch_->jobs[complete];
      job.reply = std::move(evaluation_.abort);
      if (evaluation_.limit) {
        ReportLimit(*evaluation_.limit, job, *job.reply);
      }
    }
    shared_.deadlines->OnProgress(batch_.get());
    return Shorten(std::max<size_t>(complete, 1));
  }
  batch_->count = complete + (evaluation_.abort ? 1 : 0);
  if (is_void) {
    const std::vector<std::string>& missing = workspace_->missing();
    const bool lacks_pages = absl::c_all_of(missing, IsPage);
    if (lacks_pages && needs_pool_ && !on_pool_) return Run();
    page_reads_ += lacks_pages ? 1 : 0;
    return Fetch(missing);
  }
  if (pass_.needs_runner) return Run();
  const size_t bytes = held_bytes() + evaluation_.reply_bytes;
  budget_.TryReserve(&batch_->memory, bytes) ? Commit()
                                             : EndWithoutMemory(bytes);
}

// Evaluates only the first jobs, with the keys that it has. If not even one is
// left, its reply is too large for its owner.
void BatchAttempt::Shorten(size_t count) {
  batch_->count = std::max<size_t>(count, 1);
  if (count > 0 || !batch_->terms().has_receipts) return Evaluate();
  End({Outcome::Kind::kRepliesTooLarge,
       kv::Failure(kv::Code::kValueTooLarge, "")});
}

bool BatchAttempt::NeedsPlace() const {
  return fetched_.empty() && batch_->NeedsPlace();
}

void BatchAttempt::Fetch(std::vector<std::string> keys) {
  if (NeedsPlace()) {
    return End({.kind = Outcome::Kind::kNeedsPlace, .keys = std::move(keys)});
  }
  Read(std::move(keys), /*may_wait=*/true,
       [this, self = shared_from_this()](FetchedKeys fetched) {
         Keep(&fetched) ? Run() : OnFetchFailed(std::move(fetched));
       });
}

void BatchAttempt::BeginReservation() {
  if (reservation_) return;
  if (batch_->since_unix_ms == 0) {
    batch_->since_unix_ms = absl::ToUnixMillis(backend_->WallTime());
  }
  reservation_ = std::make_shared<Reservation>(
      backend_, options_, batch_->identity(),
      kv::Extension{.holder = ++shared_.last_holder,
                    .since_unix_ms = batch_->since_unix_ms});
}

void BatchAttempt::Read(std::vector<std::string> keys, bool may_wait,
                        absl::AnyInvocable<void(FetchedKeys)> done) {
  if (!reservation_ && (batch_->conflicts > 0 || batch_->MayWrite()) &&
      options_.HasCollections()) {
    BeginReservation();
  }
  KeyFetch fetch{.identity = batch_->identity(),
                 .deadline = shared_.deadlines->OfRequest(*batch_),
                 .roots = &fetched_,
                 .reservation = reservation_,
                 .led_here = terms_.led_here};
  fetch.max_bytes = std::max(fetch.max_bytes, max_fetched_bytes());
  if (may_wait && reservation_ && reservation_->empty()) {
    // At first, the groups are asked at the same time.
    const raft::GroupId group = reservation_->GroupOf(keys.front());
    const bool is_one_group = absl::c_all_of(keys, [&](const std::string& key) {
      return reservation_->GroupOf(key) == group;
    });
    fetch.waits_at = is_one_group ? keys.front() : batch_->contended_key;
  }
  fetch.keys = std::move(keys);
  if (AnyCall(batch_->current(),
              [](const Call& call) { return call.needs_values; })) {
    fetch.may_hold = [this, before = fetched_bytes_](size_t bytes) {
      return MayHold(before + bytes);
    };
  }
  FetchKeys(backend_, std::move(fetch), std::move(done));
}

bool BatchAttempt::MayHold(size_t fetched_bytes) {
  fetched_bytes_ = fetched_bytes;
  return fetched_bytes_ <= max_fetched_bytes() &&
         budget_.TryReserve(&batch_->memory, held_bytes());
}

bool BatchAttempt::Keep(FetchedKeys* fetched) {
  if (!fetched->failure.ok() || fetched->stopped ||
      !fetched->conflict.empty()) {
    return false;
  }
  // Pages are of the instant at which their root was read.
  const bool only_pages = absl::c_all_of(
      fetched->states, [](const auto& one) { return IsPage(one.first); });
  atomic_ = atomic_ &&
            (!reservation_ || KV739_PLANTED(Y4_reserved_read_is_trusted)) &&
            (only_pages || (fetched->atomic && fetched_.empty()));
  if (!fetched_.empty() || !fetched->atomic)
    shared_.deadlines->OnProgress(batch_.get());
  fetched_.merge(fetched->states);
  return true;
}

void BatchAttempt::OnFetchFailed(FetchedKeys fetched) {
  if (!fetched.failure.ok()) return EndWithFailure(std::move(fetched.failure));
  if (fetched_bytes_ > max_fetched_bytes()) {
    kv::Result failure = TooMuchData(max_fetched_bytes(), may_be_large_);
    if (may_be_large_ && batch_->count == 1) {
      ReportLimit(Limit::kSize, batch_->jobs.front(), failure.message);
    }
    return EndWithFailure(std::move(failure));
  }
  if (fetched.conflict.empty()) return EndWithoutMemory(held_bytes());
  EndWithConflict(std::move(fetched.conflict));
}

// Returns false if the replies are too large for their owners.
bool BatchAttempt::AddReceipts(kv::Transaction* commit) {
  if (evaluation_.reply_bytes > terms_.max_reply_bytes) return false;
  if (!terms_.has_receipts || !commit->Writes()) return true;
  batch_->ForEachAnswers(absl::MakeSpan(evaluation_.replies), &pass_,
                         [commit](const auto& owner, const auto& answers) {
                           owner->AddReceipt(answers, commit);
                         });
  if (commit->receipts.size() > 1) KV739_PROBE(redis_servers_share_a_commit);
  size_t bytes = 0;
  for (const kv::Receipt& receipt : commit->receipts) {
    bytes += kv::kReceiptOverhead + receipt.answer.size();
  }
  return bytes <= terms_.max_reply_bytes;
}

void BatchAttempt::Commit() {
  kv::Transaction commit = evaluation_.transaction
                               ? *std::move(evaluation_.transaction)
                               : workspace_->MakeTransaction();
  if (KV739_PLANTED(Y7_direct_read_is_not_validated)) {
    std::erase_if(commit.comparisons, [this](const kv::Comparison& one) {
      return absl::c_linear_search(unconfirmed_, one);
    });
  }
  if (!AddReceipts(&commit)) return Shorten(batch_->count / 2);
  if (commit.branches[kv::kThen].empty() &&
      (atomic_ || commit.comparisons.empty())) {
    return backend_->Post([this, self = shared_from_this()] {
      EndWithReplies(std::move(evaluation_.replies));
    });
  }
  // A read takes no log entry, so it may be as large as a request.
  const size_t bytes = SizeOf(commit);
  if (bytes > (commit.Writes() ? 4 * options_.piece_bytes
                               : kv::kMaxExtendedBytes) &&
      options_.HasLevel(kv::kQueueLevel)) {
    if (workspace_->has_deferred()) {
      return End({Outcome::Kind::kDeferredStepRejected});
    }
    if (!budget_.TryReserve(&batch_->memory, held_bytes() + bytes)) {
      return EndWithoutMemory(held_bytes() + bytes);
    }
    BeginReservation();
    reservation_->Take(commit.first_key(), /*may_wait=*/false);
    reservation_->KeepAlive();
    TakeTime();
    return Split(std::move(commit));
  }
  TransactionOptions options;
  if (reservation_) options.extension = reservation_->End();
  if (!options.extension && !commit.receipts.empty())
    options.extension.emplace();
  SendCommit(std::move(commit), std::move(options));
}

// This takes long, and so does freeing the keys, which are no longer needed.
void BatchAttempt::Split(kv::Transaction commit) {
  auto split = [this, self = shared_from_this(),
                commit = std::move(commit)]() mutable {
    auto pieces = SplitIntoPieces(std::move(commit), options_.piece_bytes);
    workspace_.emplace(&fetched_, /*may_defer=*/false, &options_);
    KeyStates().swap(fetched_);
    backend_->Post(
        [this, self = std::move(self), pieces = std::move(pieces)]() mutable {
          CommitPieces(std::move(pieces), 0);
        });
  };
  if (shared_.readers == nullptr) return split();
  shared_.readers->Post(
      [split = std::move(split)](ScriptRunner&) mutable { split(); });
}

// Nothing takes effect before the last piece, whatever becomes of the others.
void BatchAttempt::CommitPieces(std::vector<kv::Transaction> pieces,
                                size_t next) {
  using Reserve = kv::Extension::Reserve;
  Deadlines::Extend(batch_.get(), TakeTime());
  const bool is_last = next + 1 == pieces.size();
  TransactionOptions options{
      .deadline = shared_.deadlines->OfRequest(*batch_),
      .extension = reservation_->With(is_last ? Reserve::kCommitPieces
                                              : Reserve::kPiece),
      .home_key = pieces.back().first_key()};
  options.extension->pieces = next;
  kv::Transaction piece = std::move(pieces[next]);
  if (is_last) return SendCommit(std::move(piece), std::move(options));
  options.extension->only_removes = !pass_.adds;
  RunTransaction(backend_, *batch_->identity(), std::move(piece), options,
                 [this, self = shared_from_this(), pieces = std::move(pieces),
                  next](TransactionOutcome outcome) mutable {
                   kv::Result& failure = outcome.failure;
                   if (failure.code == kv::Code::kUnknown) {
                     failure =
                         kv::Failure(kv::Code::kUnavailable,
                                     "a group did not confirm a piece of a "
                                     "large transaction; nothing took effect");
                   }
                   if (!failure.ok()) return EndWithFailure(std::move(failure));
                   if (!outcome.result.succeeded) return EndWithConflict("");
                   CommitPieces(std::move(pieces), next + 1);
                 });
}

void BatchAttempt::SendCommit(kv::Transaction commit,
                              TransactionOptions options) {
  const bool has_receipts = !commit.receipts.empty();
  if (options.extension) options.extension->only_removes = !pass_.adds;
  options.deadline = shared_.deadlines->OfRequest(*batch_);
  options.needs_results = workspace_->has_deferred();
  options.may_meet_roots = options_.HasCollections();
  // A pop whose outcome is unknown would lose its element.
  options.needs_outcome =
      (commit.Writes() || !options.home_key.empty()) && !has_receipts &&
      AnyCall(batch_->current(), [](const Call& call) {
        return call.attempt != nullptr && call.attempt->awaited.empty() &&
               call.may_write;
      });
  std::string first_key = reservation_ ? commit.first_key() : "";
  RunTransaction(backend_, *batch_->identity(), std::move(commit), options,
                 [this, self = shared_from_this(), has_receipts,
                  key = std::move(first_key)](TransactionOutcome outcome) {
                   if (reservation_ && outcome.failure.ok())
                     reservation_->OnEnded(key);
                   if (reservation_)
                     std::exchange(reservation_, nullptr)->Release();
                   OnCommitted(std::move(outcome), has_receipts);
                 });
}

void BatchAttempt::OnCommitted(TransactionOutcome outcome, bool has_receipts) {
  const kv::Code code = outcome.failure.code;
  const bool deferred = workspace_->has_deferred();
  // If the results of several jobs are too large, halving is cheaper.
  if (deferred && (code == kv::Code::kValueTooLarge
                       ? batch_->count == 1
                       : kv::Describe(code).rejection != nullptr)) {
    KV739_PROBE(redis_log_rejects_a_deferred_step);
    return End({Outcome::Kind::kDeferredStepRejected});
  }
  if (code != kv::Code::kOk) return EndWithFailure(std::move(outcome.failure));
  if (!outcome.result.succeeded) {
    return has_receipts && unconfirmed_.empty()
               ? End({Outcome::Kind::kReceiptRejected})
               : EndWithConflict("");
  }
  if (!deferred) return EndWithReplies(std::move(evaluation_.replies));
  workspace_->AddResults(std::move(outcome.result.results), &fetched_);
  ReplyFromResults();
}

// Replies that repeat a value can be far larger than the results.
void BatchAttempt::ReplyFromResults() {
  ReadBudget::Reservation& memory = batch_->memory;
  const size_t max_bytes =
      memory.exclusive || KV739_PLANTED(Y3_repeated_values_are_free)
          ? SIZE_MAX
          : evaluation_.reply_bytes +
                std::max(kUnreservedReplyBytes, budget_.max_shared_bytes());
  workspace_.emplace(&fetched_, /*may_defer=*/false, &options_);
  if (auto replies = Replay(batch_->current(), max_bytes, &pass_)) {
    return EndWithReplies(*std::move(replies));
  }
  if (!batch_->MayWrite()) {
    batch_->may_defer = false;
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

void BatchAttempt::ReportLimit(Limit limit, const Job& job,
                               absl::string_view error) const {
  const Call& call = job.calls.front();
  const size_t key = call.script != nullptr ? 3 : 1;
  const bool has_key = !kv::keys_hidden_from_logs &&
                       key < call.arguments.size() &&
                       (call.script == nullptr || call.arguments[2] != "0");
  std::string name = call.script != nullptr ? "Redis script " + call.script->sha
                                            : "a Redis command or EXEC";
  if (has_key)
    absl::StrAppend(&name, " on the key ", Excerpt(call.arguments[key]));
  shared_.services->report_limit(
      limit, name,
      absl::StripPrefix(absl::StripAsciiWhitespace(error), "-ERR "));
}

void BatchAttempt::EndWithReplies(std::vector<std::string> replies) {
  pass_.keys = nullptr;
  End({.replies = std::move(replies), .pass = std::move(pass_)});
}

// The outcome has all keys that this attempt has met, if one read takes them.
void BatchAttempt::EndWithConflict(std::string key) {
  KV739_PROBE(redis_commit_conflicts);
  batch_->contended_key = std::move(key);
  batch_->obstacle = "other clients kept changing its keys";
  std::vector<std::string> keys;
  if (workspace_) keys = workspace_->missing();
  for (const auto& [known, state] : fetched_) keys.push_back(known);
  std::erase_if(keys, IsPage);
  absl::c_sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  if (keys.size() > options_.max_keys()) keys.clear();
  End({.kind = Outcome::Kind::kConflict, .keys = std::move(keys)});
}

void BatchAttempt::EndWithFailure(kv::Result failure) {
  if (failure.subcode == kv::Subcode::kResultDropped) {
    return EndWithoutMemory(held_bytes() + kv::kMaxTransactionResultBytes);
  }
  if (failure.subcode == kv::Subcode::kHolderIsBusy &&
      failure.code != kv::Code::kUnknown &&
      Deadlines::OnBusyHolder(batch_.get(), TakeTime())) {
    return End({Outcome::Kind::kHolderIsBusy});
  }
  End(Outcome::Of(std::move(failure), !Deadlines::KeepsHalf(*batch_)));
}

void BatchAttempt::EndWithoutMemory(size_t bytes) {
  batch_->obstacle = "other large reads used the memory that it needs";
  End({.kind = Outcome::Kind::kNoMemory, .bytes = bytes});
}

void BatchAttempt::End(Outcome outcome) {
  if (reservation_) std::exchange(reservation_, nullptr)->Release();
  shared_.done(std::move(batch_), std::move(outcome));
}

}  // namespace kv739::redis
