#include "server/frontend/http/keys/range_job.h"

#include <atomic>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/range_query.h"
#include "server/http/error.h"

namespace kv739::http_frontend {
namespace {

// Carries the outcome to the thread of HTTP. It may outlive the producer.
class RangeMailbox final : public server::RangeCaller {
 public:
  struct Outcome {
    kv::Result result;
    server::RangeProgress progress;
  };

  void set_wake(std::function<void()> wake) { wake_ = std::move(wake); }
  void set_state(State state) { state_ = state; }
  std::optional<Outcome> Take() {
    const std::lock_guard lock(mutex_);
    return std::exchange(outcome_, std::nullopt);
  }

  State state() const override { return state_; }
  void OnProgress(const server::RangeProgress& progress) override {
    Post({{}, progress});
  }
  void OnFailure(const kv::Result& failure) override { Post({failure, {}}); }

 private:
  void Post(Outcome outcome) {
    {
      const std::lock_guard lock(mutex_);
      outcome_ = std::move(outcome);
    }
    wake_();
  }

  std::function<void()> wake_;
  std::atomic<State> state_{State::kWaiting};
  std::mutex mutex_;  // guards outcome_
  std::optional<Outcome> outcome_;
};

http::Response DeletionUnknown(absl::string_view why) {
  return http::Error(504, "outcome_unknown", why,
                     "some of the keys may be deleted; repeat the request to "
                     "delete the others");
}

class RangeProducer final : public http::Producer {
 public:
  RangeProducer(KeyClient client, server::RangeTask task)
      : client_(std::move(client)), task_(std::move(task)) {}
  ~RangeProducer() override { mailbox_->set_state(RangeMailbox::State::kGone); }

  void Start(std::function<void()> wake) override {
    mailbox_->set_wake(std::move(wake));
    client_.RunRange(task_, mailbox_);
  }
  void OnHangUp() override {
    mailbox_->set_state(RangeMailbox::State::kLeaving);
  }
  Step Next(bool last) override {
    if (const auto outcome = mailbox_->Take()) return {Answer(*outcome)};
    if (!last) return {};
    return {deletes() ? DeletionUnknown("this server is stopping")
                      : Stopping()};
  }

 private:
  bool deletes() const { return task_.kind == kv::KeyWalk::Kind::kDelete; }

  http::Response Answer(const RangeMailbox::Outcome& outcome) const {
    const kv::Result& result = outcome.result;
    client_.Count(result.code);
    if (result.code == kv::Code::kUnknown && deletes()) {
      return DeletionUnknown(result.message);
    }
    if (!result.ok()) return Failure(result);
    const server::RangeProgress& progress = outcome.progress;
    Json json = Json::object();
    json[deletes() ? "deleted" : "count"] = progress.keys;
    AddContinuation(progress.more, progress.next_key, &json);
    AddRangeMethod(progress.method, &json);
    return JsonAnswer(json);
  }

  const KeyClient client_;
  const server::RangeTask task_;
  const std::shared_ptr<RangeMailbox> mailbox_ =
      std::make_shared<RangeMailbox>();
};

}  // namespace

std::shared_ptr<http::Producer> MakeRangeJob(const KeyClient& client,
                                             server::RangeTask task) {
  return std::make_shared<RangeProducer>(client, std::move(task));
}

}  // namespace kv739::http_frontend
