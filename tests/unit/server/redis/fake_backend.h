// A cluster in memory for the tests of the Redis front end, with a clock that
// only its timers and the test advance. Nothing happens until RunUntilIdle().
#ifndef KV739_TESTS_UNIT_SERVER_REDIS_FAKE_BACKEND_H_
#define KV739_TESTS_UNIT_SERVER_REDIS_FAKE_BACKEND_H_

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "kv/collection/root.h"
#include "kv/format/mutation.h"
#include "kv/request/transaction.h"
#include "kv/transaction/evaluation.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {

class FakeBackend : public Backend {
 public:
  struct Stored {
    std::string bytes;
    kv::Version version = 1;
    kv::Millis expiry = 0;
    kv::ValueType type = kv::ValueType::kBytes;
  };

  explicit FakeBackend(std::shared_ptr<const server::Access> access =
                           std::make_shared<server::Access>())
      : dispatcher_(std::move(access)) {}

  const server::Dispatcher& dispatcher() const override { return dispatcher_; }
  void Execute(const server::Sender& sender, kv::Request request,
               absl::Duration /*time_left*/, Done done) override {
    Post([this, sender, request = std::move(request),
          done = std::move(done)]() mutable {
      using Reserve = kv::Extension::Reserve;
      if (request.reserve() == Reserve::kRenew ||
          request.reserve() == Reserve::kRelease) {
        return done(kv::ResultOfTransaction(kv::kThen, {}));
      }
      if (request.action == kv::Action::kAwait) {
        return Await(request, std::move(done));
      }
      requests.push_back(request);
      std::optional<kv::Result> result = dispatcher_.Authorize(sender, request);
      if (!result && intercept) result = intercept(request);
      if (!result && before_write && request.IsWrite()) {
        if (const absl::Status status = before_write(&request); !status.ok()) {
          result = kv::Failure(kv::Code::kInvalidArgument,
                               std::string(status.message()));
        }
      }
      done(result ? *std::move(result) : Apply(request));
      for (auto& [awaited, answer] : std::exchange(waiting_, {})) {
        Await(awaited, std::move(answer));
      }
    });
  }
  void Post(Task task) override {
    const std::lock_guard lock(mutex_);
    tasks_.push_back(std::move(task));
  }
  void After(absl::Duration delay, Task task) override {
    timers_.emplace(time + delay, std::move(task));
  }
  absl::Duration MonotonicTime() const override {
    return time_per_reading == absl::ZeroDuration() ? time
                                                    : time += time_per_reading;
  }
  absl::Time WallTime() const override {
    ++wall_clock_readings;
    return absl::FromUnixSeconds(2'000'000'000) + time;
  }

  void RunUntilIdle() {
    while (Task task = NextTask()) task();
  }
  // False if nothing is left to do.
  bool RunUntil(absl::FunctionRef<bool()> done) {
    while (!done()) {
      Task task = NextTask();
      if (!task) return false;
      task();
    }
    return true;
  }

  void Put(const std::string& key, std::string bytes) {
    keys[key] = {std::move(bytes), ++version_};
  }

  std::map<std::string, Stored> keys;
  std::vector<kv::Request> requests;
  // May answer a request instead of the cluster.
  std::function<std::optional<kv::Result>(const kv::Request&)> intercept;
  // May change or reject a write, as a leader does.
  std::function<absl::Status(kv::Request*)> before_write;
  mutable absl::Duration time;
  mutable size_t wall_clock_readings = 0;
  absl::Duration time_per_reading;  // so that computing takes time

 private:
  // It never times out.
  void Await(const kv::Request& request, Done done) {
    const kv::StoredValue now = ValueOf(request.key);
    if (!kv::IsCollection(now.type) ||
        now.version == request.As<kv::AwaitedVersion>()->version) {
      waiting_.emplace_back(request, std::move(done));
      return;
    }
    kv::Result result;
    result.version = now.version;
    result.value = keys.at(request.key).bytes;
    done(std::move(result));
  }

  kv::Result ApplyPiece(const kv::Request& request) {
    kv::Transaction& whole = pieces_[request.extension->holder];
    if (request.reserve() == kv::Extension::Reserve::kCommitPieces) {
      kv::Result result = Transact(std::exchange(whole, {}));
      if (result.ok()) result.transaction->results.clear();
      return result;
    }
    const kv::Transaction& piece = *request.As<kv::Transaction>();
    const std::vector<kv::Step>& steps = piece.branches[kv::kThen];
    std::ranges::copy(piece.comparisons, std::back_inserter(whole.comparisons));
    std::ranges::copy(steps, std::back_inserter(whole.branches[kv::kThen]));
    return kv::ResultOfTransaction(
        kv::kThen, {.results = std::vector<kv::StepResult>(steps.size())});
  }

  Task NextTask() {
    const std::lock_guard lock(mutex_);
    Task task;
    if (!tasks_.empty()) {
      task = std::move(tasks_.front());
      tasks_.pop_front();
    } else if (!timers_.empty()) {
      auto timer = timers_.extract(timers_.begin());
      time = std::max(time, timer.key());
      task = std::move(timer.mapped());
    }
    return task;
  }

  kv::Millis now() const { return absl::ToInt64Milliseconds(time); }
  kv::StoredValue ValueOf(absl::string_view key) const {
    const auto found = keys.find(std::string(key));
    if (found == keys.end()) return {};
    const Stored& stored = found->second;
    return {stored.version, stored.bytes, stored.expiry, stored.type};
  }

  void Write(const kv::Step& step) {
    using Effect = kv::Mutation::Effect;
    const kv::StoredValue old = ValueOf(step.key);
    kv::Mutation mutation =
        kv::Mutate(step.action, step.options, step.value, old);
    const kv::Millis expiry = kv::ExpiryAfter(
        step.action, step.options,
        old.exists() ? std::optional(old.expiry) : std::nullopt, now());
    if (mutation.effect == Effect::kRemove) {
      keys.erase(step.key);
    } else if (mutation.effect == Effect::kTouch) {
      keys[step.key].expiry = expiry;
    } else if (mutation.effect != Effect::kNone) {
      keys[step.key] = {mutation.effect == Effect::kStoreOperand
                            ? step.value
                            : mutation.computed,
                        ++version_, expiry,
                        step.options.Has(kv::Option::kHash)
                            ? kv::TypeOfMarkedValue(step.value)
                            : kv::ValueType::kBytes};
    }
  }

  kv::Result Transact(const kv::Transaction& transaction) {
    const auto states = [this](absl::string_view key, bool /*shown*/) {
      return kv::KeyState{ValueOf(key), now()};
    };
    const kv::Branch branch =
        kv::ComparisonsHold(transaction, states) ? kv::kThen : kv::kElse;
    const std::vector<kv::Step>& steps = transaction.branches[branch];
    const kv::BranchOutcome outcome =
        kv::EvaluateBranch(steps, states, version_ + 1);
    for (const kv::Step& step : steps) {
      if (step.IsWrite() && !outcome.rejection) Write(step);
    }
    return kv::ResultOfTransaction(branch, outcome);
  }

  kv::Result Scan(const kv::ScanRequest& scan) const {
    std::map<std::pair<uint32_t, std::string>, const Stored*> ordered;
    for (const auto& [key, stored] : keys) {
      if (absl::StartsWith(key, scan.prefix) && !kv::IsPageKey(key)) {
        ordered[{kv::HashSlotOf(key), key}] = &stored;
      }
    }
    kv::Result result;
    result.page = std::make_shared<kv::ScanPage>();
    kv::ScanPage& page = *result.page;
    page.next_slot = scan.one_slot ? scan.slot + 1 : kv::kSlotCount;
    for (auto at = ordered.lower_bound({scan.slot, scan.from});
         at != ordered.end() && at->first.first < page.next_slot; ++at) {
      if (page.entries.size() == scan.key_limit()) {
        std::tie(page.next_slot, page.next_from) = at->first;
        break;
      }
      page.entries.push_back({{.value = scan.keys_only ? "" : at->second->bytes,
                               .version = at->second->version,
                               .type = at->second->type},
                              at->first.second});
    }
    page.more = page.next_slot < kv::kSlotCount;
    return result;
  }

  kv::Result Apply(const kv::Request& request) {
    std::erase_if(keys, [this](const auto& entry) {
      return entry.second.expiry != 0 && entry.second.expiry < now();
    });
    if (const absl::Status valid = kv::Validate(request); !valid.ok()) {
      return kv::Failure(kv::Code::kInvalidArgument,
                         std::string(valid.message()));
    }
    if (request.IsOfPieces()) return ApplyPiece(request);
    if (request.IsScan()) return Scan(*request.scan);
    if (request.IsTransaction()) {
      return Transact(*request.As<kv::Transaction>());
    }
    if (!request.HasKey()) return kv::Failure(kv::Code::kUnsupported, "fake");
    kv::Transaction alone;
    alone.branches[kv::kThen] = {request};
    if (request.IsConditional()) {
      alone.comparisons = {{kv::Comparison::Kind::kVersion, request.key,
                            request.options.Get(kv::Option::kIfVersion)}};
      alone.branches[kv::kElse] = {{kv::Action::kGet, request.key}};
    }
    kv::Result result = Transact(alone);
    if (!result.ok()) return result;
    kv::StepResult step = result.transaction->results[0];
    result.found = step.found;
    result.version = step.version;
    result.value = std::move(step.value);
    result.ttl_ms = step.ttl_ms;
    result.expiry = step.expiry;
    result.type = step.type;
    return result;
  }

  const server::Dispatcher dispatcher_;
  std::mutex mutex_;
  std::deque<Task> tasks_;
  std::multimap<absl::Duration, Task> timers_;
  std::vector<std::pair<kv::Request, Done>> waiting_;
  kv::Version version_ = 1;
  std::map<uint64_t, kv::Transaction> pieces_;  // by holder
};

}  // namespace kv739::redis

#endif  // KV739_TESTS_UNIT_SERVER_REDIS_FAKE_BACKEND_H_
