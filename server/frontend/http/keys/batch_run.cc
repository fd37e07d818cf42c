#include "server/frontend/http/keys/batch_run.h"

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "kv/request/batch_run.h"
#include "kv/text/operation_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {
namespace {

// Of all values that one response has; the others must be read separately.
constexpr size_t kMaxAnswerBytes = 8 << 20;
// No operation starts later. With the timeout of the last one it is shorter
// than http::Limits::answer_time.
constexpr absl::Duration kStartWithin = absl::Seconds(9);

// In flight at a time. Each may return a value of a megabyte: a get, or the old
// value of a write. Writes get more, since a round of them takes a sync.
constexpr size_t kMaxGets = 32;
constexpr size_t kMaxWrites = 128;

kv::BatchRun::Lane LaneOf(const kv::Request& item) {
  if (item.IsRead()) return kv::BatchRun::kReads;
  return item.IsBlind() ? kv::BatchRun::kBlindWrites : kv::BatchRun::kWrites;
}

// Such a write could take effect after a later operation on its key.
kv::Code SkipAfterUnknown(kv::Code code) {
  return code == kv::Code::kUnknown ? kv::Code::kUnavailable : kv::Code::kOk;
}

std::string FailedResult(absl::string_view code, absl::string_view message) {
  return JsonText(
      {{"code", std::string(code)}, {"message", std::string(message)}});
}

std::string ResultOf(const kv::Request& item, const kv::Result& result) {
  if (!result.ok()) {
    return FailedResult(FailureWord(result.code, result.subcode),
                        result.message);
  }
  if (item.IsConditional() && !result.swapped) {
    Json json = {{"code", "version_differs"}};
    AddVersion(result.version, &json);
    return JsonText(json);
  }
  const bool shows_value = item.IsRead() || item.row().returns_new_value;
  return JsonText(OperationResultJson(
      item, {result.WithValue(shows_value ? result.value : ""), result.found}));
}

// Threads: any. No lock is held during a call of the client, which may call
// back at once.
class BatchCall : public std::enable_shared_from_this<BatchCall> {
 public:
  BatchCall(KeyClient client, std::vector<kv::Request> items,
            std::shared_ptr<http::MemoryBudget> memory, http::Reply reply)
      : client_(std::move(client)),
        items_(std::move(items)),
        memory_(std::move(memory)),
        start_by_(server::MonotonicTime() + kStartWithin),
        reply_(std::move(reply)),
        results_(items_.size()) {
    for (const kv::Request& item : items_)
      schedule_.Add(item.key, LaneOf(item));
  }

  // Starts what may start, and replies after the last result.
  void Advance() {
    std::unique_lock lock(mutex_);
    // One thread at a time; this also keeps callbacks from nesting.
    if (std::exchange(advancing_, true)) return;
    while (const std::optional<size_t> next = schedule_.Next()) {
      results_[*next] = WhyNotStarted(*next);
      if (!results_[*next].empty()) {
        schedule_.End(*next);
        continue;
      }
      lock.unlock();
      Start(*next);
      lock.lock();
    }
    advancing_ = schedule_.done();  // then for good: there is one reply
    if (!advancing_) return;
    lock.unlock();
    reply_(TakeResponse());
  }

 private:
  // The result of an operation that must not start, or "". mutex_ is held.
  std::string WhyNotStarted(size_t i) const {
    if (const std::optional<kv::Result> skipped = schedule_.Skipped(i)) {
      return ResultOf(items_[i], *skipped);
    }
    if (items_[i].IsRead() && !full_.empty()) return full_;
    if (server::MonotonicTime() < start_by_) return "";
    return FailedResult(FailureWord(kv::Code::kTimeout),
                        "not started, because the batch took too long");
  }

  void Start(size_t i) {
    kv::Request item = items_[i];
    item.of_batch = true;
    client_.Execute(
        std::move(item),
        [self = shared_from_this(), i](kv::Result& answer) {
          self->Record(i, answer);
          self->Advance();
        },
        KeyClient::Callback::kSlow);
  }

  void Record(size_t i, const kv::Result& answer) {
    const size_t length = items_[i].IsRead() ? answer.value.size() : 0;
    const std::lock_guard lock(mutex_);
    value_bytes_ += length;
    if (value_bytes_ > kMaxAnswerBytes && full_.empty()) {
      full_ = FailedResult(
          "answer_too_long",
          absl::StrCat("the values in one batch response are limited to ",
                       kMaxAnswerBytes, " bytes"));
    }
    std::string result;
    if (length == 0 || full_.empty()) result = ResultOf(items_[i], answer);
    if (length > 0 && full_.empty()) Charge(result.size());
    results_[i] = length > 0 && !full_.empty() ? full_ : std::move(result);
    if (answer.code == kv::Code::kOverQuota && ++over_quota_ == items_.size()) {
      rejection_ = Failure(answer);
    }
    schedule_.End(i, answer.code);
  }

  // mutex_ is held.
  void Charge(size_t bytes) {
    charged_bytes_ += bytes;
    if (charged_bytes_ > http::kUncountedBytes &&
        !memory_->TryGrow(&lease_, charged_bytes_)) {
      full_ = FailedResult(FailureWord(kv::Code::kOverloaded),
                           "too many large responses are waiting to be sent");
    }
  }

  // All operations have finished.
  http::Response TakeResponse() {
    if (rejection_) return *std::move(rejection_);
    constexpr absl::string_view kBegin = "{\"results\":[";
    constexpr absl::string_view kEnd = "]}";
    size_t size = kBegin.size() + kEnd.size();
    for (const std::string& result : results_) size += result.size() + 1;
    std::string text(kBegin);
    text.reserve(size);
    for (const std::string& result : std::exchange(results_, {})) {
      absl::StrAppend(&text, text.size() > kBegin.size() ? "," : "", result);
    }
    absl::StrAppend(&text, kEnd);
    lease_ = {};
    return JsonTextAnswer(std::move(text));
  }

  const KeyClient client_;
  const std::vector<kv::Request> items_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  const absl::Time start_by_;
  http::Reply reply_;

  std::mutex mutex_;  // guards what follows
  kv::BatchRun schedule_{{{kMaxGets, kMaxWrites, kMaxBatch}, SkipAfterUnknown}};
  bool advancing_ = false;
  std::vector<std::string> results_;  // as JSON
  size_t value_bytes_ = 0;
  size_t charged_bytes_ = 0;  // of the results that have values
  http::MemoryBudget::Lease lease_;
  std::string full_;  // not empty: the result of all further gets
  size_t over_quota_ = 0;
  std::optional<http::Response> rejection_;  // if that holds for all operations
};

}  // namespace

void RunBatch(const KeyClient& client, std::vector<kv::Request> items,
              std::shared_ptr<http::MemoryBudget> memory, http::Reply reply) {
  std::make_shared<BatchCall>(client, std::move(items), std::move(memory),
                              std::move(reply))
      ->Advance();
}

}  // namespace kv739::http_frontend
