// kv739-scale: a million keys expire together while 10,000 watchers are open
// and one more watcher's process is stopped. The servers' memory must stay
// bounded, and another client must be served throughout.
#include <signal.h>
#include <sys/wait.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/harness.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/private_world.h"

namespace kv739::test {
namespace {

constexpr char kExpiringPrefix[] = "expiring/";
constexpr int kKeysPerBatch = 1000;

struct ScaleOptions {
  int keys = 1'000'000;
  int watchers = 10'000;
  int value_bytes = 100;
  double max_rss_mib = 1024;
  double max_latency_ms = 2000;
  double max_removal_s = 60;
};

// Counts a put and an expiry for each key.
absl::Status AwaitExpiries(WatchHandle& watch, int keys,
                           bool was_stopped = false) {
  std::vector<int> last(keys);
  for (int expired = 0; expired < keys;) {
    const auto change = watch.Await();
    // The request that was in flight during the pause has timed out.
    if (absl::IsUnavailable(change.status()) &&
        std::exchange(was_stopped, false))
      continue;
    if (!change.ok()) return change.status();
    int& before =
        last.at(std::atoi(change->key.c_str() + sizeof kExpiringPrefix - 1));
    if (change->type != (before == 0 ? KV739_EVENT_PUT : KV739_EVENT_EXPIRED) ||
        before == KV739_EVENT_EXPIRED) {
      return absl::InternalError("an unexpected event of " + change->key);
    }
    before = change->type;
    expired += change->type == KV739_EVENT_EXPIRED;
  }
  return absl::OkStatus();
}

// A child process. After its pause it gets every event, or is told of the gap.
absl::Status WatchAndStop(const std::string& config, int keys) {
  Clients clients;
  KV739_RETURN_IF_FAILED(OpenClients(config, 1, &clients));
  auto watch = WatchHandle::Open(clients[0]->handle(), kExpiringPrefix);
  if (!watch.ok()) return watch.status();
  raise(SIGSTOP);
  absl::Status status = AwaitExpiries(*watch, keys, /*was_stopped=*/true);
  if (!status.ok() && !absl::IsOutOfRange(status)) return status;
  std::printf("%s\n", status.ok() ? "got every event" : "was told: gone");
  return absl::OkStatus();
}

// The highest resident memory that the process has ever had.
double PeakRssMib(int64_t pid) {
  const std::string status = ReadFile(absl::StrCat("/proc/", pid, "/status"));
  const size_t line = status.find("VmHWM:");
  return line == status.npos ? 0 : std::atof(status.c_str() + line + 6) / 1024;
}

class ScaleRun {
 public:
  explicit ScaleRun(const ScaleOptions& options)
      : options_(options), cluster_({.failed = [this] { return failed_; }}) {}

  absl::Status Execute() {
    absl::Status status = Start();
    if (status.ok()) status = Phase("opening watches", &ScaleRun::OpenWatches);
    if (status.ok()) status = Phase("one event each", &ScaleRun::WakeWatchers);
    if (status.ok()) status = Phase("writing keys", &ScaleRun::WriteKeys);
    if (status.ok()) status = Phase("expiry", &ScaleRun::AwaitRemoval);
    if (status.ok()) status = Phase("one event each", &ScaleRun::WakeWatchers);
    if (status.ok()) status = Phase("catching up", &ScaleRun::ResumeStopped);
    bystander_.Stop();
    status.Update(bystander_.status());
    status.Update(exceeded_);
    failed_ = !status.ok();
    return status;
  }

 private:
  Client& writer() { return *clients_[0]; }
  static std::string WatchedKey(int i) { return absl::StrCat("watched/", i); }

  absl::Status Start() {
    KV739_RETURN_IF_FAILED(StartForDataModel(cluster_));
    KV739_RETURN_IF_FAILED(OpenClients(cluster_.config(), 3, &clients_));
    KV739_RETURN_IF_FAILED(OpenClients(cluster_.config(), 10, &watching_));
    for (int i = 0; i < cluster_.size(); ++i) {
      const auto status = cluster_.Status(i);
      if (!status.ok()) return status.status();
      pids_.push_back(status->pid());
    }
    auto stopped = StartSelf(
        {"--keys", absl::StrCat(options_.keys), "stop", cluster_.config()},
        StoppedLog());
    if (!stopped.ok()) return stopped.status();
    stopped_ = *std::move(stopped);
    siginfo_t state = {};
    waitid(P_PID, stopped_->pid(), &state, WSTOPPED | WEXITED | WNOWAIT);
    if (state.si_code != CLD_STOPPED) {
      return absl::InternalError(ReadFile(StoppedLog()));
    }
    bystander_.Add([this] { return PutAndGet(); }, absl::Milliseconds(5));
    std::printf("%-16s %8s %12s   other client: %6s %8s %8s\n", "phase",
                "seconds", "peak RSS MiB", "calls", "p99 ms", "max ms");
    return absl::OkStatus();
  }
  std::string StoppedLog() const { return cluster_.dir() + "/stopped.log"; }

  absl::Status PutAndGet() {
    for (const bool put : {true, false}) {
      const absl::Duration begin = Elapsed();
      Client& client = *clients_[1];
      KV739_RETURN_IF_FAILED(StatusOfCall(
          "the other client",
          (put ? client.Put("other", "value") : client.Get("other")).code));
      const std::lock_guard lock(mutex_);
      latencies_.push_back(Elapsed() - begin);
    }
    return absl::OkStatus();
  }

  absl::Status Phase(const char* name, absl::Status (ScaleRun::*run)()) {
    const absl::Duration begin = Elapsed();
    KV739_RETURN_IF_FAILED((this->*run)());
    double rss = 0;
    for (const int64_t pid : pids_) {
      const double peak = PeakRssMib(pid);
      if (peak == 0) return absl::InternalError("a server has ended");
      rss = std::max(rss, peak);
    }
    const std::lock_guard lock(mutex_);
    const double slowest = PercentileMs(latencies_, 100);
    std::printf("%-16s %8.1f %12.0f %22zu %8.1f %8.1f\n", name,
                absl::ToDoubleSeconds(Elapsed() - begin), rss,
                latencies_.size(), PercentileMs(latencies_, 99), slowest);
    latencies_.clear();
    Bound("a server's peak RSS in MiB", rss, options_.max_rss_mib);
    Bound("the other client's latency in ms", slowest, options_.max_latency_ms);
    return bystander_.status();
  }

  void Bound(const char* what, double value, double limit) {
    if (value <= limit) return;
    exceeded_.Update(absl::ResourceExhaustedError(
        absl::StrCat(what, " was ", value, "; the limit is ", limit)));
  }

  absl::Status OpenWatches() {
    for (int i = 0; i < options_.watchers; ++i) {
      auto watch = WatchHandle::Open(watching_[i % watching_.size()]->handle(),
                                     WatchedKey(i),
                                     KV739_WATCH_KEY | KV739_WATCH_NOWAIT);
      if (!watch.ok()) return watch.status();
      watches_.push_back(*std::move(watch));
    }
    for (WatchHandle& watch : watches_) {
      const int code = kv739_watch_started(watch.handle(), KV739_FOREVER);
      KV739_RETURN_IF_FAILED(StatusOfCall("starting a watch", code));
    }
    return absl::OkStatus();
  }

  // Sets the keys from `first` on, up to one batch. A ttl_ms of 0 means none.
  absl::Status SetBatch(const std::string& prefix, int first, int end,
                        const std::string& value, int64_t ttl_ms) {
    const int count = std::min(kKeysPerBatch, end - first);
    std::vector<std::string> keys(count);
    std::vector<kv739_request> requests(count);
    for (int i = 0; i < count; ++i) {
      keys[i] = absl::StrCat(prefix, first + i);
      requests[i].struct_size = sizeof(kv739_request);
      requests[i].action = KV739_ACTION_PUT;
      requests[i].options = ttl_ms > 0 ? KV739_OPTION_TTL : 0;
      requests[i].key = {keys[i].data(), keys[i].size()};
      requests[i].value = {value.data(), value.size()};
      requests[i].ttl_ms = ttl_ms;
    }
    std::vector<int> codes(count);
    return StatusOfCall(
        "put", kv739_client_execute_batch(writer().handle(), requests.data(),
                                          count, 0, codes.data(), nullptr));
  }

  absl::Status WakeWatchers() {
    const std::string value = absl::StrCat(++wakes_);
    for (int i = 0; i < options_.watchers; i += kKeysPerBatch) {
      KV739_RETURN_IF_FAILED(
          SetBatch("watched/", i, options_.watchers, value, 0));
    }
    for (int i = 0; i < options_.watchers; ++i) {
      const auto change = watches_[i].Await();
      if (!change.ok()) return change.status();
      if (change->key != WatchedKey(i) || change->value != value) {
        return absl::InternalError("a wrong event for " + WatchedKey(i));
      }
    }
    return absl::OkStatus();
  }

  // A sample tells how long the writes will take, and so when the keys can end.
  absl::StatusOr<absl::Duration> EstimateWriteTime(const std::string& value) {
    const int sample = std::max(1, options_.keys / 10);
    const absl::Duration begin = Elapsed();
    for (int i = 0; i < sample; i += kKeysPerBatch) {
      KV739_RETURN_IF_FAILED(SetBatch("sample/", i, sample, value, 86'400'000));
    }
    return (Elapsed() - begin) * options_.keys / sample;
  }

  absl::Status WriteKeys() {
    const std::string value(options_.value_bytes, 'v');
    const auto estimate = EstimateWriteTime(value);
    if (!estimate.ok()) return estimate.status();
    auto watch = WatchHandle::Open(clients_[2]->handle(), kExpiringPrefix);
    if (!watch.ok()) return watch.status();
    due_ = Elapsed() + 3 * *estimate + absl::Seconds(2);
    counted_ = std::async(std::launch::async,
                          [this, watch = *std::move(watch)]() mutable {
                            return AwaitExpiries(watch, options_.keys);
                          });
    for (int i = 0; i < options_.keys; i += kKeysPerBatch) {
      const absl::Duration begin = Elapsed();
      const int64_t ttl_ms = absl::ToInt64Milliseconds(due_ - begin);
      if (ttl_ms <= 0) {
        return absl::DeadlineExceededError(
            "the writes took three times as long as their sample");
      }
      KV739_RETURN_IF_FAILED(
          SetBatch(kExpiringPrefix, i, options_.keys, value, ttl_ms));
      // The time to live starts at some moment during the call.
      window_ = std::max(window_, Elapsed() - begin);
    }
    absl::SleepFor(due_ - Elapsed());
    return absl::OkStatus();
  }

  absl::Status AwaitRemoval() {
    KV739_RETURN_IF_FAILED(counted_.get());
    const double seconds = absl::ToDoubleSeconds(Elapsed() - due_);
    std::printf("  %d keys ended within %.2f s and were removed after %.1f s\n",
                options_.keys, absl::ToDoubleSeconds(window_), seconds);
    Bound("the time for the removal in s", seconds, options_.max_removal_s);
    return absl::OkStatus();
  }

  absl::Status ResumeStopped() {
    stopped_->Signal(SIGCONT);
    const bool passed = stopped_->Wait(absl::Milliseconds(kCallTimeoutMs)) == 0;
    const std::string log = ReadFile(StoppedLog());
    if (!passed) return absl::InternalError("the stopped watcher: " + log);
    std::printf("  the stopped watcher %s\n",
                log.substr(0, log.find('\n')).c_str());
    return absl::OkStatus();
  }

  const ScaleOptions options_;
  bool failed_ = false;
  Cluster cluster_;
  std::vector<int64_t> pids_;
  Clients clients_;   // the writer, the other client, the counter of expiries
  Clients watching_;  // of watches_
  std::vector<WatchHandle> watches_;
  std::unique_ptr<Process> stopped_;
  int wakes_ = 0;
  absl::Duration due_;
  absl::Duration window_;
  std::future<absl::Status> counted_;
  absl::Status exceeded_;
  std::mutex mutex_;
  std::vector<absl::Duration> latencies_;
  Workers bystander_;
};

int ScaleMain(int argc, char** argv) {
  ScaleOptions options;
  CLI::App app("Many expiring keys and many watchers", "kv739-scale");
  app.option_defaults()->always_capture_default();
  app.add_option("--keys", options.keys, "Keys that expire together");
  app.add_option("--watchers", options.watchers, "Watchers of one key each");
  app.add_option("--value-size", options.value_bytes, "In bytes");
  app.add_option("--max-rss", options.max_rss_mib, "Of one server, in MiB");
  app.add_option("--max-latency", options.max_latency_ms,
                 "Of the other client's slowest call, in milliseconds");
  app.add_option("--max-removal", options.max_removal_s,
                 "Seconds until the last expiry event");
  for (CLI::Option* option : app.get_options()) {
    if (option != app.get_help_ptr()) option->check(CLI::PositiveNumber);
  }
  std::string config;
  CLI::App* stop = app.add_subcommand("stop")->group("");  // a child process
  stop->add_option("config", config)->required();
  CLI11_PARSE(app, argc, argv);
  if (*stop) return ReportVerdict(WatchAndStop(config, options.keys));
  TryPrivateNetwork();
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  ScaleRun run(options);
  return ReportVerdict(run.Execute());
}

}  // namespace
}  // namespace kv739::test

int main(int argc, char** argv) { return kv739::test::ScaleMain(argc, argv); }
