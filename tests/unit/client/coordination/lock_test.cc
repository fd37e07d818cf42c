// A lock on a scripted runtime.
#include "client/coordination/lock.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <utility>

#include "kv/request/feed.h"

namespace kv739::client {
namespace {

// A cluster that accepts the put, and has lost the key afterwards.
class ForgetfulRuntime : public Runtime {
 public:
  // Answers all requests and fires all timers up to `until`.
  void RunUntil(Instant until) {
    now_ = until;
    for (bool progressed = true; std::exchange(progressed, false);) {
      for (const auto& operation : std::exchange(pending_, {})) {
        if (operation->deadline > now_) {
          pending_.push_back(operation);
          continue;
        }
        progressed = true;
        operation->Finished();
      }
    }
  }
  void DropAll() { std::exchange(pending_, {}); }

  Instant Time() const override { return now_; }
  Instant DeadlineIn(int /*timeout_ms*/) const override {
    return now_ + 5000 * kMillisecond;
  }
  int Submit(const std::shared_ptr<Operation>& operation) override {
    kv::Result& result = operation->result;
    result = {};
    if (operation->request.IsScan()) {
      result.page = std::make_shared<kv::ScanPage>(
          kv::ScanPage{.group = raft::GroupId(0), .serial = kVersion});
    } else if (operation->request.action == kv::Action::kWatch) {
      kv::AppendFeedAnswer({.group = raft::GroupId(0),
                            .map_epoch = 1,
                            .topology = kv::Topology{1,
                                                     kv::SlotFunction::kHash,
                                                     raft::GroupId(1),
                                                     {{raft::GroupId(0)}}},
                            .serial = kVersion},
                           &result.value);
    } else {
      result.swapped = true;
      result.version = kVersion;
    }
    operation->deadline = now_ + operation->request.wait_ms * kMillisecond;
    return StartTimer(operation) ? KV739_OK : KV739_E_CLOSED;
  }
  bool Deliver(std::shared_ptr<Operation> operation) override {
    operation->deadline = now_;
    return StartTimer(std::move(operation));
  }
  bool StartTimer(std::shared_ptr<Operation> timer) override {
    pending_.push_back(std::move(timer));
    return true;
  }
  void CancelTimer(const std::shared_ptr<Operation>& timer) override {
    std::erase(pending_, timer);
  }
  bool closed() const override { return false; }
  bool has_namespace() const override { return false; }

 private:
  static constexpr kv::Version kVersion = 7;

  Instant now_ = 0;
  std::deque<std::shared_ptr<Operation>> pending_;
};

TEST(LockTest, AHolderLearnsOfADeletionBeforeItsNextRenewal) {
  const auto runtime = std::make_shared<ForgetfulRuntime>();
  const auto lock = std::make_shared<Lock>(
      runtime, Lock::Options{.put = {{kv::Action::kPut, "lock", "holder"}},
                             .ttl_ms = 3'600'000,
                             .wait_until = 0});
  ASSERT_TRUE(lock->Begin());
  runtime->RunUntil(0);
  EXPECT_TRUE(lock->IsHeld());
  runtime->RunUntil(1000 * kMillisecond);
  EXPECT_FALSE(lock->IsHeld());
  lock->Release(kNever, [](const Outcome& /*any*/) {});
  runtime->RunUntil(runtime->Time());
  runtime->DropAll();
}

}  // namespace
}  // namespace kv739::client
