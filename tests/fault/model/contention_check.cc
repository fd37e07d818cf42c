// 64 clients increment the same two keys of different groups, and none starves.
#include <algorithm>
#include <atomic>
#include <mutex>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"

namespace kv739::test {
namespace {

class ContentionCheck : public Check {
 public:
  explicit ContentionCheck(const CheckOptions& options) : options_(options) {}

  absl::Status Start() override {
    KV739_RETURN_IF_FAILED(OpenClients(options_.config, kHandles, &clients_));
    for (int i = 0; i < kClients; ++i) {
      workers_.Add([this, i] { return Increment(i); });
    }
    return absl::OkStatus();
  }
  absl::Status Poll() override { return workers_.status(); }
  bool HasEnough() override { return Fewest() >= 2; }
  absl::Status Finish() override {
    workers_.Stop();
    KV739_RETURN_IF_FAILED(workers_.status());
    for (const std::string& key : options_.hot_keys) {
      const Answer answer = clients_[0]->Get(key);
      KV739_RETURN_IF_FAILED(StatusOfCall("get", answer.code));
      if (answer.seen == absl::StrCat(Total())) continue;
      return absl::InternalError(
          absl::StrCat(key, " is ", answer.seen.value_or("missing")));
    }
    if (Fewest() * kClients * 10 >= Total()) return absl::OkStatus();
    return absl::InternalError("a client got less than a tenth of its share");
  }
  std::string Counts() override {
    const std::lock_guard lock(mutex_);
    return absl::StrCat(
        Total(), " commits, ", Fewest(), " to ",
        std::max_element(commits_.begin(), commits_.end())->load(),
        " per client; the slowest took ", absl::ToInt64Milliseconds(slowest_),
        " ms");
  }

 private:
  static constexpr int kClients = 64;
  // A handle for each would spend a small machine's CPU on connections.
  static constexpr int kHandles = 4;

  int Fewest() const {
    return *std::min_element(commits_.begin(), commits_.end());
  }
  int Total() const {
    return std::accumulate(commits_.begin(), commits_.end(), 0);
  }

  // Half of the clients name the keys in the opposite order, which makes the
  // other group their coordinator.
  absl::Status Increment(int client) {
    const absl::Duration begin = Elapsed();
    const auto result = Txn()
                            .Increment(options_.hot_keys[client % 2])
                            .Increment(options_.hot_keys[1 - client % 2])
                            .Commit(clients_[client % kHandles]->handle());
    if (!result.ok()) return result.status();
    if (result->steps.at(0).value != result->steps.at(1).value) {
      return absl::InternalError(
          absl::StrCat("the counters differ: ", result->steps[0].value, " and ",
                       result->steps[1].value));
    }
    ++commits_[client];
    const std::lock_guard lock(mutex_);
    slowest_ = std::max(slowest_, Elapsed() - begin);
    return absl::OkStatus();
  }

  const CheckOptions& options_;
  Clients clients_;
  std::array<std::atomic<int>, kClients> commits_ = {};
  std::mutex mutex_;
  absl::Duration slowest_;
  Workers workers_;
};

}  // namespace

std::unique_ptr<Check> NewContentionCheck(const CheckOptions& options) {
  return std::make_unique<ContentionCheck>(options);
}

}  // namespace kv739::test
