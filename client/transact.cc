#include "client/transact.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/now.h"

namespace kv739::client {
namespace {

constexpr Instant kMaxConflictPause = 500 * kMillisecond;
constexpr int kMaxCommitsInARound = 4;

// A round reads the keys and tries to commit a few times in a row, each time
// with the values that the failed commit has returned. That takes one round
// trip, while the last winner needs two, so callers that have lost are
// preferred. Later rounds have more commits, and pauses between rounds shrink
// towards the deadline, so that old callers are preferred to young ones.
class TransactLoop {
 public:
  TransactLoop(Client* client, const std::vector<std::string>& keys,
               Compute compute, Instant deadline)
      : client_(client), compute_(compute), deadline_(deadline) {
    for (const std::string& key : keys) gets_.push_back({.key = key});
  }

  Outcome Run(std::shared_ptr<Operation>* commit) {
    for (int round = 0;; ++round) {
      Outcome outcome = Read();
      if (outcome.code < 0) return outcome;
      for (int left = std::min(round + 2, kMaxCommitsInARound); left > 0;
           --left) {
        std::vector<kv::Step> steps;
        outcome = compute_(values_, &steps);
        if (outcome.code != 0 || steps.empty()) return outcome;
        const bool rereads =
            left > 1 && steps.size() + gets_.size() <= kv::kMaxTransactionSteps;
        outcome = Send(CommitOf(std::move(steps), rereads));
        if (outcome.code == 0) *commit = last_;
        if (outcome.code <= 0) return outcome;
        ++conflicts_;
        if (!rereads) break;
        outcome = TakeValues();
        if (outcome.code < 0) return outcome;
      }
      if (!Pause(round)) return ClientClosed();
    }
  }

 private:
  Outcome Read() {
    kv::Transaction read;
    read.branches[kv::kThen] = gets_;
    const Outcome outcome = Send(read);
    return outcome.code < 0 ? outcome : TakeValues();
  }

  kv::Transaction CommitOf(std::vector<kv::Step> steps, bool rereads) const {
    using Kind = kv::Comparison::Kind;
    kv::Transaction commit;
    for (size_t n = 0; n < gets_.size(); ++n) {
      const std::string& key = gets_[n].key;
      commit.comparisons.push_back({Kind::kVersion, key, values_[n].version});
      if (!values_[n].found) continue;
      commit.comparisons.push_back({Kind::kExpiry, key, values_[n].expiry});
    }
    commit.branches[kv::kThen] = std::move(steps);
    if (rereads) commit.branches[kv::kElse] = gets_;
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
      return {
          KV739_E_TIMEOUT,
          absl::StrCat("deadline exceeded, nothing took effect; ", conflicts_,
                       " commits failed because the keys had changed")};
    }
    auto operation = std::make_shared<SyncOperation>(*std::move(request));
    operation->deadline = deadline_;
    client_->SubmitAndWait(operation);
    latency_ = Now() - start;
    last_ = std::move(operation);
    return OutcomeOf(*last_);
  }

  Outcome TakeValues() {
    auto decoded = kv::DecodeTransactionResult(last_->result.value);
    if (!decoded.ok() || decoded->results.size() != gets_.size()) {
      return {KV739_E_INTERNAL, "a server sent a malformed transaction result"};
    }
    values_ = std::move(decoded->results);
    return {};
  }

  // False if the client was closed.
  bool Pause(int round) {
    thread_local std::minstd_rand random{std::random_device()()};
    const Instant longest =
        std::min({latency_ << std::min(round + 2, 16), kMaxConflictPause,
                  std::max<Instant>(deadline_ - Now(), 0) / 8});
    const Instant pause =
        std::uniform_int_distribution<Instant>(0, longest)(random);
    return client_->PauseFor(std::chrono::milliseconds(pause / kMillisecond));
  }

  Client* const client_;
  const Compute compute_;
  const Instant deadline_;
  std::vector<kv::Step> gets_;
  std::vector<kv::StepResult> values_;
  std::shared_ptr<Operation> last_;
  Instant latency_ = 0;  // of `last_`
  int conflicts_ = 0;
};

}  // namespace

Outcome Transact(Client* client, const std::vector<std::string>& keys,
                 Compute compute, Instant deadline,
                 std::shared_ptr<Operation>* commit) {
  return TransactLoop(client, keys, compute, deadline).Run(commit);
}

}  // namespace kv739::client
