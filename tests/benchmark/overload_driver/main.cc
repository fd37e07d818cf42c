// The client of overload.py. It prints each result as a line of JSON.
//
//   overload_driver load library cluster.conf --rate 3000 --in-flight 20000
//   overload_driver probe redis 10.0.0.1:6379 10.0.0.2:6379
//
// `load` sends writes, and reports them as soon as the last one has arrived.
// `probe` reports the normal latency of a put and a get. After SIGUSR1, it
// reports how long the latency takes to become normal again.
#include <pthread.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <future>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "client/command/bench/bench_driver.h"
#include "kv/cluster/cluster_file.h"
#include "tests/benchmark/overload_driver/counting_target.h"
#include "tests/benchmark/overload_driver/redis_pool.h"

namespace kv739::bench {
namespace {

// Few keys keep flushes and compactions out of the measurement.
constexpr uint64_t kKeys = 1000;
constexpr int kProbesBeforeLoad = 11;
constexpr int kNormalProbesInARow = 5;
constexpr uint64_t kNormalFactor = 3;
constexpr uint64_t kNormalSlackNanos = 50'000'000;

struct Options {
  std::string interface;
  std::vector<std::string> servers;
  int timeout_ms = 5000;
  int value_size = 256;
  int clients = 1;
  int in_flight = 1;
  double rate = 0;
  double warmup = 0;
  double seconds = 5;
  RedisPoolOptions redis;
};

uint64_t Nanos(double seconds) { return static_cast<uint64_t>(seconds * 1e9); }
double Seconds(uint64_t nanos) { return static_cast<double>(nanos) / 1e9; }

void Print(const nlohmann::json& result) { std::cout << result << std::endl; }

[[noreturn]] void Fail(absl::string_view reason) {
  std::cerr << "overload_driver: " << reason << std::endl;
  std::_Exit(EXIT_FAILURE);
}

template <typename T>
T ValueOf(absl::StatusOr<T> result) {
  if (!result.ok()) Fail(result.status().message());
  return *std::move(result);
}

std::unique_ptr<AsyncTarget> Connect(const Options& options) {
  const absl::Duration timeout = absl::Milliseconds(options.timeout_ms);
  const int in_flight = options.in_flight / options.clients + 1;
  if (options.interface == "etcd") {
    return ValueOf(NewEtcdTarget(options.servers, timeout, in_flight)).target;
  }
  if (options.interface == "redis") {
    RedisPoolOptions pool = options.redis;
    pool.timeout_nanos = Nanos(absl::ToDoubleSeconds(timeout));
    for (const std::string& server : options.servers) {
      pool.servers.push_back(ValueOf(ResolveHostPort(server)).front());
    }
    return NewRedisPool(std::move(pool));
  }
  const std::string& cluster_file = options.servers.front();
  if (options.interface == "grpc") {
    admin::ClusterClient cluster(ValueOf(kv::ReadClusterFile(cluster_file)));
    return ValueOf(NewUnaryTarget(&cluster, /*endpoints=*/{}, /*tls=*/nullptr,
                                  /*token=*/"", timeout, in_flight));
  }
  kv739_client* client = nullptr;  // It stays open until the program exits.
  if (kv739_open(cluster_file.c_str(), nullptr, &client) != KV739_OK) {
    Fail(kv739_last_error());
  }
  return NewLibraryAsyncTarget(client, options.timeout_ms, /*read_mode=*/0);
}

[[noreturn]] void Load(const Options& options) {
  KeySpace keys(kKeys);
  const Values values(options.value_size, /*seed=*/1);
  const std::unique_ptr<Source> source =
      NewMixSource(ValueOf(MixOf("set")), {.value_size = options.value_size},
                   &keys, &values, /*seed=*/1);
  std::vector<std::unique_ptr<AsyncTarget>> clients(options.clients);
  for (auto& client : clients) client = Connect(options);
  CountingTarget counting(std::move(clients), options.in_flight);
  LoopOptions loop = {.in_flight = options.in_flight,
                      .rate = options.rate,
                      .poisson = false,
                      .begin = NowNanos()};
  loop.measure_from = loop.begin + Nanos(options.warmup);
  loop.end = loop.measure_from + Nanos(options.seconds);
  counting.SetPeriod(loop.measure_from, loop.end);
  Driver driver(&counting, std::make_unique<LoadLoop>(loop, source.get()),
                options.in_flight);
  driver.Start();
  absl::SleepFor(absl::Seconds(Seconds(loop.end) - Seconds(NowNanos())));
  const CountingTarget::Counts counts = counting.counts();
  Print({{"started", counts.started},
         {"succeeded", counts.successes.count()},
         {"rejected", counts.rejected},
         {"unknown", counts.unknown},
         {"p50_s", Seconds(counts.successes.Percentile(50))},
         {"p99_s", Seconds(counts.successes.Percentile(99))}});
  driver.Join();
  std::_Exit(EXIT_SUCCESS);
}

bool Succeeds(AsyncTarget* target, const Operation& operation) {
  struct AwaitedCall final : AsyncTarget::Call {
    using Call::Call;
    void Done(Result result) override {
      // The waiting thread may destroy this call before set_value() returns.
      std::promise(std::move(promise)).set_value(std::move(result));
    }
    std::promise<Result> promise;
  } call(0);
  call.operation = operation;
  std::future<Result> future = call.promise.get_future();
  Result result;
  if (target->Start(&call, &result)) result = future.get();
  return result.outcome == Outcome::kOk;
}

// Returns the time of a put and a get, or UINT64_MAX if either fails.
uint64_t TimePutAndGet(AsyncTarget* target) {
  const Operation put = {.write = true, .key = "probe", .value = "1"};
  const Operation get = {.key = "probe"};
  const uint64_t start = NowNanos();
  const bool succeeded = Succeeds(target, put) && Succeeds(target, get);
  const uint64_t time = NowNanos() - start;
  absl::SleepFor(absl::Milliseconds(10));
  return succeeded ? time : UINT64_MAX;
}

[[noreturn]] void Probe(const Options& options) {
  // The client's threads must inherit the blocked signal.
  sigset_t end_of_load;
  sigemptyset(&end_of_load);
  sigaddset(&end_of_load, SIGUSR1);
  pthread_sigmask(SIG_BLOCK, &end_of_load, nullptr);
  const std::unique_ptr<AsyncTarget> client = Connect(options);

  std::vector<uint64_t> times(kProbesBeforeLoad);
  for (uint64_t& time : times) time = TimePutAndGet(client.get());
  std::sort(times.begin(), times.end());
  const uint64_t median = times[times.size() / 2];
  if (median == UINT64_MAX) Fail("puts or gets fail without any load");
  const uint64_t limit = kNormalFactor * median + kNormalSlackNanos;
  Print({{"normal_s", Seconds(median)}});

  int signal = 0;
  sigwait(&end_of_load, &signal);
  const uint64_t start = NowNanos();
  uint64_t normal_since = start;
  for (int in_a_row = 0; in_a_row < kNormalProbesInARow;) {
    if (TimePutAndGet(client.get()) <= limit) {
      ++in_a_row;
      continue;
    }
    in_a_row = 0;
    normal_since = NowNanos();
    if (normal_since - start > Nanos(options.seconds)) {
      Print({{"recovery_s", nullptr}});
      std::_Exit(EXIT_SUCCESS);
    }
  }
  Print({{"recovery_s", Seconds(normal_since - start)}});
  std::_Exit(EXIT_SUCCESS);
}

int Main(int argc, char** argv) {
  CLI::App app("The client of overload.py");
  std::string task;
  Options options;
  app.add_option("TASK", task)
      ->required()
      ->check(CLI::IsMember({"load", "probe"}));
  app.add_option("INTERFACE", options.interface)
      ->required()
      ->check(CLI::IsMember({"library", "grpc", "redis", "etcd"}));
  app.add_option("SERVERS", options.servers,
                 "The cluster file, or the addresses for redis and etcd")
      ->required();
  app.add_option("--timeout-ms", options.timeout_ms, "Timeout of each call");
  app.add_option("--value-size", options.value_size, "Bytes of each value");
  app.add_option("--clients", options.clients, "Clients that share the load")
      ->check(CLI::PositiveNumber);
  app.add_option("--in-flight", options.in_flight, "Maximum writes in flight")
      ->check(CLI::PositiveNumber);
  app.add_option("--rate", options.rate, "Writes per second; 0: closed loop");
  app.add_option("--warmup", options.warmup, "Seconds that are not counted");
  app.add_option("--seconds", options.seconds, "Seconds to count or to probe");
  app.add_option("--redis-connections", options.redis.connections,
                 "Maximum size of the pool")
      ->check(CLI::PositiveNumber);
  app.add_option("--redis-depth", options.redis.depth,
                 "Maximum commands in flight on a connection");
  CLI11_PARSE(app, argc, argv);
  // Both exit without destructors, because the library's threads keep running.
  if (task == "load") Load(options);
  Probe(options);
}

}  // namespace
}  // namespace kv739::bench

int main(int argc, char** argv) { return kv739::bench::Main(argc, argv); }
