#include "server/replica/transaction/part_reader.h"

#include <string>
#include <utility>

namespace kv739::server {
namespace {

kv::Result NoLongerLeader() {
  return kv::Failure(kv::Code::kNotLeader, "the leader has changed");
}

}  // namespace

PartReader::Pointer PartReader::Admit(Read read) {
  auto admitted = std::make_unique<Read>(std::move(read));
  // Only a leader fetches, and the key of a stale read was found just now.
  admitted->time.waits_for_disk =
      admitted->time.passes_intents || KV739_PLANTED(V4_leader_does_not_fetch);
  if (++reads_ <= context_.options().raft.max_pending_reads) return admitted;
  End(std::move(admitted),
      kv::Failure(kv::Code::kOverloaded,
                  "too many reads are queued in this group"));
  return nullptr;
}

void PartReader::Start(Read read) {
  Pointer admitted = Admit(std::move(read));
  if (admitted == nullptr) return;
  context_.ConfirmLeadership(
      [this, read = std::move(admitted)](kv::Result result) mutable {
        if (!result.ok()) return End(std::move(read), std::move(result));
        if (context_.stopped()) return End(std::move(read), NoLongerLeader());
        read->time.now = context_.now();
        runnable_.push_back(std::move(read));
        context_.task()->Wake();
      });
}

void PartReader::Continue(Read read) {
  Pointer admitted = Admit(std::move(read));
  if (admitted == nullptr) return;
  runnable_.push_back(std::move(admitted));
  context_.task()->Wake();
}

void PartReader::Peek(std::shared_ptr<const kv::Transaction> part,
                      absl::AnyInvocable<void(uint64_t)> done) {
  Continue(
      {.part = std::move(part),
       .done = [done = std::move(done)](
                   const kv::Result& /*any*/,
                   const kv::PartRead& read) mutable { done(read.digest); },
       .may_wait = false});
}

void PartReader::Advance() {
  for (size_t keys = 0; !runnable_.empty();) {
    if (keys >= context_.turn().keys_each)
      return context_.Yield(context_.task());
    Pointer read = std::move(runnable_.front());
    runnable_.pop_front();
    keys += read->part->size();
    Try(std::move(read));
  }
}

void PartReader::Retry() {
  if (awaiting_clock_.empty()) return;
  for (Pointer& read : std::exchange(awaiting_clock_, {})) {
    runnable_.push_back(std::move(read));
  }
  context_.task()->Wake();
}

void PartReader::Try(Pointer read) {
  absl::StatusOr<kv::PartRead> outcome =
      context_.machine().Read(*read->part, read->time);
  if (!outcome.ok()) {
    const std::string why(outcome.status().message());
    if (absl::IsDataLoss(outcome.status())) context_.OnDamage(why);
    return End(std::move(read), kv::Failure(kv::Code::kUnavailable, why));
  }
  if (!outcome->served) {
    return End(std::move(read),
               kv::Failure(kv::Code::kWrongGroup, kSlotNotHere));
  }
  if (!outcome->cold.empty())
    return Fetch(std::move(read), std::move(outcome->cold));
  if (outcome->wait == kv::Visibility::kVisible) {
    return End(std::move(read), {}, *std::move(outcome));
  }
  if (!read->may_wait) return End(std::move(read), {});
  const bool stale = read->time.passes_intents;
  if (!stale && !context_.leads())
    return End(std::move(read), NoLongerLeader());
  if (!stale && outcome->wait != kv::Visibility::kDue) {
    return WaitForIntents(std::move(read),
                          outcome->wait == kv::Visibility::kDueAndHeld);
  }
  if (context_.nanos() >= read->since_nanos + LockQueue::kPatienceNanos &&
      stale) {
    return End(std::move(read),
               kv::Failure(kv::Code::kUnavailable,
                           "the key's time is up, and this replica has not "
                           "heard whether it was renewed"));
  }
  if (outcome->wait == kv::Visibility::kDue) context_.RequestTick();
  awaiting_clock_.push_back(std::move(read));
}

// Only once, so that a read ends even if the caches cannot hold all its keys.
void PartReader::Fetch(Pointer read, std::vector<std::string> keys) {
  read->time.waits_for_disk = true;
  kv::ColdKeys cold{std::move(keys), read->time.joins_hashes};
  context_.Fetch(std::move(cold), [this, read = std::move(read)]() mutable {
    if (!context_.leads()) return End(std::move(read), NoLongerLeader());
    runnable_.push_back(std::move(read));
    context_.task()->Wake();
  });
}

void PartReader::WaitForIntents(Pointer read, bool all_exclusive) {
  LockQueue::Claim claim{.keys = ClaimedKeys(*read->part, all_exclusive),
                         .since_nanos = read->since_nanos,
                         .deadline_nanos = read->deadline_nanos,
                         .bytes = read->part->size() * kv::kMaxKeyBytes};
  claim.done = [this, read = std::move(read)](LockQueue::Outcome outcome,
                                              std::string why) mutable {
    // At once: the next transaction may take the keys in the next turn.
    if (outcome == LockQueue::Outcome::kGranted) return Try(std::move(read));
    End(std::move(read), outcome == LockQueue::Outcome::kCancelled
                             ? NoLongerLeader()
                             : LockQueue::Rejection(outcome, std::move(why)));
  };
  context_.Claim(std::move(claim));
}

void PartReader::End(Pointer read, kv::Result result, kv::PartRead outcome) {
  --reads_;
  read->done(std::move(result), std::move(outcome));
}

void PartReader::CancelAll() {
  Retry();
  for (Pointer& read : std::exchange(runnable_, {})) {
    End(std::move(read), NoLongerLeader());
  }
}

}  // namespace kv739::server
