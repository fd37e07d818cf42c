// Transfers between accounts keep their sum, as read-only transactions see it.
#include <atomic>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"

namespace kv739::test {
namespace {

constexpr int kAccounts = 16;
constexpr int kBalance = 1000;

std::string Account(int i) { return absl::StrCat("account/", i); }

class TransferCheck : public Check {
 public:
  explicit TransferCheck(const CheckOptions& options) : options_(options) {}

  absl::Status Start() override {
    KV739_RETURN_IF_FAILED(OpenClients(options_.config, 2, &clients_));
    Txn open;
    for (int i = 0; i < kAccounts; ++i) {
      open.Set(Account(i), absl::StrCat(kBalance));
    }
    KV739_RETURN_IF_FAILED(open.Commit(clients_[0]->handle()).status());
    for (int i = 0; i < 4; ++i) {
      workers_.Add([this] { return Transfer(); }, options_.pause);
    }
    workers_.Add([this] { return Audit(); }, options_.pause);
    return absl::OkStatus();
  }
  absl::Status Poll() override { return workers_.status(); }
  bool HasEnough() override { return transfers_ >= 50 && audits_ >= 10; }
  absl::Status Finish() override {
    workers_.Stop();
    KV739_RETURN_IF_FAILED(workers_.status());
    return Audit();
  }
  std::string Counts() override {
    return absl::StrCat(transfers_.load(), " transfers in ", attempts_.load(),
                        " attempts, ", audits_.load(), " correct sums");
  }

 private:
  struct Attempt {
    TransferCheck* check;
    std::array<std::string, 2> accounts;
  };

  // Writes whole balances, so that a missed conflict changes the sum.
  static int Compute(void* context, const kv739_result* values,
                     kv739_txn* txn) {
    const auto* attempt = static_cast<Attempt*>(context);
    ++attempt->check->attempts_;
    const int amount = 1 + RandomBelow(100);
    for (size_t i = 0; i < 2; ++i) {
      const std::string balance = absl::StrCat(
          std::atoll(kv739_result_value(kv739_result_at(values, i), nullptr)) +
          (i == 0 ? -amount : amount));
      kv739_request put = {};
      put.struct_size = sizeof put;
      put.action = KV739_ACTION_PUT;
      put.key = {attempt->accounts[i].data(), attempt->accounts[i].size()};
      put.value = {balance.data(), balance.size()};
      kv739_txn_then(txn, &put);
    }
    return 0;
  }

  absl::Status Transfer() {
    const int from = RandomBelow(kAccounts);
    const int to = (from + 1 + RandomBelow(kAccounts - 1)) % kAccounts;
    Attempt attempt = {this, {Account(from), Account(to)}};
    const kv739_slice keys[] = {
        {attempt.accounts[0].data(), attempt.accounts[0].size()},
        {attempt.accounts[1].data(), attempt.accounts[1].size()}};
    KV739_RETURN_IF_FAILED(StatusOfCall(
        "transfer", kv739_client_transact(clients_[0]->handle(), keys, 2,
                                          Compute, &attempt, 0, nullptr)));
    ++transfers_;
    return absl::OkStatus();
  }

  absl::Status Audit() {
    KV739_RETURN_IF_FAILED(CheckSumOfAccounts(clients_[1]->handle()));
    ++audits_;
    return absl::OkStatus();
  }

  const CheckOptions& options_;
  Clients clients_;
  std::atomic<int> attempts_ = 0;
  std::atomic<int> transfers_ = 0;
  std::atomic<int> audits_ = 0;
  Workers workers_;
};

}  // namespace

absl::Status CheckSumOfAccounts(kv739_client* client) {
  Txn read;
  for (int i = 0; i < kAccounts; ++i) read.Get(Account(i));
  const auto result = read.Commit(client);
  if (!result.ok()) return result.status();
  int64_t sum = 0;
  for (const Committed::Step& step : result->steps) {
    sum += std::atoll(step.value.c_str());
  }
  if (sum != kAccounts * kBalance) {
    return absl::InternalError(absl::StrCat(
        "the accounts hold ", sum, " instead of ", kAccounts * kBalance));
  }
  return absl::OkStatus();
}

std::unique_ptr<Check> NewTransferCheck(const CheckOptions& options) {
  return std::make_unique<TransferCheck>(options);
}

}  // namespace kv739::test
