// The Redis part of request_path: 50 connections without sockets, and Lua
// without its process.
#ifndef KV739_TESTS_BENCHMARK_REDIS_PATH_H_
#define KV739_TESTS_BENCHMARK_REDIS_PATH_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "server/frontend/redis/session.h"
#include "server/redis/script/interpreter.h"
#include "server/redis/script/script_pass.h"
#include "server/redis/service.h"

namespace kv739::world {

class RedisPath final : private redis::ScriptPool,
                        private redis::ScriptRunner,
                        private redis::Session::Output {
 public:
  // `step` runs the backend's next event.
  RedisPath(redis::Backend* backend, redis::EngineOptions options,
            std::function<void()> step)
      : step_(std::move(step)), service_(backend, this, std::move(options)) {
    const auto identity = std::make_shared<redis::Identity>();
    backend->dispatcher().Authenticate(&identity->sender);
    for (size_t n = 0; n < kConnections; ++n) {
      sessions_.push_back(std::make_shared<redis::Session>(
          &service_, redis::ClientState{.initial_identity = identity},
          static_cast<Output*>(this)));
    }
  }

  void Load(const std::string& name) {
    Send(name == "HGET" ? "HSET" : name, name == "EVAL" ? 100 : kElements,
         /*pipeline=*/20);
  }
  void Send(const std::string& name, size_t count, size_t pipeline = 1) {
    for (size_t n = 1; n <= count; ++n) {
      sessions_[n % kConnections]->Add({NextCommand(name)});
      ++unanswered_;
      if (n % (kConnections * pipeline) != 0 && n != count) continue;
      for (const auto& session : sessions_) session->Advance();
      while (unanswered_ > 0) step_();
    }
  }

 private:
  static constexpr size_t kConnections = 50;
  static constexpr size_t kElements = 10'000;

  redis::Arguments NextCommand(const std::string& name) {
    const std::string member =
        absl::StrCat("member:", 100'000'000'000 + ++sent_ * 7919 % kElements);
    const std::string value(100, 'v');
    if (name == "LPUSH") return {name, "list", value};
    if (name == "HSET") return {name, "hash", member, value};
    if (name == "HGET") return {name, "hash", member};
    if (name == "ZADD")
      return {name, "sorted", absl::StrCat(sent_ * 104729 % 99991), member};
    return {name, "return redis.call('INCR', KEYS[1])", "1", member};
  }

  void Post(absl::AnyInvocable<void(ScriptRunner&)> task) override {
    service_.backend->Post(
        [this, task = std::move(task)]() mutable { task(*this); });
  }
  absl::Status Evaluate(absl::string_view request, Handler handler,
                        absl::FunctionRef<bool()> /*may_run*/) override {
    std::string answer;
    redis::ServeScriptPass(request, &lua_,
                           [&](redis::ScriptMessageKind kind,
                               absl::string_view payload) -> absl::string_view {
                             return answer = handler(kind, payload).value();
                           });
    return absl::OkStatus();
  }
  bool Await(const server::Notification& done) override {
    while (!done.HasBeenNotified()) step_();
    return true;
  }
  absl::Status Compile(const redis::Script& /*script*/) override {
    return absl::OkStatus();
  }

  void Add(std::string reply) override {
    KV739_KV_CHECK(reply[0] != '-', reply.c_str());
    --unanswered_;
  }
  bool IsFull() const override { return false; }
  void OnProgress() override {}
  void Abort(absl::string_view /*why*/) override {}
  uint64_t added_bytes() const override { return 0; }
  uint64_t AcknowledgedBytes() override { return UINT64_MAX; }

  const std::function<void()> step_;
  redis::LuaInterpreter lua_{64 << 20, [](absl::string_view) {}};
  redis::Service service_;
  std::deque<std::shared_ptr<redis::Session>> sessions_;
  size_t sent_ = 0;
  size_t unanswered_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_BENCHMARK_REDIS_PATH_H_
