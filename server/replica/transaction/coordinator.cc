#include "server/replica/transaction/coordinator.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/read/joined_hash.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/replica/transaction/coordinator_run.h"

namespace kv739::server {
namespace {

// A participant reports ten times per second while a part waits.
constexpr uint64_t kPartSilenceNanos = 400'000'000;
// But not while a large part is being sent.
constexpr uint64_t kSilenceNanosPerMiB = 250'000'000;
constexpr int kMaxRedirects = 2;
// Beside its encoding: decoded, copied into a part, and queued for its key.
constexpr size_t kBytesPerStep = 512;

uint64_t AddDigest(uint64_t sum, raft::GroupId group, uint64_t digest) {
  return sum * 31 + digest + group.value();
}

kv::Result AnswerOf(kv::PartOutcome outcome) {
  const kv::Branch branch = outcome.holds ? kv::kThen : kv::kElse;
  return kv::ResultOfTransaction(branch, std::move(outcome.branches[branch]));
}

}  // namespace

void TransactionCoordinator::Start(Operation request, bool after_conflict) {
  const auto run = std::make_shared<Run>();
  const kv::Transaction& whole = *request.As<kv::Transaction>();
  run->bytes = request.payload().size() + whole.size() * kBytesPerStep;
  run->since_nanos = context_.SinceOf(request);
  run->deadline_nanos = context_.DeadlineOf(request);
  run->only_reads = !request.IsWrite();
  run->after_conflict = after_conflict;
  if (request.reserve() == kv::Extension::Reserve::kEnd ||
      request.TakesTurn()) {
    run->holder = AgeOfHolder(request);
  }
  if (request.IsOfPieces()) run->age = AgeOfHolder(request);
  request.sets_expiry = whole.SetsExpiry();
  request.weight = static_cast<uint32_t>(whole.size());
  run->request = std::move(request);
  std::string why = context_.WhyRejected(
      run->request.sets_expiry ? run->request.weight : 0,
      runs_ + context_.open().decisions().size(), run_bytes_);
  ++runs_;
  run_bytes_ += run->bytes;
  if (!why.empty())
    return End(run, kv::Failure(kv::Code::kOverloaded, std::move(why)));
  if (run->request.IsOfPieces()) return Attempt(run);  // participants fetch
  // The PartReader finds cold keys as it reads.
  if (run->only_reads && whole.size() <= context_.max_lookups())
    return Attempt(run);
  context_.WhenCached(
      whole, run->joins_hashes(), kv::Overwrites(run->request),
      [this, run] { Attempt(run); },
      run->request.reserve() == kv::Extension::Reserve::kEnd);
}

void TransactionCoordinator::Attempt(const RunPointer& run) {
  if (!context_.leads()) return End(run, context_.Deposed(run->request));
  if (run->request.IsOfPieces() && !run->is_piece()) return DecidePieces(run);
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  if (table == nullptr)
    return RetryLater(run, "the group does not know its slots yet");
  const MapHolder::Map map = context_.map();
  const TransactionRoutes routes{context_.group(), *table, *map,
                                 run->prefers_destinations};
  // If home has lost the first key, its entry says so for the session.
  bool is_local = !run->outdated;
  kv::ForEachKeyOf(run->whole(), [&](absl::string_view key, Role, auto) {
    is_local = is_local && routes.IsLocal(key);
  });
  if (!run->is_piece() && (is_local || !routes.IsLocal(run->request.key))) {
    return RunLocally(run);
  }
  if (run->NeedsLargeWindow() && !run->in_large_window) {
    large_waiting_.push_back(run);
    return context_.task()->Wake();
  }
  std::optional<std::vector<TransactionPart>> parts =
      SplitTransaction(run->outdated ? *run->outdated : run->whole(), routes);
  if (!parts || context_.fences().Drain())
    return RetryLater(run, "a key's slot is moving");
  run->calls.clear();
  for (TransactionPart& part : *parts) run->calls.push_back({std::move(part)});
  if (run->is_piece()) return BeginPiece(run);
  if (run->only_reads || run->holder) return Begin(run);
  // Intents would be taken in vain while home's own keys are held.
  ClaimOwnKeys(run, run->calls.front().part, false,
               &TransactionCoordinator::Begin);
}

// ---- in one group ----

void TransactionCoordinator::RunLocally(const RunPointer& run) {
  if (run->request.IsWrite()) {
    return ClaimOwnKeys(run, run->whole(), false,
                        &TransactionCoordinator::EnqueueWhole);
  }
  PartReader::Read own{
      .part = {run->request.body, &run->whole()},
      .time = {.joins_hashes = run->joins_hashes()},
      .since_nanos = run->since_nanos,
      .deadline_nanos = run->deadline_nanos,
      .done = [this, run](kv::Result result, kv::PartRead read) {
        End(run, result.ok() ? AnswerOf(std::move(read.outcome))
                             : std::move(result));
      }};
  // A read that reserves needs no read index: its holder compares the keys.
  // But an update may end without a commit.
  const bool reserves = !run->holder && !run->keeps_reservation() &&
                        run->request.reserve() != kv::Extension::Reserve::kNo;
  if (!reserves || !context_.ready()) return reader_.Start(std::move(own));
  own.time.now = context_.now();
  reader_.Continue(std::move(own));
}

void TransactionCoordinator::EnqueueWhole(const RunPointer& run) {
  Forget(*run);
  // These must keep their place before the next claim on their keys.
  if (run->after_conflict ||
      run->request.reserve() != kv::Extension::Reserve::kNo) {
    return context_.Enqueue(std::move(run->request));
  }
  context_.Pace(std::move(run->request));
}

void TransactionCoordinator::ClaimOwnKeys(
    const RunPointer& run, const kv::Transaction& own, bool holds_intents,
    void (TransactionCoordinator::*granted)(const RunPointer&)) {
  if (context_.locks().idle()) return (this->*granted)(run);
  // A commit takes the place of its reservation, at the front of the queue.
  const std::optional<kv::Age> holder =
      run->keeps_reservation() ? std::nullopt : std::exchange(run->holder, {});
  if (holder && context_.locks().size() == 0) {  // so nothing can pass it
    reservations_.Release(*holder);
    if (context_.locks().idle()) return (this->*granted)(run);
  }
  context_.Claim({.keys = ClaimedKeys(own, run->after_conflict),
                  .age = holds_intents ? run->age : std::nullopt,
                  .since_nanos = holder ? 0 : run->since_nanos,
                  .deadline_nanos = run->deadline_nanos,
                  .bytes = run->bytes,
                  .done = [this, run, granted](LockQueue::Outcome outcome,
                                               std::string why) {
                    if (outcome == LockQueue::Outcome::kCancelled ||
                        !context_.leads()) {
                      End(run, context_.Deposed(run->request));
                    } else if (outcome == LockQueue::Outcome::kGranted) {
                      (this->*granted)(run);
                    } else if (outcome == LockQueue::Outcome::kConflict) {
                      RetryNow(run);
                    } else {
                      End(run, LockQueue::Rejection(outcome, std::move(why)));
                    }
                  }});
  if (holder) reservations_.Release(*holder);
}

// ---- across groups ----

// Their later steps cannot wait, so large ones do before they take any intent.
void TransactionCoordinator::StartLarge() {
  while (!large_waiting_.empty()) {
    const RunPointer run = large_waiting_.front();
    const uint64_t now = context_.nanos();
    const bool late = now + (now - run->since_nanos) / 4 >= run->deadline_nanos;
    if (!late && large_bytes_ >=
                     context_.writes().backlog().LargeWindow(context_.turn())) {
      return;
    }
    large_waiting_.pop_front();
    if (late) {
      End(run, kv::Failure(kv::Code::kOverloaded,
                           "too many large transactions across groups are "
                           "waiting; retry later, or write less",
                           kv::Subcode::kBacklog));
      continue;
    }
    run->in_large_window = true;
    large_bytes_ += run->bytes;
    Attempt(run);
  }
}

// Among many writers of one key, most attempts are outdated. If each took the
// intents, the one that can succeed would wait for all of them.
void TransactionCoordinator::ContinueWithElse(const RunPointer& run) {
  if (run->is_piece()) return End(run, AnswerOf({.holds = false}));
  Release(run.get());
  run->outdated.emplace().branches[kv::kElse] =
      run->whole().branches[kv::kElse];
  Attempt(run);
}

kv::TransactionId TransactionCoordinator::NewId() {
  return {context_.group(), context_.core().term(), ++counter_};
}

void TransactionCoordinator::Begin(const RunPointer& run) {
  if (run->request.IsWrite() && context_.IsOutdated(run->calls.front().part)) {
    return ContinueWithElse(run);
  }
  run->id = NewId();
  if (!run->age) {
    run->age = run->holder.value_or(kv::Age{context_.WallMillis(), run->id});
    ++across_groups_;
  }
  attempts_[run->id] = run;
  run->collecting = true;
  run->calls.front().answered = !run->only_reads;
  run->peeking = std::exchange(run->may_peek, false) && run->only_reads;
  if (run->peeking) return PeekOwnPart(run);
  SendParts(run);
  if (run->only_reads) ReadOwnPart(run);
}

void TransactionCoordinator::PeekOwnPart(const RunPointer& run) {
  reader_.Peek(std::make_shared<kv::Transaction>(run->calls.front().part),
               [this, run, id = run->id](uint64_t digest) {
                 if (run->id != id || !run->collecting) return;
                 run->calls.front().peek = digest;
                 SendParts(run);
               });
}

void TransactionCoordinator::OnPeeked(const RunPointer& run, Call* call,
                                      uint64_t digest) {
  call->peek = digest;
  if (run->mode() == PartRequest::Mode::kPeek) call->answered = true;
  uint64_t sum = 0;
  bool complete = true;
  for (const Call& one : run->calls) {
    if (!one.peek) return;
    complete = complete && *one.peek != 0;
    sum = AddDigest(sum, one.group, *one.peek);
  }
  if (complete) run->first_digest = sum;
  const bool is_reading = run->mode() == PartRequest::Mode::kPeekThenRead;
  run->peeking = false;
  if (is_reading) return ReadOwnPart(run);
  Release(run.get());
  Attempt(run);
}

void TransactionCoordinator::ReadOwnPart(const RunPointer& run) {
  reader_.Start(
      {.part = std::make_shared<kv::Transaction>(run->calls.front().part),
       .time = {.joins_hashes = run->joins_hashes()},
       .since_nanos = run->since_nanos,
       .deadline_nanos = run->deadline_nanos,
       .done = [this, run, id = run->id](kv::Result result, kv::PartRead read) {
         if (run->id != id || !run->collecting) return;
         if (!result.ok()) return End(run, std::move(result));
         Call& own = run->calls.front();
         own.answered = true;
         own.outcome = std::move(read.outcome);
         own.digest = read.digest;
         SendParts(run);
       }});
}

// Also goes on when all have answered.
void TransactionCoordinator::SendParts(const RunPointer& run) {
  const auto first = absl::c_find_if(run->calls, [&run](const Call& call) {
    return call.group == run->contended && !call.answered;
  });
  bool all_answered = true;
  for (Call& call : run->calls) {
    all_answered = all_answered && call.answered;
    const bool waits = first != run->calls.end() && &call != &*first;
    if (!call.answered && !call.node && !waits &&
        &call != &run->calls.front()) {
      Send(run, &call);
    }
  }
  if (all_answered) OnAllAnswered(run);
}

void TransactionCoordinator::Send(const RunPointer& run, Call* call) {
  constexpr uint64_t kMilli = 1'000'000;
  const uint64_t now = context_.nanos();
  TransactionItem item = PartRequest{
      .prepare = {run->id, *run->age, std::move(call->part)},
      .mode = run->mode(),
      .holds_intents =
          (run->calls.size() > 2 || run->holder || run->is_piece()) &&
          call->group != run->contended,
      .after_conflict = run->after_conflict,
      .waited_ms = (now - std::min(now, run->since_nanos)) / kMilli,
      .timeout_ms =
          (run->deadline_nanos - std::min(now, run->deadline_nanos)) / kMilli,
      .joins_hashes = run->joins_hashes(),
      .only_removes = !run->request.adds_data};
  call->node = context_.mail().Ask(call->group, item);
  call->part = std::move(std::get<PartRequest>(item).prepare.part);
  call->heard_nanos = now;
}

void TransactionCoordinator::OnReply(raft::NodeId from, raft::GroupId group,
                                     PartReply reply) {
  using Status = PartReply::Status;
  const auto found = attempts_.find(reply.id);
  if (found == attempts_.end()) {
    // Its intents need not wait for the participant to ask.
    if (reply.prepared) OnInquiry(from, group, {reply.id, reply.prepared});
    return;
  }
  const RunPointer run = found->second;
  if (run == nullptr || !run->collecting) return;
  const auto call =
      std::find_if(run->calls.begin() + 1, run->calls.end(),
                   [group](const Call& one) { return one.group == group; });
  if (call == run->calls.end() || call->answered || call->node != from) return;
  call->heard_nanos = context_.nanos();
  switch (reply.status) {
    case Status::kDone: {
      kv::Reader in(reply.detail);
      if (!kv::ReadPartOutcome(&in, &call->outcome) ||
          !Fits(call->outcome, call->part)) {
        return RetryLater(run, "a participant sent a malformed reply");
      }
      call->answered = true;
      call->prepared = reply.prepared;
      call->digest = reply.digest;
      // The reply to the peek is lost or late.
      if (run->peeking) return OnPeeked(run, &*call, 0);
      return SendParts(run);
    }
    case Status::kPeeked:
      if (run->peeking) OnPeeked(run, &*call, reply.digest);
      return;
    case Status::kOutdated:
      return ContinueWithElse(run);
    case Status::kWaiting:
      return;
    case Status::kConflict:
      // It must not wait while its earlier pieces hold keys.
      if (run->is_piece()) return ContinueWithElse(run);
      run->after_conflict = true;
      run->contended = group;
      return RetryNow(run);
    case Status::kNotLeader:
      if (++call->redirects <= kMaxRedirects) return Send(run, &*call);
      return RetryLater(
          run, absl::StrCat("group ", group.value(), " has no known leader"));
    case Status::kNotOwned:
      KV739_PROBE(server_participant_has_lost_its_slot);
      run->prefers_destinations = !run->prefers_destinations;
      return RetryLater(run, "a key's slot is moving");
    case Status::kRetry:
      return RetryLater(
          run, absl::StrCat("group ", group.value(), ": ", reply.detail));
    case Status::kRejected:
      return End(run,
                 kv::Failure(kv::Code::kOverloaded, std::move(reply.detail)));
  }
}

void TransactionCoordinator::OnAllAnswered(const RunPointer& run) {
  run->collecting = false;
  if (run->only_reads) return EndRound(run);
  if (run->is_piece()) return EndPiece(run);
  ClaimOwnKeys(run, run->calls.front().part, true,
               &TransactionCoordinator::Decide);
}

// If two rounds of reads agree, the values were all current between them.
void TransactionCoordinator::EndRound(const RunPointer& run) {
  uint64_t digest = 0;
  std::vector<TransactionPart*> parts;
  for (Call& call : run->calls) {
    digest = AddDigest(digest, call.group, call.digest);
    parts.push_back(&call);
  }
  if (run->first_digest == digest || KV739_PLANTED(X6_groups_are_read_once))
    return End(run, AnswerOf(MergeOutcomes(parts)));
  run->only_reads = !run->first_digest;
  run->first_digest = digest;
  Release(run.get());
  Attempt(run);
}

void TransactionCoordinator::Decide(const RunPointer& run) {
  const Operation& request = run->request;
  Call& own = run->calls.front();
  kv::Decide decide{kv::DigestOfTransaction(request.payload()), run->id};
  std::vector<TransactionPart*> others;
  for (Call& call : run->calls) {
    if (&call == &own) continue;
    others.push_back(&call);
    for (const kv::Branch branch : kv::kBranches) {
      if (call.part.WritesIn(branch) == 0) continue;
      decide.writers[branch].push_back({call.group, call.prepared});
    }
  }
  if (run->pieces) decide.writers[kv::kThen] = run->pieces->writers;
  decide.others = MergeOutcomes(others);
  decide.others.holds = decide.others.holds && !run->outdated;
  decide.own = std::move(own.part);
  decide.own.receipts = run->whole().receipts;
  decide.positions = std::move(own.positions);
  Operation entry;
  entry.action = kv::Action::kDecide;
  entry.value = kv::EncodeDecide(decide);
  entry.session = request.session;
  entry.sequence = request.sequence;
  entry.floor = request.floor;
  entry.session_caller = request.session_caller;
  entry.map_epoch = run->pieces ? run->pieces->map_epoch : request.map_epoch;
  entry.sets_expiry = request.sets_expiry;
  entry.adds_data = request.adds_data;
  entry.joins_hashes = run->joins_hashes();
  entry.weight = static_cast<uint32_t>(decide.own.size());
  if (KV739_PLANTED(X3_forgotten_while_proposed)) attempts_.erase(run->id);
  context_.Propose(std::move(entry), [this, run](kv::Result result) {
    OnDecided(run, std::move(result));
  });
}

void TransactionCoordinator::OnDecided(const RunPointer& run,
                                       kv::Result result) {
  if (result.code == kv::Code::kRefused) {
    run->after_conflict = true;
    return RetryNow(run);
  }
  if (result.code == kv::Code::kUnknown) {
    KV739_PROBE(server_decision_has_an_unknown_outcome);
    // The entry may still be committed, so nobody may hear that it was aborted.
    const auto found = attempts_.find(run->id);
    if (found != attempts_.end()) found->second = nullptr;
    run->id = {};
    if (!run->request.IsWrite()) result.code = kv::Code::kUnavailable;
  }
  // A participant may have returned the root of a hash that it could not join.
  if (!run->request.IsWrite() && run->joins_hashes() &&
      result.transaction != nullptr &&
      absl::c_any_of(result.transaction->results, [](const kv::Item& item) {
        return kv::MayJoinHash(item.type, item.value);
      })) {
    result = kv::Failure(kv::Code::kUnavailable,
                         "other clients keep changing the keys while a large "
                         "hash is read; retry, or read the hash alone");
  }
  End(run, std::move(result));
}

void TransactionCoordinator::Release(Run* run) {
  const kv::TransactionId id = std::exchange(run->id, {});
  run->collecting = false;
  if (id.counter == 0) return;
  attempts_.erase(id);
  if (const auto pieces = std::exchange(run->pieces, {}))
    ReleasePieces(*pieces);
  const kv::Decision* const decision = context_.open().FindDecision(id);
  for (const Call& call : run->calls) {
    const bool only_read = call.answered && !call.prepared;
    const bool writes =
        decision != nullptr &&
        absl::c_any_of(decision->writers, [&call](const kv::Participant& one) {
          return one.group == call.group;
        });
    if (call.node && !only_read && !writes) {
      context_.mail().Tell(call.node, call.group,
                           kv::Finish{id, call.prepared});
    }
  }
}

void TransactionCoordinator::RetryNow(const RunPointer& run) {
  if (context_.nanos() >= run->deadline_nanos) {
    return End(run,
               kv::Failure(kv::Code::kOverloaded,
                           "too many transactions compete for the same key"));
  }
  ++retries_;
  Release(run.get());
  EndReservation(run.get());
  Attempt(run);
}

void TransactionCoordinator::RetryLater(const RunPointer& run,
                                        std::string why) {
  if (!context_.leads()) return End(run, context_.Deposed(run->request));
  if (context_.nanos() >=
      std::min(run->deadline_nanos,
               run->since_nanos + LockQueue::kPatienceNanos)) {
    return End(run, kv::Failure(kv::Code::kUnavailable, std::move(why)));
  }
  ++retries_;
  Release(run.get());
  EndReservation(run.get());
  run->first_digest.reset();
  paused_.push_back(run);
}

void TransactionCoordinator::EndReservation(Run* run) {
  if (const auto holder = std::exchange(run->holder, {})) {
    reservations_.Release(*holder);
  }
}

void TransactionCoordinator::End(const RunPointer& run, kv::Result result) {
  Release(run.get());
  if (!run->keeps_reservation() || !result.ok()) EndReservation(run.get());
  Forget(*run);
  if (result.code == kv::Code::kNotLeader)
    result = context_.Deposed(run->request);
  context_.Answer(run->request, std::move(result));
}

void TransactionCoordinator::Forget(const Run& run) {
  --runs_;
  run_bytes_ -= run.bytes;
  if (!run.in_large_window) return;
  large_bytes_ -= run.bytes;
  context_.task()->Wake();
}

void TransactionCoordinator::OnInquiry(raft::NodeId from, raft::GroupId group,
                                       const OutcomeInquiry& inquiry) {
  if (attempts_.contains(inquiry.id) || inquiry.id.home != context_.group() ||
      inquiries_ >= context_.options().raft.max_pending_reads) {
    return;
  }
  if (KV739_PLANTED(X4_answer_without_read_index))
    return AnswerInquiry(from, group, inquiry);
  ++inquiries_;
  context_.ConfirmLeadership(
      [this, from, group, inquiry](const kv::Result& result) {
        --inquiries_;
        if (result.ok()) AnswerInquiry(from, group, inquiry);
      });
}

// No Decide of the attempt can follow the applied state any more.
void TransactionCoordinator::AnswerInquiry(raft::NodeId from,
                                           raft::GroupId group,
                                           const OutcomeInquiry& inquiry) {
  // A term that ended before the read index may have left a Decide in the log.
  if (!context_.leads() ||
      (!context_.ready() && !KV739_PLANTED(X4_answer_without_read_index))) {
    return;
  }
  kv::Finish finish{inquiry.id, inquiry.prepared};
  if (const kv::Decision* decision =
          context_.open().FindDecision(inquiry.id.whole())) {
    for (const kv::Participant& writer : decision->writers) {
      if (writer.group == group &&
          (writer.prepared == inquiry.prepared ||
           KV739_PLANTED(X5_late_prepare_finished_again))) {
        if (inquiry.id.piece() != 0) return;  // it is told in its turn
        KV739_PROBE(server_inquiry_finds_a_decision);
        finish.branch = decision->branch;
      }
    }
  }
  context_.mail().Tell(from, group, finish);
}

void TransactionCoordinator::Tick() {
  SweepPieces();
  std::vector<std::pair<RunPointer, raft::GroupId>> silent;
  for (const auto& [id, run] : attempts_) {
    if (run == nullptr || !run->collecting) continue;
    // Messages queue on a busy link as commits do.
    const uint64_t longest =
        kPartSilenceNanos +
        4 * context_.writes().backlog().CommitNanos(context_.turn()) +
        kSilenceNanosPerMiB * (run->request.payload().size() >> 20);
    for (const Call& call : run->calls) {
      if (call.answered || call.heard_nanos == 0) continue;
      if (context_.nanos() - call.heard_nanos > longest ||
          !context_.mail().IsReachable(call.node)) {
        silent.emplace_back(run, call.group);
        break;
      }
    }
  }
  for (const auto& [run, group] : silent) {
    RetryLater(
        run,
        absl::StrCat("group ", group.value(),
                     ", which has keys of the transaction, is not responding"));
  }
  for (const RunPointer& run : std::exchange(paused_, {})) Attempt(run);
  StartLarge();
}

void TransactionCoordinator::Reset() {
  pieces_.clear();
  for (const auto& [id, run] : std::exchange(attempts_, {})) {
    if (run != nullptr && run->collecting)
      End(run, context_.Deposed(run->request));
  }
  for (const RunPointer& run : std::exchange(paused_, {})) {
    End(run, context_.Deposed(run->request));
  }
  for (const RunPointer& run : std::exchange(large_waiting_, {})) {
    End(run, context_.Deposed(run->request));
  }
}

}  // namespace kv739::server
