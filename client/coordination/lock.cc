#include "client/coordination/lock.h"

#include "absl/strings/str_cat.h"
#include "client/coordination/watch_reader.h"
#include "client/runtime/now.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

constexpr Instant kLockErrorPause = 100 * kMillisecond;
// Renewals of a lock that was won too slowly, before the call fails.
constexpr int kMaxConfirmations = 3;
constexpr size_t kLockEventsAtOnce = 4096;
// The others wait for the first waiter, so its death must show sooner.
constexpr uint32_t kFirstWaiterPollMs = 1000;
// A shorter hold is not worth a subscription.
constexpr Instant kUnwatchedHold = 250 * kMillisecond;

kv::Request QueueRequestOf(const std::string& key, kv::QueuePlace place) {
  kv::Request request{{kv::Action::kQueue, key}};
  request.SetBody(place);
  return request;
}

}  // namespace

Lock::Lock(std::shared_ptr<Runtime> client, Options options)
    : client_(std::move(client)), options_(std::move(options)) {
  options_.put.options.Set(kv::Option::kIfVersion, 0);
  options_.put.options.Set(kv::Option::kTtl, options_.ttl_ms);
  options_.put.options.Set(kv::Option::kLease);
}

bool Lock::Begin() {
  Guard guard(mutex_);
  if (!end_of_wait_.Start(
          client_.get(), options_.wait_until,
          [self = shared_from_this()] { self->OnEndOfWait(); })) {
    return false;
  }
  if (!MayWait()) {
    place_.state = State::kLeft;
    Send(std::move(guard), options_.put, 0);
    return true;
  }
  joining_ = polling_ = awaits_turn_ = true;
  guard.unlock();
  PollQueue();
  return true;
}

bool Lock::MayWait() const {
  return client_->Time() < options_.wait_until && !client_->closed();
}

// ---- the queue ----

void Lock::PollQueue() {
  Guard guard(mutex_);
  if (outcome_) return;
  kv::Request request = QueueRequestOf(options_.put.key, place_);
  if (place_.ticket != 0) {
    request.wait_ms =
        place_.state == State::kFirst ? kFirstWaiterPollMs : kv::kMaxFeedWaitMs;
  }
  guard.unlock();
  const Instant deadline =
      client_->DeadlineIn(0) + request.wait_ms * kMillisecond;
  SendInBackground(
      client_.get(), std::move(request), deadline,
      [self = shared_from_this()](Operation& ended) { self->OnPlace(ended); });
}

void Lock::OnPlace(const Operation& ended) {
  Guard guard(mutex_);
  const bool joined = std::exchange(joining_, false);
  if (!outcome_ && IsRetryable(ended.code())) {
    if (awaits_turn_) so_far_ = OutcomeOf(ended);
    if (awaits_turn_ && !MayWait()) return Finish(std::move(guard), so_far_);
    queue_pause_.Start(client_.get(), client_->Time() + kLockErrorPause,
                       [self = shared_from_this()] { self->PollQueue(); });
    return;
  }
  // The put meets the same error, and reports it.
  place_ = kv::QueuePlace::Decode(ended.result.value)
               .value_or(kv::QueuePlace{.state = State::kLeft});
  // This request may have arrived after the one that left.
  if (outcome_) return LeaveQueue(std::move(guard));
  if (awaits_turn_) so_far_ = {1};
  const bool attempts =
      place_.state != State::kWaiting && std::exchange(awaits_turn_, false);
  if (awaits_turn_ && !MayWait()) return Finish(std::move(guard), so_far_);
  // A free lock needs no poll.
  const bool polls = polling_ =
      place_.state != State::kLeft && !(joined && attempts);
  attempts ? Send(std::move(guard), options_.put, 0) : guard.unlock();
  if (polls) PollQueue();
}

void Lock::LeaveQueue(Guard guard) {
  if (std::exchange(place_.state, State::kLeft) == State::kLeft ||
      place_.ticket == 0) {
    return guard.unlock();
  }
  kv::Request request = QueueRequestOf(options_.put.key, place_);
  guard.unlock();
  SendInBackground(client_.get(), std::move(request), client_->DeadlineIn(0),
                   [](Operation&) {});
}

// ---- attempts ----

void Lock::Attempt() {
  Guard guard(mutex_);
  if (outcome_) return;
  may_be_free_ = false;
  // An earlier waiter may have returned.
  awaits_turn_ = place_.state == State::kWaiting;
  if (!awaits_turn_) Send(std::move(guard), options_.put, 0);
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
  const bool polls =
      place_.state != State::kLeft && !std::exchange(polling_, true);
  guard.unlock();
  if (polls) PollQueue();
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

// The renewals find a loss too, but only after a third of the time to live.
void Lock::WatchOwnKey() {
  using Kind = kv::WatchEvent::Kind;
  Guard guard(mutex_);
  const std::shared_ptr<Lease> lease = lease_;
  std::shared_ptr<kv::Watch> watch = watch_;
  guard.unlock();
  if (lease == nullptr || client_->closed()) return;
  if (watch == nullptr) {
    watch = OpenWatch(client_,
                      {.prefix = options_.put.key,
                       .exact = true,
                       .list = true,
                       .relist = true},
                      0)
                .value_or(nullptr);
    if (watch == nullptr) return;
  }
  const kv::Watch::Batch batch = watch->Take({.events = kLockEventsAtOnce});
  for (const kv::WatchEvent& event : batch.events) {
    const bool exists =
        event.kind == Kind::kPut || event.kind == Kind::kTouched;
    if (event.kind == Kind::kReset || (exists && event.version == token_)) {
      own_key_listed_ = exists;
    } else if (event.kind != Kind::kSynced || !own_key_listed_) {
      return lease->LoseKey(options_.put.key, exists);
    }
  }
  guard.lock();
  if (lease_ == nullptr || batch.ended) return;
  watch_ = watch;
  if (batch.error) {
    pause_.Start(client_.get(), client_->Time() + kLockErrorPause,
                 [self = shared_from_this()] { self->WatchOwnKey(); });
    return;
  }
  guard.unlock();
  watch->Notify([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->WatchOwnKey();
  });
}

void Lock::OnEndOfWait() {
  Guard guard(mutex_);
  // The handler of the response looks at the time.
  if (outcome_ || in_flight_ || joining_) return;
  Finish(std::move(guard), so_far_);
}

// ---- the end ----

void Lock::StopWaiting() {
  end_of_wait_.Cancel(client_.get());
  pause_.Cancel(client_.get());
  queue_pause_.Cancel(client_.get());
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
  if (lease_ != nullptr && !KV739_PLANTED(J4_holder_does_not_watch)) {
    pause_.Start(client_.get(), client_->Time() + kUnwatchedHold,
                 [self = shared_from_this()] { self->WatchOwnKey(); });
  }
  if (!options_.on_outcome) return LeaveQueue(std::move(guard));
  Task report = [call = std::exchange(options_.on_outcome, nullptr),
                 outcome]() mutable { call(std::move(outcome)); };
  LeaveQueue(std::move(guard));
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
  }
  StopWaiting();
  if (in_flight_) {
    on_released_ = std::move(done);
    return LeaveQueue(std::move(guard));
  }
  const std::shared_ptr<Lease> lease = std::exchange(lease_, nullptr);
  LeaveQueue(std::move(guard));
  if (lease == nullptr) return done({1});
  lease->Close(deadline, std::move(done));
}

}  // namespace kv739::client
