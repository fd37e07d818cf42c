#include "tests/simulation/machine/sim_script_pool.h"

#include <condition_variable>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/base/invariant.h"
#include "server/redis/script/script_pass.h"

namespace kv739::world {

class SimScriptPool::Thread final : public redis::ScriptRunner,
                                    public redis::ScriptInterpreter {
 public:
  explicit Thread(absl::AnyInvocable<void(redis::ScriptRunner&)> task)
      : thread_([this, task = std::move(task)]() mutable {
          WaitForTurn(true);
          std::exchange(task, nullptr)(*this);
          ended_ = true;
          GiveTurn(false);
        }) {}
  ~Thread() override {
    stopping_ = true;
    while (!Continue()) {
    }
    thread_.join();
  }

  // Runs it up to its next wait, if it can. True once it has ended.
  bool Continue() {
    if (ended_) return true;
    if (!stopping_ && awaited_ != nullptr && !awaited_->HasBeenNotified())
      return false;
    GiveTurn(true);
    WaitForTurn(false);
    return ended_;
  }

  bool Await(const server::Notification& done) override {
    awaited_ = &done;
    GiveTurn(false);
    WaitForTurn(true);
    return !stopping_;
  }
  absl::Status Evaluate(absl::string_view request, Handler handler,
                        absl::FunctionRef<bool()> /*may_run*/) override {
    std::optional<std::string> answer;
    redis::ServeScriptPass(request, this,
                           [&](redis::ScriptMessageKind kind,
                               absl::string_view payload) -> absl::string_view {
                             answer = handler(kind, payload);
                             KV739_KV_CHECK(answer.has_value(),
                                            "a script's message is rejected");
                             return *answer;
                           });
    return absl::OkStatus();
  }
  absl::Status Compile(const redis::Script& /*script*/) override {
    return absl::OkStatus();
  }

  bool Has(const std::string& /*sha*/) const override { return true; }
  absl::Duration MonotonicTime() const override { return {}; }
  absl::StatusOr<std::string> Run(const redis::Script& /*script*/,
                                  absl::Span<const std::string> keys,
                                  absl::Span<const std::string> arguments,
                                  redis::Protocol protocol, uint64_t /*seed*/,
                                  CallCommand call) override {
    call({"LINDEX", keys[0], "5"}, protocol);
    const std::vector<std::string> lines =
        absl::StrSplit(call({"GET", arguments[0]}, protocol), "\r\n");
    const std::string next =
        absl::StrCat(redis::ParseInteger(lines[1]).value_or(0) + 1);
    call({"SET", arguments[0], next}, protocol);
    return absl::StrCat(":", next, "\r\n");
  }

 private:
  void GiveTurn(bool to_thread) {
    const std::lock_guard lock(mutex_);
    has_turn_ = to_thread;
    changed_.notify_all();
  }
  void WaitForTurn(bool as_thread) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return has_turn_ == as_thread; });
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  bool has_turn_ = false;
  const server::Notification* awaited_ = nullptr;
  bool stopping_ = false;
  bool ended_ = false;
  std::thread thread_;
};

SimScriptPool::SimScriptPool(redis::Backend* backend) : backend_(backend) {}
SimScriptPool::~SimScriptPool() = default;

void SimScriptPool::Post(absl::AnyInvocable<void(redis::ScriptRunner&)> task) {
  backend_->Post([this, task = std::move(task)]() mutable {
    threads_.push_back(std::make_unique<Thread>(std::move(task)));
  });
}

void SimScriptPool::Resume() {
  threads_.remove_if([](const auto& thread) { return thread->Continue(); });
}

void SimScriptPool::Stop() { threads_.clear(); }

}  // namespace kv739::world
