#include "tests/fault/model/harness.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <utility>

#include "absl/time/clock.h"
#include "kv/base/types.h"
#include "tests/fault/model/calls.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/printed.h"

namespace kv739::test {

absl::Status StartForDataModel(Cluster& cluster) {
  KV739_RETURN_IF_FAILED(cluster.Start());
  const bool ready = Eventually([&] {
    const auto paused = RunCommand(
        {CommandProgram(), "-c", cluster.config(), "rebalance", "pause"});
    return paused.ok() && paused->code == 0;
  });
  if (ready) return absl::OkStatus();
  return absl::DeadlineExceededError(
      "the feature level did not rise, or rebalancing could not be paused");
}

absl::StatusOr<std::unique_ptr<Process>> StartSelf(
    std::vector<std::string> arguments, const std::string& log) {
  ProcessOptions options;
  options.arguments = std::move(arguments);
  options.arguments.insert(options.arguments.begin(), "/proc/self/exe");
  options.output = options.error = log;
  return Process::Start(options);
}

int ReportVerdict(const absl::Status& status) {
  if (!status.ok()) std::printf("%s\n", std::string(status.message()).c_str());
  std::printf("%s\n", status.ok() ? "PASS" : "FAIL");
  return ExitPrinted(status.ok() ? 0 : 1);
}

double PercentileMs(std::vector<absl::Duration> samples, double percent) {
  if (samples.empty()) return 0;
  std::sort(samples.begin(), samples.end());
  const auto rank = static_cast<size_t>(
      std::ceil(static_cast<double>(samples.size()) * percent / 100));
  return absl::ToDoubleMilliseconds(
      samples[std::clamp<size_t>(rank, 1, samples.size()) - 1]);
}

void Workers::Add(std::function<absl::Status()> step, absl::Duration pause) {
  threads_.emplace_back([this, step = std::move(step), pause] {
    while (!stop_) {
      if (const absl::Status status = step(); !status.ok()) {
        const std::lock_guard lock(mutex_);
        status_.Update(status);
        stop_ = true;
      }
      absl::SleepFor(pause);
    }
  });
}

void Workers::Stop() {
  stop_ = true;
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
}

absl::Status Workers::status() const {
  const std::lock_guard lock(mutex_);
  return status_;
}

absl::Status OpenClients(const std::string& config, int count,
                         Clients* clients) {
  for (int i = 0; i < count; ++i) {
    auto client = Client::Open(config, kCallTimeoutMs);
    if (!client.ok()) return client.status();
    clients->push_back(*std::move(client));
  }
  return absl::OkStatus();
}

}  // namespace kv739::test
