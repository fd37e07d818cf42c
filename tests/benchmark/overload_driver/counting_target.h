// Spreads operations over clients, and counts those that start or end within a
// period.
//
// LoadLoop counts an operation by its arrival. That would credit the period
// with writes that succeed only after the load has ended.
#ifndef KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_COUNTING_TARGET_H_
#define KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_COUNTING_TARGET_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "client/command/bench/bench_driver.h"
#include "client/command/bench/bench_histogram.h"
#include "client/command/bench/bench_target.h"

namespace kv739::bench {

class CountingTarget final : public AsyncTarget {
 public:
  struct Counts {
    uint64_t started = 0;
    Histogram successes;
    // These count the failures by their messages.
    std::map<std::string, uint64_t> rejected;
    std::map<std::string, uint64_t> unknown;
  };

  // Each client needs an equal share of the places in flight, rounded up.
  CountingTarget(std::vector<std::unique_ptr<AsyncTarget>> clients,
                 int in_flight)
      : clients_(std::move(clients)) {
    for (int place = 0; place < in_flight; ++place) {
      calls_.emplace_back(this, place / static_cast<int>(clients_.size()));
    }
  }

  // Call this before the first operation, with times of NowNanos().
  void SetPeriod(uint64_t begin, uint64_t end) {
    begin_ = begin;
    end_ = end;
  }

  bool Start(Call* call, Result* result) override {
    if (InPeriod(NowNanos())) ++started_;
    CountedCall& counted = calls_[call->place];
    counted.original = call;
    counted.operation = call->operation;
    AsyncTarget& client = *clients_[call->place % clients_.size()];
    if (client.Start(&counted, result)) return true;
    Count(call->operation, *result);
    return false;
  }

  Counts counts() {
    const std::lock_guard lock(mutex_);
    counts_.started = started_;
    return counts_;
  }

 private:
  struct CountedCall final : Call {
    CountedCall(CountingTarget* target, int number)
        : Call(number), owner(target) {}
    void Done(Result result) override {
      owner->Count(operation, result);
      original->Done(std::move(result));
    }
    CountingTarget* const owner;
    Call* original = nullptr;
  };

  bool InPeriod(uint64_t time) const { return time >= begin_ && time < end_; }

  void Count(const Operation& operation, const Result& result) {
    const uint64_t now = NowNanos();
    if (!InPeriod(now)) return;
    const std::lock_guard lock(mutex_);
    if (result.outcome == Outcome::kUnknown) {
      ++counts_.unknown[result.error];
    } else if (result.outcome == Outcome::kFailed) {
      ++counts_.rejected[result.error];
    } else {
      counts_.successes.Record(now - operation.intended);
    }
  }

  const std::vector<std::unique_ptr<AsyncTarget>> clients_;
  std::deque<CountedCall> calls_;
  uint64_t begin_ = 0;
  uint64_t end_ = 0;
  std::atomic<uint64_t> started_ = 0;
  std::mutex mutex_;  // It guards counts_.
  Counts counts_;
};

}  // namespace kv739::bench

#endif  // KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_COUNTING_TARGET_H_
