// The work of model_bench, which is the same for every store. Each function
// uses its own keys, and may be called once for a store.
#ifndef KV739_TESTS_BENCHMARK_MODEL_MEASUREMENTS_H_
#define KV739_TESTS_BENCHMARK_MODEL_MEASUREMENTS_H_

#include "absl/status/statusor.h"
#include "tests/benchmark/model/store.h"

namespace kv739::test {

struct Load {
  double seconds = 3;  // measured, after the warm-up
  double warmup = 0.5;
  int in_flight = 64;
  int watchers = 1000;
  int value_bytes = 256;
};

// Per second.
absl::StatusOr<double> TransactionRate(Store& store, const Load& load);
absl::StatusOr<double> EventRate(Store& store, const Load& load);
absl::StatusOr<double> PutRate(Store& store, const Load& load);
absl::StatusOr<double> WatchedPutRate(Store& store, const Load& load);
// The 99th percentile, in milliseconds.
absl::StatusOr<double> EventDelay(Store& store, const Load& load);
absl::StatusOr<double> ExpiryDelay(Store& store, const Load& load);

}  // namespace kv739::test

#endif  // KV739_TESTS_BENCHMARK_MODEL_MEASUREMENTS_H_
