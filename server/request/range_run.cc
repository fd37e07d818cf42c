#include "server/request/range_run.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "server/base/clock.h"
#include "server/request/embedded_client.h"

namespace kv739::server {
namespace {

// No page starts later than this, or than half of the caller's time.
constexpr absl::Duration kRangeRunTime = absl::Seconds(2);

class RangeRun final : public ForwardedCaller,
                       public std::enable_shared_from_this<RangeRun> {
 public:
  RangeRun(const Dispatcher* dispatcher, Sender sender, const RangeTask& task,
           std::shared_ptr<RangeCaller> caller)
      : dispatcher_(dispatcher),
        sender_(std::move(sender)),
        caller_(std::move(caller)),
        options_(task.options),
        start_(task.range.from),
        deadline_(MonotonicTime() + task.time_left),
        last_page_at_(MonotonicTime() +
                      std::min(kRangeRunTime, task.time_left / 2)),
        walk_(task.kind,
              kv::RangeRequest({.from = task.range.from, .to = task.range.to},
                               task.stale)) {}

  // `moved`: the last result has changed the position.
  void Advance(bool moved) {
    if (walk_.done()) return Report();
    const RangeCaller::State state = caller_->state();
    const absl::Time now = MonotonicTime();
    if (state == RangeCaller::State::kGone) {
      return Fail(kv::Failure(kv::Code::kUnavailable,
                              "the caller is no longer waiting"));
    }
    if (moved &&
        (state == RangeCaller::State::kLeaving || now >= last_page_at_)) {
      return Report();
    }
    Operation next{walk_.Next()};
    if (next.IsRange()) next.options = options_;
    // The page has caused a debt, and must be deleted nevertheless.
    sender_.billing = next.IsRange() ? Billing::kLimited : Billing::kCounted;
    dispatcher_->Execute(sender_, std::move(next), shared_from_this(),
                         std::min(deadline_ - now, kDefaultPatience));
  }

  void Deliver(kv::Result result) override {
    const std::string before = position();
    walk_.Add(result) ? Advance(position() != before) : Fail(result);
  }
  void Flush() override {}
  bool IsAwaited() const override {
    return caller_->state() != RangeCaller::State::kGone;
  }
  bool IsQuick() const override { return false; }

 private:
  const std::string& position() const { return walk_.position().from; }

  // What was done goes out, and the next run says what is wrong.
  void Fail(const kv::Result& failure) {
    if (position() != start_ && failure.code != kv::Code::kUnknown)
      return Report();
    caller_->OnFailure(failure);
  }
  void Report() {
    const bool more = !walk_.done();
    // Of a long key, as much as callers can send back.
    const std::string next = position().substr(0, kv::kMaxKeyBytes + 1);
    caller_->OnProgress({walk_.keys(), more, more ? next : "", walk_.method()});
  }

  const Dispatcher* const dispatcher_;
  Sender sender_;
  const std::shared_ptr<RangeCaller> caller_;
  const kv::Options options_;
  const std::string start_;
  const absl::Time deadline_;
  const absl::Time last_page_at_;
  kv::KeyWalk walk_;
};

}  // namespace

void RunRange(const Dispatcher* dispatcher, const Sender& sender,
              const RangeTask& task, std::shared_ptr<RangeCaller> caller) {
  if (task.kind == kv::KeyWalk::Kind::kDelete) {
    const kv::Request deletion{
        {kv::Action::kDelete, std::string(task.range.range_prefix())}};
    if (const std::optional<kv::Result> denial =
            dispatcher->Authorize(sender, deletion)) {
      return caller->OnFailure(*denial);
    }
  }
  std::make_shared<RangeRun>(dispatcher, sender, task, std::move(caller))
      ->Advance(/*moved=*/false);
}

}  // namespace kv739::server
