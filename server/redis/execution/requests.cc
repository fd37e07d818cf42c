#include "server/redis/execution/requests.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "kv/base/page_key.h"
#include "raft/planted.h"

namespace kv739::redis {
namespace {

// With less, a write to a healthy cluster could end with an unknown outcome.
constexpr absl::Duration kLeastRequestTime = absl::Milliseconds(150);
constexpr size_t kPagesOfPart = 384;

bool CanGoAlone(const kv::Transaction& transaction, bool needs_results) {
  if (transaction.size() != 1 || !transaction.comparisons.empty()) return false;
  const kv::Action action = transaction.branches[kv::kThen].front().action;
  return action == kv::Action::kGet || action == kv::Action::kIncrement ||
         (action == kv::Action::kPut && !needs_results);
}

bool IsPlainPut(const kv::Step& step) {
  return step.action == kv::Action::kPut && step.options.mask() == 0;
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

// From the last key to the first. A page counts only with the root that it was
// found by.
kv::Transaction ReadsOfKeys(absl::Span<const std::string> keys,
                            const KeyFetch& fetch) {
  kv::Transaction reads;
  reads.branches[kv::kThen].reserve(keys.size());
  std::set<std::string> roots;
  for (auto key = keys.rbegin(); key != keys.rend(); ++key) {
    reads.branches[kv::kThen].push_back({kv::Action::kGet, *key});
    if (auto root = kv::RootOfPage(*key)) roots.insert(*std::move(root));
  }
  if (KV739_PLANTED(Y4_pages_read_without_their_root)) roots.clear();
  for (const std::string& root : roots) {
    const auto read = fetch.roots->find(root);
    reads.comparisons.push_back(
        {kv::Comparison::Kind::kVersion, root,
         read == fetch.roots->end() ? 0 : read->second.version});
  }
  return reads;
}

struct AwaitedResult final : server::ReplySink {
  void Deliver(kv::Result reply) override { result = std::move(reply); }
  void Flush() override { done.Notify(); }

  kv::Result result;
  server::Notification done;
};

// The keys of one group, or without a reservation all keys.
struct FetchLane {
  std::vector<std::string> keys;  // that remain; the last ones are next
  size_t part_size = kv::kMaxTransactionSteps;
  absl::Duration sent_at;
  absl::Duration progress;  // the time of its parts so far
};

class FetchRun : public std::enable_shared_from_this<FetchRun> {
 public:
  FetchRun(Backend* backend, KeyFetch fetch,
           absl::AnyInvocable<void(FetchedKeys)> done)
      : backend_(backend), fetch_(std::move(fetch)), done_(std::move(done)) {}

  void Start() {
    for (std::string& key : fetch_.keys) {
      FetchLane& lane = lanes_[GroupOf(key)];
      if (kv::RootOfPage(key)) lane.part_size = kPagesOfPart;
      lane.keys.push_back(std::move(key));
    }
    const auto first = fetch_.waits_at.empty()
                           ? lanes_.end()
                           : lanes_.find(GroupOf(fetch_.waits_at));
    first == lanes_.end() ? StartLanes() : Send(&first->second, /*waits=*/true);
  }

 private:
  raft::GroupId GroupOf(absl::string_view key) const {
    return fetch_.reservation ? fetch_.reservation->GroupOf(key)
                              : raft::GroupId();
  }
  bool has_ended() const {
    return !fetched_.failure.ok() || fetched_.stopped ||
           !fetched_.conflict.empty();
  }

  void StartLanes() {
    started_ = true;
    for (auto& [group, lane] : lanes_) {
      if (!lane.keys.empty()) Send(&lane, /*waits=*/false);
    }
  }

  void Send(FetchLane* lane, bool waits) {
    lane->part_size = std::min(lane->part_size, lane->keys.size());
    kv::Transaction reads =
        ReadsOfKeys(absl::MakeSpan(lane->keys).last(lane->part_size), fetch_);
    TransactionOptions options{fetch_.deadline + lane->progress};
    if (fetch_.reservation) {
      options.extension = fetch_.reservation->Take(reads.first_key(), waits);
      options.reads_here = GroupOf(reads.first_key()) == fetch_.led_here;
    }
    ++in_flight_;
    lane->sent_at = backend_->MonotonicTime();
    RunTransaction(
        backend_, *fetch_.identity, std::move(reads), options,
        [self = shared_from_this(), lane](TransactionOutcome outcome) {
          self->OnPart(lane, std::move(outcome));
        });
  }

  void OnPart(FetchLane* lane, TransactionOutcome outcome) {
    --in_flight_;
    if (!has_ended()) Add(lane, std::move(outcome));
    if (!has_ended() && !lane->keys.empty()) {
      fetched_.atomic = false;
      lane->progress += backend_->MonotonicTime() - lane->sent_at;
      return Send(lane, /*waits=*/false);
    }
    if (!has_ended() && !started_) StartLanes();
    if (in_flight_ == 0) done_(std::move(fetched_));
  }

  void Add(FetchLane* lane, TransactionOutcome outcome) {
    if (outcome.failure.code == kv::Code::kValueTooLarge &&
        lane->part_size > 1) {
      lane->part_size = std::max<size_t>(lane->part_size / 8, 1);
      return;
    }
    fetched_.failure = std::move(outcome.failure);
    if (!fetched_.failure.ok()) return;
    if (!outcome.result.succeeded) {
      fetched_.conflict = lane->keys.back();
      return;
    }
    fetched_.states.reserve(fetch_.keys.size());
    for (kv::StepResult& read : outcome.result.results) {
      bytes_ += read.value.size();
      if (!fetch_.may_hold) std::string().swap(read.value);
      fetched_.states[lane->keys.back()] = KeyState::Of(std::move(read));
      lane->keys.pop_back();
    }
    fetched_.stopped = fetch_.may_hold && !fetch_.may_hold(bytes_);
  }

  Backend* const backend_;
  KeyFetch fetch_;
  absl::AnyInvocable<void(FetchedKeys)> done_;
  std::map<raft::GroupId, FetchLane> lanes_;
  bool started_ = false;  // all lanes
  size_t in_flight_ = 0;
  size_t bytes_ = 0;
  FetchedKeys fetched_;
};

}  // namespace

absl::Duration TimeLeft(const Backend& backend, absl::Duration deadline) {
  return std::max(deadline - backend.MonotonicTime(), kLeastRequestTime);
}

void RunTransaction(Backend* backend, const Identity& identity,
                    kv::Transaction transaction,
                    const TransactionOptions& options,
                    absl::AnyInvocable<void(TransactionOutcome)> done) {
  const absl::Duration time_left = TimeLeft(*backend, options.deadline);
  const std::optional<kv::Extension>& extension = options.extension;
  std::vector<kv::Step>& steps = transaction.branches[kv::kThen];
  if (!extension && CanGoAlone(transaction, options.needs_results)) {
    kv::Request request{std::move(steps.front())};
    if (request.IsRead() || request.key.size() > kv::kMaxKeyBytes) {
      request.extension = kv::Extend();
    }
    if (request.action == kv::Action::kPut) {
      request.options.Set(kv::Option::kBlind);
    }
    return backend->Execute(
        identity.sender, std::move(request), time_left,
        [done = std::move(done)](kv::Result result) mutable {
          done(OutcomeOfStep(std::move(result)));
        });
  }
  if (!options.needs_results && std::ranges::all_of(steps, IsPlainPut))
    for (kv::Step& put : steps) put.options.Set(kv::Option::kBlind);
  absl::StatusOr<kv::Request> request =
      extension || options.may_meet_roots || !transaction.Writes()
          ? kv::TransactionRequest(
                std::move(transaction),
                kv::Extend(extension.value_or(kv::Extension())))
          : kv::RequestExtendedAsNeeded(transaction);
  if (!request.ok()) {
    return backend->Post(
        [done = std::move(done), status = request.status()]() mutable {
          done({kv::Failure(kv::Code::kInvalidArgument,
                            std::string(status.message()))});
        });
  }
  if (request->IsOfPieces()) request->key = options.home_key;
  request->needs_outcome = options.needs_outcome;
  const auto send = options.reads_here ? &Backend::ReadHere : &Backend::Execute;
  (backend->*send)(identity.sender, *std::move(request), time_left,
                   [done = std::move(done)](kv::Result result) mutable {
                     done(OutcomeOfTransaction(std::move(result)));
                   });
}

void FetchKeys(Backend* backend, KeyFetch fetch,
               absl::AnyInvocable<void(FetchedKeys)> done) {
  std::make_shared<FetchRun>(backend, std::move(fetch), std::move(done))
      ->Start();
}

std::optional<FetchedKeys> FetchKeysHere(Backend* backend,
                                         const KeyFetch& fetch,
                                         ScriptRunner& runner) {
  if (fetch.keys.size() > kPagesOfPart ||
      !std::ranges::all_of(fetch.keys, [&fetch](const std::string& key) {
        return fetch.reservation->GroupOf(key) == fetch.led_here;
      })) {
    return std::nullopt;
  }
  absl::StatusOr<kv::Request> request = kv::TransactionRequest(
      ReadsOfKeys(fetch.keys, fetch),
      kv::Extend(fetch.reservation->With(kv::Extension::Reserve::kTry)));
  if (!request.ok()) return std::nullopt;
  const auto awaited = std::make_shared<AwaitedResult>();
  server::Operation operation{*std::move(request)};
  operation.sink = awaited;
  if (!backend->SubmitHere(fetch.identity->sender, std::move(operation),
                           TimeLeft(*backend, fetch.deadline)) ||
      !runner.Await(awaited->done) || !awaited->result.ok() ||
      !awaited->result.transaction->succeeded) {
    return std::nullopt;
  }
  FetchedKeys fetched;
  auto key = fetch.keys.rbegin();
  for (kv::StepResult& read : awaited->result.transaction->results) {
    fetched.states[*key++] = KeyState::Of(std::move(read));
  }
  return fetched;
}

}  // namespace kv739::redis
