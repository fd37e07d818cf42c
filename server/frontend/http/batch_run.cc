#include "server/frontend/http/batch_run.h"

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "client/admin/report/value_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/batch_schedule.h"

namespace kv739::gateway {
namespace {

// Of all values that one response has; the others must be read separately.
constexpr size_t kMaxAnswerBytes = 8 << 20;
// No operation starts later. With the timeout of the last one it is shorter
// than http::Limits::answer_time.
constexpr absl::Duration kStartWithin = absl::Seconds(9);

std::string FailedResult(absl::string_view code, absl::string_view message) {
  return JsonText(
      {{"code", std::string(code)}, {"message", std::string(message)}});
}

absl::string_view ValueRead(BatchOp op, const KeyAnswer& answer) {
  if (op != BatchOp::kGet || answer.code != 0) return {};
  size_t length = 0;
  const char* const value = kv739_result_value(answer.result, &length);
  return {value, length};
}

std::string ResultOf(BatchOp op, const KeyAnswer& answer) {
  if (answer.code < 0) {
    return FailedResult(FailureWord(answer.code), answer.problem);
  }
  const bool found = kv739_result_found(answer.result) != 0;
  const bool differs =
      (op == BatchOp::kCas || op == BatchOp::kDeleteIf) && answer.code == 1;
  Json json = {{"code", differs ? "version_differs" : "ok"}};
  if (op == BatchOp::kGet) {
    if (!found) return JsonText({{"code", "no_such_key"}});
    json["value"] = admin::ValueJson(ValueRead(op, answer));
  } else if (op != BatchOp::kSet && !differs) {
    json["existed"] = found;
  }
  if (differs || (op != BatchOp::kDelete && op != BatchOp::kDeleteIf)) {
    AddVersion(kv739_result_version(answer.result), &json);
  }
  return JsonText(json);
}

// Threads: any. No lock is held during a call of the client, which may call
// back at once.
class BatchRun : public std::enable_shared_from_this<BatchRun> {
 public:
  BatchRun(KeyClient client, std::vector<BatchItem> items,
           std::shared_ptr<http::MemoryBudget> memory, http::Reply reply)
      : client_(std::move(client)),
        items_(std::move(items)),
        memory_(std::move(memory)),
        start_by_(server::MonotonicTime() + kStartWithin),
        reply_(std::move(reply)),
        schedule_(items_),
        results_(items_.size()),
        uncertain_(items_.size()) {}

  // Starts what may start, and replies after the last result.
  void Advance() {
    std::unique_lock lock(mutex_);
    // One thread at a time; this also keeps callbacks from nesting.
    if (std::exchange(advancing_, true)) return;
    while (const std::optional<size_t> next = schedule_.Next()) {
      results_[*next] = WhyNotStarted(*next);
      if (!results_[*next].empty()) {
        schedule_.Finish(*next);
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
    if (uncertain_[schedule_.KeyOf(i)]) {
      return FailedResult(FailureWord(KV739_E_UNAVAILABLE),
                          "not started, because the outcome of an earlier "
                          "write to this key is unknown");
    }
    if (items_[i].op == BatchOp::kGet && !full_.empty()) return full_;
    if (server::MonotonicTime() < start_by_) return "";
    return FailedResult(FailureWord(KV739_E_TIMEOUT),
                        "not started, because the batch took too long");
  }

  void Start(size_t i) {
    const BatchItem& item = items_[i];
    KeyClient::Done done = [self = shared_from_this(),
                            i](const KeyAnswer& answer) {
      self->Record(i, answer);
      self->Advance();
    };
    switch (item.op) {
      case BatchOp::kGet:
        return client_.Get(item.key, std::move(done));
      case BatchOp::kPut:
        return client_.Put(item.key, item.value, std::move(done));
      case BatchOp::kSet:
        return client_.Set(item.key, item.value, std::move(done));
      case BatchOp::kCas:
        return client_.Cas(item.key, item.expected, item.value,
                           std::move(done));
      case BatchOp::kDelete:
        return client_.Delete(item.key, std::move(done));
      case BatchOp::kDeleteIf:
        return client_.DeleteIf(item.key, item.expected, std::move(done));
      case BatchOp::kAppend:
        return client_.Append(item.key, item.value, std::move(done));
    }
  }

  void Record(size_t i, const KeyAnswer& answer) {
    const BatchOp op = items_[i].op;
    const size_t length = ValueRead(op, answer).size();
    const std::lock_guard lock(mutex_);
    value_bytes_ += length;
    if (value_bytes_ > kMaxAnswerBytes && full_.empty()) {
      full_ = FailedResult(
          "answer_too_long",
          absl::StrCat("the values in one batch response are limited to ",
                       kMaxAnswerBytes, " bytes"));
    }
    std::string result;
    if (length == 0 || full_.empty()) result = ResultOf(op, answer);
    if (length > 0 && full_.empty()) Charge(result.size());
    results_[i] = length > 0 && !full_.empty() ? full_ : std::move(result);
    // It could take effect after a later operation on its key.
    if (answer.code == KV739_E_UNKNOWN) uncertain_[schedule_.KeyOf(i)] = true;
    schedule_.Finish(i);
  }

  // mutex_ is held.
  void Charge(size_t bytes) {
    charged_bytes_ += bytes;
    if (charged_bytes_ > http::kUncountedBytes &&
        !memory_->TryGrow(&lease_, charged_bytes_)) {
      full_ = FailedResult(FailureWord(KV739_E_OVERLOADED),
                           "too many large responses are waiting to be sent");
    }
  }

  // All operations have finished.
  http::Response TakeResponse() {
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
  const std::vector<BatchItem> items_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  const absl::Time start_by_;
  http::Reply reply_;

  std::mutex mutex_;  // guards what follows
  BatchSchedule schedule_;
  bool advancing_ = false;
  std::vector<std::string> results_;  // as JSON
  std::vector<bool> uncertain_;       // by key: a write's outcome is unknown
  size_t value_bytes_ = 0;
  size_t charged_bytes_ = 0;  // of the results that have values
  http::MemoryBudget::Lease lease_;
  std::string full_;  // not empty: the result of all further gets
};

}  // namespace

void RunBatch(const KeyClient& client, std::vector<BatchItem> items,
              std::shared_ptr<http::MemoryBudget> memory, http::Reply reply) {
  std::make_shared<BatchRun>(client, std::move(items), std::move(memory),
                             std::move(reply))
      ->Advance();
}

}  // namespace kv739::gateway
