// Sessions on a FakeBackend. Replies are compared as text, with a space for
// each line break. A script is a list of commands, separated by ";", and
// returns the reply to the last one; the script "stop" hits a limit after them.
// "require" does so if the last reply was 0. "work" takes a second.
#ifndef KV739_TESTS_UNIT_SERVER_REDIS_SESSION_FIXTURE_H_
#define KV739_TESTS_UNIT_SERVER_REDIS_SESSION_FIXTURE_H_

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/frontend/redis/session.h"
#include "server/redis/script/script_pass.h"
#include "server/redis/service.h"
#include "tests/unit/server/redis/fake_backend.h"

namespace kv739::redis {

using Replies = std::vector<std::string>;

class FakeScripts : public ScriptPool,
                    public ScriptRunner,
                    public ScriptInterpreter {
 public:
  explicit FakeScripts(FakeBackend* backend) : backend_(backend) {}

  void Post(absl::AnyInvocable<void(ScriptRunner&)> task) override {
    backend_->Post([this, task = std::move(task)]() mutable { task(*this); });
  }
  absl::Status Evaluate(absl::string_view request, Handler handler,
                        absl::FunctionRef<bool()> /*may_run*/) override {
    std::string answer;
    bool failed = false;
    EXPECT_TRUE(ServeScriptPass(
        request, this,
        [&](ScriptMessageKind kind,
            absl::string_view payload) -> absl::string_view {
          std::string sent(payload);
          if (tamper) tamper(kind, &sent);
          const auto given = failed ? std::nullopt : handler(kind, sent);
          failed = !given;
          return answer = given.value_or("");
        }));
    return failed ? absl::AbortedError("ERR the process failed")
                  : absl::OkStatus();
  }
  bool Has(const std::string& /*sha*/) const override { return false; }
  absl::Duration MonotonicTime() const override { return backend_->time; }
  absl::StatusOr<std::string> Run(const Script& script,
                                  absl::Span<const std::string> /*keys*/,
                                  absl::Span<const std::string> /*arguments*/,
                                  Protocol protocol, uint64_t /*seed*/,
                                  CallCommand call) override {
    std::string reply;
    for (const absl::string_view line : absl::StrSplit(script.body, ';')) {
      if (line == "stop" || (line == "require" && reply == ":0\r\n")) {
        return absl::AbortedError("ERR stopped");
      }
      if (line == "require") continue;
      if (line == "work") backend_->time += absl::Seconds(1);
      reply = call(Arguments(absl::StrSplit(line, ' ')), protocol);
    }
    return reply;
  }
  bool Await(const server::Notification& done) override {
    return backend_->RunUntil([&] { return done.HasBeenNotified(); });
  }
  absl::Status Compile(const Script& script) override {
    return script.body == "malformed" ? absl::AbortedError("ERR malformed")
                                      : absl::OkStatus();
  }

  // Changes what the process sends.
  std::function<void(ScriptMessageKind, std::string*)> tamper;

 private:
  FakeBackend* const backend_;
};

class TestConnection : public Session::Output {
 public:
  TestConnection(Services* services, server::Caller caller) {
    Identity identity;
    identity.sender.requester.caller = std::move(caller);
    services->backend->dispatcher().Authenticate(&identity.sender);
    static uint64_t last_id = 0;
    ClientState client;
    client.id = ++last_id;
    client.initial_identity = std::make_shared<Identity>(std::move(identity));
    session = std::make_shared<Session>(services, std::move(client), this);
  }
  ~TestConnection() override { session->Detach(); }

  void Add(std::string reply) override {
    reply.resize(reply.size() - 2);
    replies.push_back(absl::StrReplaceAll(reply, {{"\r\n", " "}}));
  }
  bool IsFull() const override { return replies.size() >= capacity; }
  void OnProgress() override {}
  void Abort(absl::string_view why) override { replies.emplace_back(why); }
  uint64_t added_bytes() const override { return 1; }
  uint64_t AcknowledgedBytes() override {
    return acknowledges ? UINT64_MAX : 0;
  }

  // One pipeline. Words are separated by spaces; "_" in a word is a space.
  void Send(const std::vector<std::string>& lines) const {
    for (const std::string& line : lines) {
      Arguments words = absl::StrSplit(line, ' ');
      for (std::string& word : words) absl::StrReplaceAll({{"_", " "}}, &word);
      if (words[0] == "EVAL RO") words[0] = "EVAL_RO";
      session->Add({std::move(words)});
    }
    session->Advance();
  }
  Replies Take() { return std::exchange(replies, {}); }

  std::shared_ptr<Session> session;
  Replies replies;
  size_t capacity = SIZE_MAX;
  bool acknowledges = true;
};

// A listener without sockets.
struct TestServer {
  explicit TestServer(FakeBackend* backend, const EngineOptions& options = {})
      : pool(backend), services(backend, &pool, options, &pool) {}
  std::unique_ptr<TestConnection> Connect(server::Caller caller = nullptr) {
    return std::make_unique<TestConnection>(&services, std::move(caller));
  }

  FakeScripts pool;
  Service services;
};

class SessionFixture : public ::testing::Test {
 protected:
  Replies Pipeline(const std::vector<std::string>& lines) {
    backend_.requests.clear();
    connection_->Send(lines);
    backend_.RunUntilIdle();
    return connection_->Take();
  }
  std::string Do(const std::string& line) { return Pipeline({line}).at(0); }

  FakeBackend backend_;
  TestServer server_{&backend_};
  std::unique_ptr<TestConnection> connection_ = server_.Connect();
};

}  // namespace kv739::redis

#endif  // KV739_TESTS_UNIT_SERVER_REDIS_SESSION_FIXTURE_H_
