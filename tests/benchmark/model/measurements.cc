#include "tests/benchmark/model/measurements.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/harness.h"

namespace kv739::test {
namespace {

constexpr int kPutKeys = 10'000;
constexpr int kPutsPerBurst = 64;
constexpr int kExpiryTtlMs = 200;
constexpr absl::Duration kIdlePace = absl::Milliseconds(5);

// Counts events, and keeps the first error.
class Tally {
 public:
  void Add() {
    if (++count_ == awaited_) Wake(absl::OkStatus());
  }
  void Fail(const absl::Status& status) { Wake(status); }
  Store::Done Failer() {
    return [this](const absl::Status& status) { Wake(status); };
  }
  // Until the count is reached or something fails.
  absl::Status Await(int64_t count) {
    std::unique_lock lock(mutex_);
    awaited_ = count;
    if (!changed_.wait_for(lock, std::chrono::milliseconds(kCallTimeoutMs),
                           [&] { return count_ >= count || !status_.ok(); })) {
      return absl::DeadlineExceededError(
          absl::StrCat("only ", count_.load(), " of ", count, " arrived"));
    }
    return status_;
  }

 private:
  void Wake(const absl::Status& status) {
    const std::lock_guard lock(mutex_);
    status_.Update(status);
    changed_.notify_all();
  }

  std::atomic<int64_t> count_ = 0;
  std::atomic<int64_t> awaited_ = 0;
  std::mutex mutex_;
  std::condition_variable changed_;
  absl::Status status_;
};

// Keeps calls in flight: each place starts its next call when one completes.
class ClosedLoop {
 public:
  using Call = std::function<void(int place, Store::Done)>;
  explicit ClosedLoop(Call call) : call_(std::move(call)) {}

  // Returns the calls per second, when none is in flight any more.
  absl::StatusOr<double> Run(const Load& load) {
    running_ = load.in_flight;
    for (int place = 0; place < load.in_flight; ++place) Next(place);
    absl::SleepFor(absl::Seconds(load.warmup));
    const absl::Duration begin = Elapsed();
    const int64_t before = completed_;
    absl::SleepFor(absl::Seconds(load.seconds));
    const double rate = static_cast<double>(completed_ - before) /
                        absl::ToDoubleSeconds(Elapsed() - begin);
    stop_ = true;
    std::unique_lock lock(mutex_);
    ended_.wait(lock, [this] { return running_ == 0; });
    KV739_RETURN_IF_FAILED(status_);
    return rate;
  }
  int64_t completed() const { return completed_; }

 private:
  void Next(int place) {
    call_(place, [this, place](const absl::Status& status) {
      completed_ += status.ok();
      if (status.ok() && !stop_) return Next(place);
      const std::lock_guard lock(mutex_);
      status_.Update(status);
      --running_;
      ended_.notify_all();
    });
  }

  const Call call_;
  std::atomic<int64_t> completed_ = 0;
  std::atomic<bool> stop_ = false;
  std::mutex mutex_;
  std::condition_variable ended_;
  int running_ = 0;
  absl::Status status_;
};

// Sends a put without waiting for it. If it fails, so does `events`.
void PutFor(const std::shared_ptr<Tally>& events, Store& store,
            const std::string& key, const Load& load, int64_t ttl_ms = 0) {
  store.Put(key, std::string(load.value_bytes, 'v'), ttl_ms,
            [events](const absl::Status& status) {
              if (!status.ok()) events->Fail(status);
            });
}

absl::StatusOr<std::unique_ptr<Store::Watchers>> CountEvents(
    Store& store, const std::string& prefix, int watchers, Tally* events) {
  return store.Watch(
      prefix, watchers,
      [events](absl::string_view, absl::string_view) { events->Add(); },
      events->Failer());
}

ClosedLoop PutLoop(Store& store, const std::string& prefix, const Load& load) {
  return ClosedLoop(
      [&store, prefix, value = std::string(load.value_bytes, 'v'),
       next = std::make_shared<std::atomic<int64_t>>()](int, Store::Done done) {
        store.Put(absl::StrCat(prefix, (*next)++ % kPutKeys), value, 0,
                  std::move(done));
      });
}

// From the moment that a put is sent, or that its ttl_ms ends, to its event.
absl::StatusOr<double> Delay(Store& store, const Load& load,
                             const std::string& prefix, int ttl_ms) {
  const auto warmup = static_cast<int>(absl::Seconds(load.warmup) / kIdlePace);
  const int count =
      warmup + 1 + static_cast<int>(absl::Seconds(load.seconds) / kIdlePace);
  std::vector<absl::Duration> arrivals(count);
  const auto events = std::make_shared<Tally>();
  const auto watcher = store.Watch(
      prefix, 1,
      [&](absl::string_view key, absl::string_view value) {
        if (ttl_ms > 0 && !value.empty()) return;
        arrivals.at(std::stoi(std::string(key.substr(prefix.size())))) =
            Elapsed();
        events->Add();
      },
      events->Failer());
  if (!watcher.ok()) return watcher.status();
  std::vector<absl::Duration> due(count);
  for (int i = 0; i < count; ++i) {
    due[i] = Elapsed() + absl::Milliseconds(ttl_ms);
    PutFor(events, store, absl::StrCat(prefix, i), load, ttl_ms);
    absl::SleepFor(kIdlePace);
  }
  KV739_RETURN_IF_FAILED(events->Await(count));
  std::vector<absl::Duration> delays;
  for (int i = warmup; i < count; ++i) delays.push_back(arrivals[i] - due[i]);
  return PercentileMs(delays, 99);
}

}  // namespace

absl::StatusOr<double> TransactionRate(Store& store, const Load& load) {
  std::vector<KeyPair> pairs(load.in_flight);
  for (int i = 0; i < load.in_flight; ++i) {
    pairs[i] = store.NewPair(absl::StrCat("pair/", i, "/"));
  }
  const std::string value(load.value_bytes, 'v');
  return ClosedLoop([&](int place, Store::Done done) {
           store.Transact(&pairs[place], value, std::move(done));
         })
      .Run(load);
}

// The next burst begins when every watcher has all events, so that puts cannot
// run ahead and take the CPU from the watchers.
absl::StatusOr<double> EventRate(Store& store, const Load& load) {
  const auto events = std::make_shared<Tally>();
  const auto watchers = CountEvents(store, "fan/", load.watchers, events.get());
  if (!watchers.ok()) return watchers.status();
  int64_t expected = 0;
  double rate = 0;
  for (const double seconds : {load.warmup, load.seconds}) {
    const absl::Duration begin = Elapsed();
    const int64_t before = expected;
    do {
      for (int i = 0; i < kPutsPerBurst; ++i) {
        PutFor(events, store, absl::StrCat("fan/", i), load);
      }
      expected += int64_t{kPutsPerBurst} * load.watchers;
      KV739_RETURN_IF_FAILED(events->Await(expected));
    } while (Elapsed() < begin + absl::Seconds(seconds));
    rate = static_cast<double>(expected - before) /
           absl::ToDoubleSeconds(Elapsed() - begin);
  }
  return rate;
}

absl::StatusOr<double> PutRate(Store& store, const Load& load) {
  return PutLoop(store, "unwatched/", load).Run(load);
}

absl::StatusOr<double> WatchedPutRate(Store& store, const Load& load) {
  Tally events;
  const auto watcher = CountEvents(store, "watched/", 1, &events);
  if (!watcher.ok()) return watcher.status();
  ClosedLoop loop = PutLoop(store, "watched/", load);
  auto rate = loop.Run(load);
  if (rate.ok()) KV739_RETURN_IF_FAILED(events.Await(loop.completed()));
  return rate;
}

absl::StatusOr<double> EventDelay(Store& store, const Load& load) {
  return Delay(store, load, "idle/", 0);
}

absl::StatusOr<double> ExpiryDelay(Store& store, const Load& load) {
  return Delay(store, load, "expiring/", kExpiryTtlMs);
}

}  // namespace kv739::test
