// A lock: a key that is put if it is absent, and then kept by a lease.
//
// Until there is an outcome, exactly one step is pending: a request, a wait for
// its turn or for the watch of the key, or a pause after an error. Beside that,
// a waiter polls the leader to keep its place in the queue.
#ifndef KV739_CLIENT_COORDINATION_LOCK_H_
#define KV739_CLIENT_COORDINATION_LOCK_H_

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "client/coordination/lease.h"
#include "client/runtime/background.h"
#include "client/runtime/runtime.h"
#include "kv/request/queue.h"
#include "kv/watch/watch.h"

namespace kv739::client {

// Thread-safe. Outcomes are those of kv739_lock_acquire and kv739_lock_release.
class Lock : public std::enable_shared_from_this<Lock> {
 public:
  struct Options {
    kv::Request put;  // with the key and the value
    int64_t ttl_ms = 0;
    Instant wait_until = kNever;
    // The program's callbacks; may be null.
    absl::AnyInvocable<void(Outcome)> on_outcome;
    Lease::OnLost on_lost;
  };

  Lock(std::shared_ptr<Runtime> client, Options options);

  // False if the client is closed.
  bool Begin();
  Outcome Wait(Instant until);
  kv::Version token() const { return token_; }
  bool IsHeld();
  // `done` runs on any thread. If a put is in flight, that is awaited, which
  // may take longer than `deadline`.
  void Release(Instant deadline, Lease::OnClosed done);

 private:
  using Guard = std::unique_lock<std::mutex>;
  using State = kv::QueuePlace::State;

  // Calls that take a Guard need it locked, and unlock it.
  void PollQueue();
  void OnPlace(const Operation& ended);
  void LeaveQueue(Guard guard);
  void Attempt();
  void Send(Guard guard, kv::Request request, int confirmations);
  void OnAnswer(const Operation& ended, Instant sent, int confirmations);
  void Abandon(Guard guard, const Operation& ended, kv::Version own);
  void OnWon(Guard guard, kv::Version version, Instant sent, int confirmations);
  void OnError(Guard guard, Outcome error, void (Lock::*retry)());
  void StartWatch();
  void ReadWatch();
  void WatchOwnKey();
  void OnEndOfWait();
  void Finish(Guard guard, Outcome outcome);
  void StopWaiting();  // with `mutex_`
  bool MayWait() const;

  const std::shared_ptr<Runtime> client_;
  CallbackGate gate_;
  std::atomic<kv::Version> token_ = 0;

  // Used only by the pending step.
  bool watch_started_ = false;
  bool may_be_free_ = false;  // by the events since the last attempt began
  bool own_key_listed_ = false;

  // Guards the rest, and the callbacks in `options_`.
  std::mutex mutex_;
  std::condition_variable finished_;
  Options options_;
  std::optional<Outcome> outcome_;
  Outcome so_far_ = {1};  // the outcome if the wait ends now
  kv::QueuePlace place_;  // kLeft: it competes without the queue
  bool joining_ = false;  // the first queue request is in flight
  bool polling_ = false;
  bool awaits_turn_ = false;
  bool in_flight_ = false;
  bool in_doubt_ = false;  // an attempt may have created the key
  std::shared_ptr<kv::Watch> watch_;
  std::shared_ptr<Lease> lease_;
  Timer end_of_wait_;
  Timer pause_;
  Timer queue_pause_;
  Lease::OnClosed on_released_;  // waits for the request in flight
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_COORDINATION_LOCK_H_
