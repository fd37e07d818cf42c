#include "client/transact.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/now.h"
#include "kv/base/plural.h"

namespace kv739::client {
namespace {

// The longest pause after a conflict, in latencies of the failed commit. It
// doubles twice.
constexpr int kConflictPauseFactor = 32;
// Beyond this, the factor is 4, so that the keys are not idle after a burst.
constexpr Instant kLongConflictPause = 2000 * kMillisecond;

// Of the commits that compete for a key only one succeeds, so retries must be
// rare. The latency of a commit grows with the
// queue for its keys, and the pause grows with the latency. Pauses shrink
// towards the deadline, which gives old callers more attempts than young ones.
class TransactLoop {
 public:
  TransactLoop(Client* client, const std::vector<std::string>& keys,
               Compute compute, Instant deadline)
      : client_(client), compute_(compute), deadline_(deadline) {
    for (const std::string& key : keys) gets_.push_back({.key = key});
  }

  Outcome Run(std::shared_ptr<Operation>* commit) {
    while (true) {
      std::vector<kv::StepResult> values;
      Outcome outcome = Read(&values);
      if (outcome.code < 0) return outcome;
      std::vector<kv::Step> steps;
      outcome = compute_(values, &steps);
      if (outcome.code != 0 || steps.empty()) return outcome;
      outcome = Send(CommitOf(values, std::move(steps)));
      if (outcome.code == 0) *commit = last_;
      if (outcome.code <= 0) return outcome;
      if (!Pause()) return ClientClosed();
      ++conflicts_;
    }
  }

 private:
  Outcome Read(std::vector<kv::StepResult>* values) {
    kv::Transaction read;
    read.branches[kv::kThen] = gets_;
    Outcome outcome = Send(read);
    if (outcome.code < 0) return outcome;
    *values = std::move(last_->result.transaction->results);
    return {};
  }

  kv::Transaction CommitOf(const std::vector<kv::StepResult>& values,
                           std::vector<kv::Step> steps) const {
    using Kind = kv::Comparison::Kind;
    kv::Transaction commit;
    for (size_t n = 0; n < gets_.size(); ++n) {
      const std::string& key = gets_[n].key;
      commit.comparisons.push_back({Kind::kVersion, key, values[n].version});
      if (!values[n].found) continue;
      commit.comparisons.push_back({Kind::kExpiry, key, values[n].expiry});
    }
    commit.branches[kv::kThen] = std::move(steps);
    return commit;
  }

  Outcome Send(const kv::Transaction& transaction) {
    absl::StatusOr<kv::Request> request = kv::TransactionRequest(transaction);
    if (!request.ok()) {
      return {KV739_E_INVALID, std::string(request.status().message())};
    }
    const Instant start = Now();
    // A commit that the deadline cuts off would have an unknown outcome.
    if (start + (conflicts_ > 0 ? latency_ : 0) >= deadline_) {
      return {KV739_E_TIMEOUT,
              absl::StrCat("deadline exceeded, nothing took effect; ",
                           kv::Counted(conflicts_, "commit"),
                           " failed because the keys had changed")};
    }
    auto operation = std::make_shared<SyncOperation>(*std::move(request));
    operation->deadline = deadline_;
    client_->SubmitAndWait(operation);
    latency_ = Now() - start;
    last_ = std::move(operation);
    return OutcomeOf(*last_);
  }

  // False if the client was closed.
  bool Pause() {
    thread_local std::minstd_rand random{std::random_device()()};
    const Instant scaled = (kConflictPauseFactor * latency_)
                           << std::min(conflicts_, 2);
    window_ =
        std::max({window_, std::min(scaled, kLongConflictPause), 4 * latency_});
    const Instant longest =
        std::clamp<Instant>((deadline_ - Now()) / 3, 0, window_);
    const Instant pause =
        std::uniform_int_distribution<Instant>(0, longest)(random);
    return client_->PauseFor(std::chrono::milliseconds(pause / kMillisecond));
  }

  Client* const client_;
  const Compute compute_;
  const Instant deadline_;
  std::vector<kv::Step> gets_;
  std::shared_ptr<Operation> last_;
  Instant latency_ = 0;  // of `last_`
  Instant window_ = 0;   // the longest pause
  int conflicts_ = 0;
};

}  // namespace

Outcome Transact(Client* client, const std::vector<std::string>& keys,
                 Compute compute, Instant deadline,
                 std::shared_ptr<Operation>* commit) {
  return TransactLoop(client, keys, compute, deadline).Run(commit);
}

}  // namespace kv739::client
