#include "client/command/bench/bench_options.h"

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/command/base/option_values.h"
#include "client/lib739kv.h"

namespace kv739::bench {
namespace {

constexpr int kMinKeySize = 6;
constexpr double kMaxSeconds = 7 * 24 * 3600;
constexpr int kMaxPid = 4 << 20;
// Digits that a workload with inserts leaves for them: ten billion keys.
constexpr int kKeySizeForInserts = 15;

constexpr char kFooter[] =
    "Workloads (a to f are the core workloads of YCSB):\n"
    "  put    writes that return the previous value\n"
    "  set    writes that do not, like etcd's put\n"
    "  get    reads\n"
    "  range  sorted scans of 100 keys\n"
    "  a      50 % reads, 50 % updates\n"
    "  b      95 % reads, 5 % updates\n"
    "  c      100 % reads\n"
    "  d      95 % reads of the newest keys, 5 % inserts\n"
    "  e      95 % sorted scans of 1 to 100 keys, 5 % inserts\n"
    "  f      50 % reads, 50 % read-modify-writes\n"
    "\n"
    "The benchmark writes keys that start with \"bench\". Create them once "
    "with `--load --seconds 0`. By default, put, set, get and range choose "
    "keys "
    "uniformly, d prefers the latest keys, and the others use a zipfian "
    "distribution (0.99).\n"
    "\n"
    "For range and e, the benchmark waits for the key index. If that is off, "
    "it "
    "creates the sorted namespace \"bench\", which stays.\n"
    "\n"
    "With --rate, operations start on schedule even if earlier ones have not "
    "finished (an open loop). Latency counts from the scheduled start. With "
    "--target etcd, requests go to the leader among the endpoints. With --mode "
    "unary and kv739 endpoints, requests go to each endpoint in turn.\n"
    "\n"
    "Results are not directly comparable with published YCSB figures. A record "
    "is one value, not ten fields. A scan never starts at an inserted key. Its "
    "latency covers all of its pages.\n"
    "\n"
    "A target file sets bounds on the results, for example:\n"
    "  {\"p99_ms\": {\"max\": 5}, \"ops_per_second\": {\"min\": 20000}, "
    "\"errors\": {\"max\": 0}}\n"
    "The exit status is 1 if a bound is not met. You can bound errors, "
    "unknown, not_found, late, dropped, ops_per_second, mean_ms, min_ms, "
    "p50_ms, p90_ms, p99_ms, p999_ms and max_ms. To bound one kind of "
    "operation, add its name: \"read.p99_ms\".";

void AddWorkOptions(CLI::App* verb, BenchArguments* a) {
  verb->add_option("--workload", a->workload,
                   "put, set, get, range, or YCSB a to f (default: a)")
      ->type_name("NAME")
      ->check(command::MayBeEmpty());
  verb->add_option("--mix", a->mix,
                   "Run N % reads and the rest updates, instead of a workload")
      ->check(CLI::Range(0, 100));
  verb->add_option("--keys", a->keys, "Number of keys (default: 100000)")
      ->check(CLI::Range(uint64_t{1}, kMaxKeys));
  verb->add_option("--key-size", a->shape.key_size,
                   "Bytes per key (default: 16)")
      ->check(CLI::Range(kMinKeySize, KV739_MAX_KEY));
  verb->add_option("--value-size", a->shape.value_size,
                   "Bytes per value (default: 256)")
      ->check(CLI::Range(0, KV739_MAX_VALUE));
  verb->add_option("--distribution", a->distribution,
                   "Key distribution (default: set by the workload)")
      ->check(CLI::IsMember({"uniform", "zipfian", "latest"}));
  verb->add_option("--consistency", a->consistency,
                   "Of gets through the library (default: linearizable)")
      ->check(CLI::IsMember({"linearizable", "session", "stale"}));
  verb->add_flag("--load", a->load, "Write every key before measuring");
}

void AddLoopOptions(CLI::App* verb, BenchArguments* a) {
  verb->add_option("--target", a->target, "System to measure (default: kv739)")
      ->check(CLI::IsMember({"kv739", "etcd"}));
  verb->add_option("--endpoint", a->endpoints,
                   "Servers (host:port) for --target etcd or --mode unary")
      ->type_name("ADDRESS,...")
      ->delimiter(',')
      ->allow_extra_args(false);
  verb->add_option("--mode", a->mode,
                   "threads: blocking library calls (default); async: "
                   "callbacks; unary: gRPC calls, the only mode for etcd")
      ->check(CLI::IsMember({"threads", "async", "unary"}));
  verb->add_option("--in-flight", a->in_flight,
                   "Maximum concurrent operations (default: 64)")
      ->check(CLI::Range(1, kMaxInFlight));
  verb->add_option(
          "--rate", a->rate,
          "Operations to start per second (default: as many as possible)")
      ->check(CLI::Range(0.001, kMaxRate));
  verb->add_option("--arrivals", a->arrivals,
                   "Spacing of operations with --rate (default: poisson)")
      ->check(CLI::IsMember({"poisson", "fixed"}));
  verb->add_option(
          "--backlog", a->backlog,
          "With --rate, drop operations when N are waiting (default: 100000)")
      ->check(CLI::Range(uint64_t{1}, uint64_t{10'000'000}));
}

void AddResultOptions(CLI::App* verb, BenchArguments* a) {
  verb->add_option("--seconds", a->seconds, "Seconds to measure (default: 10)")
      ->check(CLI::Range(0.0, kMaxSeconds));
  verb->add_option("--warmup", a->warmup, "Seconds of warm-up (default: 2)")
      ->check(CLI::Range(0.0, kMaxSeconds));
  verb->add_option("--seed", a->seed, "Random seed (default: 1)")
      ->check(command::MayBeEmpty());
  verb->add_option("--pid", a->pids,
                   "Report the CPU time of these local processes")
      ->type_name("PID,...")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(CLI::Range(1, kMaxPid));
  verb->add_option_function<std::string>(
          "--json",
          [a](const std::string& file) {
            a->json = true;
            a->json_file = file == "{}" ? "" : file;
          },
          "Write the results as JSON to FILE or standard output")
      ->expected(0, 1)
      ->type_name("[FILE]")
      ->check(command::MayBeEmpty());
  verb->add_option("--target-file", a->target_file,
                   "Check the results against the bounds in FILE")
      ->type_name("FILE");
}

absl::Status CheckTarget(BenchArguments* a) {
  if (a->target == "etcd") {
    if (a->endpoints.empty()) {
      return absl::InvalidArgumentError(
          "--target etcd needs --endpoint host:port");
    }
    if (!a->mode.empty() && a->mode != "unary") {
      return absl::InvalidArgumentError(
          absl::StrCat("--mode ", a->mode,
                       " does not work with --target etcd; use --mode unary"));
    }
    a->mode = "unary";
    return absl::OkStatus();
  }
  if (!a->endpoints.empty() && a->mode != "unary") {
    return absl::InvalidArgumentError(
        "--endpoint requires --target etcd or --mode unary; otherwise, name "
        "the servers with -c");
  }
  if (a->mode.empty()) a->mode = "threads";
  return absl::OkStatus();
}

absl::StatusOr<Mix> CheckMix(BenchArguments* a) {
  Mix mix;
  if (a->mix >= 0) {
    if (!a->workload.empty()) {
      return absl::InvalidArgumentError(
          "use either --mix or --workload, not both");
    }
    mix.percent = {a->mix, 100 - a->mix, 0, 0};
    a->workload = "mix";
  } else {
    if (a->workload.empty()) a->workload = "a";
    absl::StatusOr<Mix> known = MixOf(a->workload);
    if (!known.ok()) return known.status();
    mix = *known;
  }
  if (a->distribution == "uniform") mix.distribution = Distribution::kUniform;
  if (a->distribution == "zipfian") mix.distribution = Distribution::kZipfian;
  if (a->distribution == "latest") mix.distribution = Distribution::kLatest;
  static constexpr const char* kNames[] = {"uniform", "zipfian", "latest"};
  a->distribution = kNames[static_cast<int>(mix.distribution)];
  return mix;
}

}  // namespace

void AddBenchOptions(CLI::App* verb, BenchArguments* arguments) {
  AddWorkOptions(verb, arguments);
  AddLoopOptions(verb, arguments);
  AddResultOptions(verb, arguments);
  verb->footer(kFooter);
}

absl::StatusOr<Mix> CheckBenchArguments(BenchArguments* a) {
  if (absl::Status status = CheckTarget(a); !status.ok()) return status;
  if (a->mode == "unary" && a->consistency != "linearizable") {
    return absl::InvalidArgumentError(
        absl::StrCat("--consistency ", a->consistency,
                     " needs --target kv739 with --mode threads or async"));
  }
  absl::StatusOr<Mix> mix = CheckMix(a);
  if (!mix.ok()) return mix;
  if (mix->percent[static_cast<int>(Kind::kInsert)] > 0 &&
      a->shape.key_size < kKeySizeForInserts) {
    return absl::InvalidArgumentError(
        absl::StrFormat("--key-size %d is too small for the keys that "
                        "--workload %s inserts; use at least %d",
                        a->shape.key_size, a->workload, kKeySizeForInserts));
  }
  if (static_cast<double>(a->keys) > KeysOfSize(a->shape.key_size)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "--key-size %d allows only %.0f keys, but --keys is %d",
        a->shape.key_size, KeysOfSize(a->shape.key_size), a->keys));
  }
  if (a->seconds == 0 && !a->load) {
    return absl::InvalidArgumentError(
        "--seconds 0 measures nothing; use it only with --load");
  }
  return mix;
}

}  // namespace kv739::bench
