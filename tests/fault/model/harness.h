// What the programs that test and measure the data model share.
#ifndef KV739_TESTS_FAULT_MODEL_HARNESS_H_
#define KV739_TESTS_FAULT_MODEL_HARNESS_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tests/support/process/client.h"
#include "tests/support/process/process.h"

namespace kv739::test {

class Cluster;

// Since an arbitrary point, by the monotonic clock.
inline absl::Duration Elapsed() {
  return absl::FromChrono(std::chrono::steady_clock::now().time_since_epoch());
}

// Starts the cluster, waits for the feature level of the data model, and pauses
// automatic rebalancing.
absl::Status StartForDataModel(Cluster& cluster);

// Runs this program again. Its standard output and error go to `log`.
absl::StatusOr<std::unique_ptr<Process>> StartSelf(
    std::vector<std::string> arguments, const std::string& log);

// Prints the error and PASS or FAIL, and returns the exit status.
int ReportVerdict(const absl::Status& status);

// In milliseconds; 0 if there are no samples.
double PercentileMs(std::vector<absl::Duration> samples, double percent);

// Threads that each repeat a step until Stop() or until one step fails.
class Workers {
 public:
  ~Workers() { Stop(); }

  void Add(std::function<absl::Status()> step,
           absl::Duration pause = absl::ZeroDuration());
  // Waits for the steps in progress.
  void Stop();
  absl::Status status() const;  // the first failure

 private:
  std::atomic<bool> stop_ = false;
  mutable std::mutex mutex_;
  absl::Status status_;
  std::vector<std::thread> threads_;
};

using Clients = std::vector<std::unique_ptr<Client>>;
absl::Status OpenClients(const std::string& config, int count,
                         Clients* clients);

}  // namespace kv739::test

#endif  // KV739_TESTS_FAULT_MODEL_HARNESS_H_
