#include "server/frontend/redis/engine/requests.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace kv739::redis {
namespace {

// With less, a write to a healthy cluster could end with an unknown outcome.
constexpr absl::Duration kLeastRequestTime = absl::Milliseconds(150);

bool CanGoAlone(const kv::Transaction& transaction, bool needs_results) {
  if (transaction.size() != 1 || !transaction.comparisons.empty()) return false;
  const kv::Action action = transaction.branches[kv::kThen].front().action;
  return action == kv::Action::kGet || action == kv::Action::kIncrement ||
         (action == kv::Action::kPut && !needs_results);
}

TransactionOutcome OutcomeOfStep(kv::Result result) {
  if (!result.ok()) return {std::move(result)};
  TransactionOutcome outcome;
  outcome.result.succeeded = true;
  outcome.result.results.push_back({std::move(result.item()), result.found});
  return outcome;
}

TransactionOutcome OutcomeOfTransaction(kv::Result result) {
  if (!result.ok()) return {std::move(result)};
  return {{}, std::move(*result.transaction)};
}

struct KeyFetch {
  Backend* backend = nullptr;
  std::shared_ptr<const Identity> identity;
  std::vector<std::string> keys;  // that remain; the last ones are next
  absl::Duration deadline;
  absl::AnyInvocable<bool(size_t)> may_hold;
  absl::AnyInvocable<void(FetchedKeys)> done;
  size_t part_size = kv::kMaxTransactionSteps;
  size_t bytes = 0;
  FetchedKeys fetched;
};

void FetchPart(std::unique_ptr<KeyFetch> fetch);

void OnFetchedPart(std::unique_ptr<KeyFetch> fetch,
                   TransactionOutcome outcome) {
  FetchedKeys& fetched = fetch->fetched;
  if (outcome.failure.code == kv::Code::kValueTooLarge &&
      fetch->part_size > 1) {
    fetch->part_size = std::max<size_t>(fetch->part_size / 8, 1);
    fetched.atomic = false;
    return FetchPart(std::move(fetch));
  }
  fetched.failure = std::move(outcome.failure);
  for (kv::StepResult& read : outcome.result.results) {
    fetch->bytes += read.value.size();
    if (!fetch->may_hold) std::string().swap(read.value);
    fetched.states[fetch->keys.back()] = KeyState::Of(std::move(read));
    fetch->keys.pop_back();
  }
  if (fetch->bytes > kv::kMaxTransactionDataBytes) {
    fetched.failure = TooMuchData(kv::kMaxTransactionDataBytes);
  }
  fetched.stopped = fetch->may_hold && !fetch->may_hold(fetch->bytes);
  if (!fetched.failure.ok() || fetched.stopped || fetch->keys.empty()) {
    return fetch->done(std::move(fetched));
  }
  FetchPart(std::move(fetch));
}

void FetchPart(std::unique_ptr<KeyFetch> fetch) {
  KeyFetch& state = *fetch;
  state.part_size = std::min(state.part_size, state.keys.size());
  kv::Transaction reads;
  reads.branches[kv::kThen].reserve(state.part_size);
  for (size_t n = 1; n <= state.part_size; ++n) {
    reads.branches[kv::kThen].push_back(
        {kv::Action::kGet, state.keys[state.keys.size() - n]});
  }
  RunTransaction(
      state.backend, *state.identity, std::move(reads),
      /*needs_results=*/true, state.deadline,
      [fetch = std::move(fetch)](TransactionOutcome outcome) mutable {
        OnFetchedPart(std::move(fetch), std::move(outcome));
      });
}

}  // namespace

void RunTransaction(Backend* backend, const Identity& identity,
                    kv::Transaction transaction, bool needs_results,
                    absl::Duration deadline,
                    absl::AnyInvocable<void(TransactionOutcome)> done) {
  const absl::Duration time_left =
      std::max(deadline - backend->MonotonicTime(), kLeastRequestTime);
  std::vector<kv::Step>& steps = transaction.branches[kv::kThen];
  if (CanGoAlone(transaction, needs_results)) {
    kv::Request request{std::move(steps.front())};
    if (request.action == kv::Action::kPut) {
      request.options.Set(kv::Option::kBlind);
    }
    return backend->Execute(
        identity.sender, std::move(request), time_left,
        [done = std::move(done)](kv::Result result) mutable {
          done(OutcomeOfStep(std::move(result)));
        });
  }
  absl::StatusOr<kv::Request> request = kv::TransactionRequest(transaction);
  if (!request.ok()) {
    return backend->Post(
        [done = std::move(done), status = request.status()]() mutable {
          done({kv::Failure(kv::Code::kInvalidArgument,
                            std::string(status.message()))});
        });
  }
  backend->Execute(identity.sender, *std::move(request), time_left,
                   [done = std::move(done)](kv::Result result) mutable {
                     done(OutcomeOfTransaction(std::move(result)));
                   });
}

kv::Result TooMuchData(size_t limit) {
  return kv::Failure(kv::Code::kValueTooLarge,
                     absl::StrCat("the keys hold more than ", limit >> 20,
                                  " MiB; use fewer keys at once"));
}

void FetchKeys(Backend* backend, std::shared_ptr<const Identity> identity,
               std::vector<std::string> keys, absl::Duration deadline,
               absl::AnyInvocable<bool(size_t)> may_hold,
               absl::AnyInvocable<void(FetchedKeys)> done) {
  FetchPart(std::make_unique<KeyFetch>(
      KeyFetch{backend, std::move(identity), std::move(keys), deadline,
               std::move(may_hold), std::move(done)}));
}

}  // namespace kv739::redis
