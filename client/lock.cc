#include "client/lock.h"

#include "absl/strings/str_cat.h"
#include "client/now.h"
#include "client/watch_reader.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

constexpr Instant kLockErrorPause = 100 * kMillisecond;
// Renewals of a lock that was won too slowly, before the call fails.
constexpr int kMaxConfirmations = 3;
constexpr size_t kLockEventsAtOnce = 4096;

}  // namespace

Lock::Lock(std::shared_ptr<Runtime> client, Options options)
    : client_(std::move(client)), options_(std::move(options)) {
  options_.put.options.Set(kv::Option::kIfVersion, 0);
  options_.put.options.Set(kv::Option::kTtl, options_.ttl_ms);
}

bool Lock::Begin() {
  Guard guard(mutex_);
  if (!end_of_wait_.Start(
          client_.get(), options_.wait_until,
          [self = shared_from_this()] { self->OnEndOfWait(); })) {
    return false;
  }
  Send(std::move(guard), options_.put, 0);
  return true;
}

bool Lock::MayWait() const {
  return client_->Time() < options_.wait_until && !client_->closed();
}

// ---- attempts ----

void Lock::Attempt() {
  Guard guard(mutex_);
  if (outcome_) return;
  may_be_free_ = false;
  Send(std::move(guard), options_.put, 0);
}

void Lock::Send(Guard guard, kv::Request request, int confirmations) {
  in_flight_ = true;
  guard.unlock();
  SendInBackground(
      client_.get(), std::move(request), client_->DeadlineIn(0),
      [self = shared_from_this(), sent = client_->Time(), confirmations](
          Operation& ended) { self->OnAnswer(ended, sent, confirmations); });
}

void Lock::OnAnswer(const Operation& ended, Instant sent, int confirmations) {
  Guard guard(mutex_);
  in_flight_ = false;
  const int code = ended.code();
  // The version with which this lock may have the key; 0: none is known.
  const kv::Version own =
      code == 0 && confirmations == 0
          ? ended.result.version
          : ended.request.options.Get(kv::Option::kIfVersion);
  if (on_released_) return Abandon(std::move(guard), ended, own);
  if (code == 0) return OnWon(std::move(guard), own, sent, confirmations);
  if (code < 0) {
    in_doubt_ = in_doubt_ || code == KV739_E_UNKNOWN || own != 0;
    return OnError(std::move(guard), OutcomeOf(ended), &Lock::Attempt);
  }
  so_far_ = {1};
  if (!MayWait()) return Finish(std::move(guard), so_far_);
  const bool watching = watch_ != nullptr;
  guard.unlock();
  if (!watching) return StartWatch();
  ReadWatch();
}

// The lock was released while `ended` was in flight.
void Lock::Abandon(Guard guard, const Operation& ended, kv::Version own) {
  KV739_PROBE(client_lock_is_released_during_an_attempt);
  Lease::OnClosed done = std::exchange(on_released_, nullptr);
  guard.unlock();
  if (own == 0) {
    return done(ended.code() == KV739_E_UNKNOWN ? OutcomeOf(ended)
                                                : Outcome{1});
  }
  SendInBackground(client_.get(), ReleaseOf(options_.put.key, own),
                   client_->DeadlineIn(0),
                   [done = std::move(done)](Operation& deletion) mutable {
                     done(OutcomeOf(deletion));
                   });
}

void Lock::OnWon(Guard guard, kv::Version version, Instant sent,
                 int confirmations) {
  // After a slow answer, too little of the time to live is certain to be left.
  if (client_->Time() - sent >= options_.ttl_ms * kMillisecond / 2) {
    if (confirmations < kMaxConfirmations) {
      KV739_PROBE(client_lock_is_won_slowly);
      return Send(std::move(guard),
                  RenewalOf(options_.put.key, version, options_.ttl_ms),
                  confirmations + 1);
    }
    return Finish(
        std::move(guard),
        {KV739_E_UNKNOWN,
         absl::StrCat("the cluster responds too slowly to keep a lock "
                      "with a time to live of ",
                      options_.ttl_ms, " ms; use a longer one")});
  }
  lease_ = Lease::Open(client_, options_.ttl_ms,
                       std::exchange(options_.on_lost, nullptr));
  if (lease_ == nullptr) {
    in_doubt_ = true;
    return Finish(std::move(guard), ClientClosed());
  }
  lease_->Adopt(options_.put.key, version, sent);
  token_ = version;
  Finish(std::move(guard), {});
}

void Lock::OnError(Guard guard, Outcome error, void (Lock::*retry)()) {
  if (outcome_) return;
  if (!IsRetryable(error.code) || !MayWait()) {
    return Finish(std::move(guard), std::move(error));
  }
  so_far_ = std::move(error);
  pause_.Start(client_.get(), client_->Time() + kLockErrorPause,
               [self = shared_from_this(), retry] { (*self.*retry)(); });
}

// ---- waiting ----

void Lock::StartWatch() {
  auto watch = OpenWatch(
      client_, {.prefix = options_.put.key, .exact = true, .relist = true}, 0);
  Guard guard(mutex_);
  if (outcome_) return;
  if (!watch.ok()) {
    return Finish(std::move(guard),
                  {KV739_E_INVALID, std::string(watch.status().message())});
  }
  watch_ = *std::move(watch);
  guard.unlock();
  ReadWatch();
}

// No event is taken while an attempt is in flight, so the release by the holder
// that defeated the attempt is always seen here.
void Lock::ReadWatch() {
  using Kind = kv::WatchEvent::Kind;
  Guard guard(mutex_);
  if (outcome_) return;
  so_far_ = {1};
  const std::shared_ptr<kv::Watch> watch = watch_;
  guard.unlock();
  const kv::Watch::Batch batch = watch->Take({.events = kLockEventsAtOnce});
  // The key may have been released before the watch started.
  if (batch.started && !std::exchange(watch_started_, true)) {
    may_be_free_ = true;
  }
  for (const kv::WatchEvent& event : batch.events) {
    may_be_free_ = event.kind != Kind::kPut && event.kind != Kind::kTouched &&
                   !KV739_PLANTED(J2_waiter_misses_the_release);
  }
  if (batch.error) {
    return OnError(Guard(mutex_), OutcomeOf(*batch.error), &Lock::ReadWatch);
  }
  if (may_be_free_) return Attempt();
  watch->Notify(
      [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->ReadWatch();
      },
      /*or_started=*/!watch_started_);
}

void Lock::OnEndOfWait() {
  Guard guard(mutex_);
  if (outcome_ || in_flight_) return;  // OnAnswer() looks at the time
  Finish(std::move(guard), so_far_);
}

// ---- the end ----

void Lock::StopWaiting() {
  end_of_wait_.Cancel(client_.get());
  pause_.Cancel(client_.get());
  watch_ = nullptr;
  finished_.notify_all();
}

void Lock::Finish(Guard guard, Outcome outcome) {
  if (outcome.code == 1 && client_->closed()) outcome = ClientClosed();
  if (outcome.code < 0 && outcome.code != KV739_E_UNKNOWN && in_doubt_) {
    outcome.code = KV739_E_UNKNOWN;
    outcome.message += "; an earlier attempt may have created the lock's key";
  }
  outcome_ = outcome;
  StopWaiting();
  if (!options_.on_outcome) return;
  Task report = [call = std::exchange(options_.on_outcome, nullptr),
                 outcome]() mutable { call(std::move(outcome)); };
  guard.unlock();
  RunAsCallback(client_.get(), [self = shared_from_this(),
                                report = std::move(report)]() mutable {
    self->gate_.Call(report);
  });
}

Outcome Lock::Wait(Instant until) {
  Guard guard(mutex_);
  WaitUntil(&finished_, &guard, until, [this] { return outcome_.has_value(); });
  return outcome_.value_or(Outcome{KV739_PENDING});
}

bool Lock::IsHeld() {
  Guard guard(mutex_);
  const std::shared_ptr<Lease> lease = lease_;
  guard.unlock();
  return lease != nullptr && !lease->IsLost();
}

void Lock::Release(Instant deadline, Lease::OnClosed done) {
  gate_.Close();
  Guard guard(mutex_);
  if (!outcome_) {
    outcome_ = Outcome{KV739_E_CLOSED, "the lock was released during the wait"};
    StopWaiting();
  }
  if (in_flight_) {
    on_released_ = std::move(done);
    return;
  }
  const std::shared_ptr<Lease> lease = std::exchange(lease_, nullptr);
  guard.unlock();
  if (lease == nullptr) return done({1});
  lease->Close(deadline, std::move(done));
}

}  // namespace kv739::client
