// Scripts in real Lua processes. The expected replies are those of Redis 7.0.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <fstream>
#include <functional>
#include <future>
#include <iterator>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/sha1.h"
#include "server/redis/protocol/reply_reader.h"
#include "server/redis/script/confinement.h"
#include "server/redis/script/interpreter.h"
#include "server/redis/script/process_runner.h"
#include "server/redis/script/script_batch.h"
#include "server/redis/script/script_pool.h"

namespace kv739::redis {
namespace {

using ::testing::AllOf;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr ScriptLimits kPatientLimits = {.time = absl::Seconds(60),
                                         .memory_bytes = 8 << 20};

// ECHO returns its arguments, and RAW its argument as the encoded reply.
std::string AnswerTestCall(const Arguments& arguments, Protocol protocol) {
  if (arguments[0] == "raw") return arguments[1];
  Reply reply(protocol);
  if (arguments[0] == "echo") {
    reply.Bulk(absl::StrJoin(arguments.begin() + 1, arguments.end(), " "));
  } else if (arguments[0] == "get") {
    reply.Null();
  } else {
    reply.Error("WRONGTYPE no");
  }
  return reply.Take();
}

const std::vector<std::string>& TestKeys() {
  static const auto* const keys = new std::vector<std::string>{"k1", "k2"};
  return *keys;
}

// In this process, with made-up commands.
std::string RunLua(LuaInterpreter& lua, const std::string& body,
                   Protocol protocol = Protocol::kResp2,
                   ScriptInterpreter::CallCommand call = AnswerTestCall,
                   uint64_t seed = 1) {
  return lua
      .Run({Sha1Hex(body), body}, TestKeys(), {std::string("a\0b", 3)},
           protocol, seed, call)
      .value();
}

// In the runner's process, where no key exists. The reply, or "stopped: " and
// the failure.
std::string RunInProcess(
    ScriptRunner& runner, const std::string& body,
    const std::function<void()>& on_read = [] {}) {
  Call call = FindCommand("eval")->CallWith({"eval", body, "0"}, {}, 1);
  call.script = std::make_shared<Script>(Script{Sha1Hex(body), body});
  const Job job{
      .calls = {call},
      .identity = std::make_shared<Identity>(Identity{{.free = true}})};
  const EngineOptions options;
  KeyStates fetched;
  Workspace keys(&fetched, /*may_defer=*/false, &options);
  Pass pass{
      .options = &options, .keys = &keys, .max_reply_bytes = kMaxReplyBytes};
  const Evaluation evaluation =
      EvaluateScripts({&job, 1}, &pass, fetched, runner, /*services=*/nullptr,
                      [&](const std::vector<std::string>& missing) {
                        on_read();
                        for (const std::string& key : missing)
                          fetched[key] = {};
                        return true;
                      });
  return evaluation.abort
             ? absl::StrCat("stopped: ", evaluation.abort->substr(1))
             : evaluation.replies.at(0);
}

std::string ReadProcFile(const std::string& path) {
  std::ifstream file(absl::StrCat("/proc/", path));
  return {std::istreambuf_iterator<char>(file), {}};
}

class LuaTest : public ::testing::Test {
 protected:
  using Cases = std::vector<std::pair<std::string, std::string>>;

  void SetLimits(const ScriptLimits& limits) {
    runner_ = std::make_unique<ProcessRunner>(limits, &stopping_);
  }
  std::string Eval(const std::string& body,
                   Protocol protocol = Protocol::kResp2) {
    return RunLua(lua_, body, protocol);
  }
  std::string InProcess(const std::string& body) {
    return RunInProcess(*runner_, body);
  }
  void ExpectReplies(const Cases& cases, Protocol protocol = Protocol::kResp2) {
    for (const auto& [body, reply] : cases) {
      EXPECT_EQ(Eval(body, protocol), reply + "\r\n") << body;
    }
  }
  void ExpectErrors(const Cases& cases) {
    for (const auto& [body, error] : cases) {
      EXPECT_EQ(Eval(body), absl::StrCat("-", error, " script: ", Sha1Hex(body),
                                         ", on @user_script:1.\r\n"))
          << body;
    }
  }
  static pid_t Child() {
    return std::atoi(ReadProcFile("thread-self/children").c_str());
  }

  LuaInterpreter lua_{kPatientLimits.memory_bytes, [](absl::string_view) {}};
  std::atomic<bool> stopping_ = false;
  std::unique_ptr<ProcessRunner> runner_ =
      std::make_unique<ProcessRunner>(kPatientLimits, &stopping_);
};

TEST_F(LuaTest, LongStringsThatDifferInFewBytesAreInterned) {
  EXPECT_EQ(Eval(R"(
    local start, seen = ('x'):rep(64), {}
    local function name(n) return start .. ('%06d'):format(n):gsub('.', '%0__') end
    for n = 1, 30000 do seen[name(n)] = n end
    for n = 1, 30000 do assert(seen[cjson.decode(cjson.encode(name(n)))] == n) end
    return 1)"),
            ":1\r\n");
}

TEST_F(LuaTest, ConvertsValuesToResp2) {
  ExpectReplies({
      {"", "$-1"},
      {"return {KEYS[2], #KEYS, #ARGV[1]}", "*3\r\n$2\r\nk2\r\n:2\r\n:3"},
      {"return {3.9, -3.9, true, false, nil, 4}",
       "*4\r\n:3\r\n:-3\r\n:1\r\n$-1"},
      {"return 0/0", ":-9223372036854775808"},
      {"return {{err='a b'}, {ok='x\\r\\ny'}}", "*2\r\n-a b\r\n+x  y"},
      {"return {ok=1}", "*0"},
      {"return {double=0.1}", "$19\r\n0.10000000000000001"},
      {"return {map={a=1}}", "*2\r\n$1\r\na\r\n:1"},
      {"return {set={a=true}}", "*1\r\n$1\r\na"},
      {"return {verbatim_string={format='txt', string='hi'}}", "$2\r\nhi"},
      {"redis.setresp(3) return false", ":0"},
      {"return false", "$-1"},
      {"return setmetatable({}, {__index=function() error('x') end})", "*0"},
      {"return redis.error_reply('foo')", "-ERR foo"},
      {"return redis.error_reply('-MY fault')", "-MY fault"},
      {"return redis.status_reply('FINE')", "+FINE"},
      {"return redis.status_reply()", "-ERR wrong number or type of arguments"},
  });
}

TEST_F(LuaTest, ConvertsValuesToResp3) {
  ExpectReplies(
      {
          {"return {true, false}", "*2\r\n:1\r\n_"},
          {"redis.setresp(3) return {true, false}", "*2\r\n#t\r\n#f"},
          {"return {double=-1/0}", ",-inf"},
          {"return {big_number='1\\r\\n2'}", "(1  2"},
          {"return {map={a={set={b=1}}}}", "%1\r\n$1\r\na\r\n~1\r\n$1\r\nb"},
          {"return {verbatim_string={format='m', string='hi'}}",
           "=6\r\nm  :hi"},
      },
      Protocol::kResp3);
}

TEST_F(LuaTest, ConvertsCallsAndTheirReplies) {
  ExpectReplies({
      {"return redis.call('echo', 5.0, 1700000000123456, 0.1, 1e17)",
       "$44\r\n5 1700000000123456 0.10000000000000001 1e+17"},
      {"return type(redis.call('get', 'k'))", "$7\r\nboolean"},
      {"return type(redis.call('raw', '*-1\\r\\n'))", "$7\r\nboolean"},
      {"redis.setresp(3) return type(redis.call('get', 'k'))", "$3\r\nnil"},
      {"return redis.call('raw', ':-1\\r\\n')", ":-1"},
      {"return #redis.call('echo', ('x'):rep(1e6))", ":1000000"},
      {"return redis.pcall('bad').err", "$12\r\nWRONGTYPE no"},
      {"return select(2, pcall(redis.call, 'bad'))", "$12\r\nWRONGTYPE no"},
      {"return coroutine.wrap(function() return redis.call('echo', 1) end)()",
       "$1\r\n1"},
  });
  for (const char* reply :
       {"+OK\r\n", "*2\r\n:1\r\n*1\r\n-a b\r\n", "%1\r\n$1\r\na\r\n,1.5\r\n",
        "~1\r\n(12\r\n", "#f\r\n", "=6\r\ntxt:hi\r\n"}) {
    EXPECT_EQ(
        RunLua(lua_, "redis.setresp(3) return redis.call('x')",
               Protocol::kResp3,
               [&](const Arguments&, Protocol) { return std::string(reply); }),
        reply);
  }
}

TEST_F(LuaTest, ReportsErrorsAsRedisDoes) {
  ExpectErrors({
      {"error('boom')", "ERR user_script:1: boom"},
      {"error({err='MY fault'})", "MY fault"},
      {"error()", "ERR nil"},
      {"error({})", "ERR table"},
      {"redis.call('bad')", "WRONGTYPE no"},
      {"redis.call()",
       "ERR Please specify at least one argument for this redis lib call"},
      {"redis.call('get', {})",
       "ERR Lua redis lib command arguments must be strings or integers"},
      {"redis.setresp(4)", "ERR RESP version must be 2 or 3."},
      {"redis.log(9, 'x')", "ERR Invalid debug level."},
      {"x = 1", "ERR user_script:1: Attempt to modify a readonly table"},
      {"local function f() return 1 + f() end f()",
       "ERR user_script:1: stack overflow"},
  });
  EXPECT_EQ(runner_->Compile({"SHA", "return +"}).message(),
            "ERR Error compiling script (new function): user_script:1: "
            "unexpected symbol near '+'");
  EXPECT_TRUE(runner_->Compile({"SHA", "while true do end"}).ok());
}

TEST_F(LuaTest, HasTheLibrariesOfRedis) {
  ExpectReplies({
      {"return redis.sha1hex('')",
       "$40\r\nda39a3ee5e6b4b0d3255bfef95601890afd80709"},
      {"return cjson.encode({1, 'a/b', {}})", "$13\r\n[1,\"a\\/b\",{}]"},
      {"return cjson.decode('[null]')[1] == cjson.null", ":1"},
      {"return bit.band(12, 10)", ":8"},
      {"redis.log(redis.LOG_WARNING, 'a', 1) redis.set_repl(redis.REPL_ALL) "
       "return redis.replicate_commands()",
       ":1"},
      {"math.randomseed(5) return {math.random(1000), math.random(1, 1000)}",
       "*2\r\n:525\r\n:273"},
      {"return loadstring('return 7')()", ":7"},
      {"local t = {'8', 'return '} "
       "return load(function() return table.remove(t) end)()",
       ":8"},
  });
  const std::string random = "return math.random() .. math.random()";
  EXPECT_EQ(Eval(random), Eval(random));
  EXPECT_NE(Eval(random),
            RunLua(lua_, random, Protocol::kResp2, AnswerTestCall, 2));
}

TEST_F(LuaTest, ObeysTheShebangLine) {
  ExpectReplies({
      {"#!lua flags=allow-oom,no-writes\nreturn redis.call('echo', 1)",
       "$1\r\n1"},
  });
  EXPECT_THAT(
      Eval("#!lua flags=no-writes\nredis.call('SET', 'a', 'b')"),
      AllOf(StartsWith("-ERR Write commands are not allowed from read-only"),
            EndsWith(", on @user_script:2.\r\n")));
  for (const auto& [body, error] :
       Cases{{"#!lua", "ERR Invalid script shebang"},
             {"#!js\n", "ERR Unexpected engine in script shebang: #!js"},
             {"#!lua name=x\n", "ERR Unknown lua shebang option: name=x"},
             {"#!lua flags=x\n", "ERR Unexpected flag in script shebang: x"}}) {
    EXPECT_EQ(runner_->Compile({"SHA", body}).message(), error);
  }
}

TEST_F(LuaTest, HasNoFilesAndNoBytecode) {
  for (const char* name : {"os", "io", "package", "require", "debug", "print",
                           "loadfile", "dofile", "setfenv", "newproxy"}) {
    EXPECT_THAT(Eval(absl::StrCat("return ", name)),
                HasSubstr(absl::StrCat("nonexistent global variable '", name)));
  }
  EXPECT_EQ(Eval("return string.dump == nil"), ":1\r\n");
  for (const char* body :
       {"\033Lua", "return {err=select(2, loadstring('\\27Lua'))}",
        "local t = {'\\27Lua'} "
        "return {err=select(2, load(function() return table.remove(t) "
        "end))}"}) {
    EXPECT_THAT(Eval(body), HasSubstr("unexpected symbol near 'char(27)'"));
  }
}

TEST_F(LuaTest, EachRunHasAFreshState) {
  for (int i = 0; i < 3; ++i) {
    ExpectReplies({
        {"return {rawget(_G, 'left') == nil, ('a'):upper(), "
         "cjson.encode(1/3), type(redis.call)}",
         "*4\r\n:1\r\n$1\r\nA\r\n$16\r\n0.33333333333333\r\n$8\r\nfunction"},
        {"rawset(_G, 'left', ('x'):rep(2e6)) string.upper = nil "
         "cjson.encode_number_precision(2) cjson.encode_keep_buffer(true) "
         "redis.call = nil collectgarbage() collectgarbage('stop')",
         "$-1"},
    });
  }
}

TEST_F(LuaTest, ALargeScriptThatStaysLoadedHasAFreshStateToo) {
  std::string body = "local t = {";
  for (int n = 0; n < 3000; ++n) absl::StrAppend(&body, "'", n, "', ");
  body +=
      "} local left = rawget(_G, 'left') rawset(_G, 'left', t) "
      "local upper = ('a'):upper() string.upper = nil collectgarbage() "
      "return {left == nil, upper, t[3000]}";
  for (int run = 0; run < 10; ++run) {
    ExpectReplies({{body, "*3\r\n:1\r\n$1\r\nA\r\n$4\r\n2999"}});
  }
}

TEST_F(LuaTest, OnlyNewKeysCrossTheSocket) {
  int reads = 0;
  EXPECT_EQ(
      RunInProcess(*runner_,
                   "for n = 1, 100 do redis.call('rpush', 'a', n) end "
                   "return redis.call('llen', 'a') + redis.call('llen', 'b')",
                   [&reads] { ++reads; }),
      ":100\r\n");
  EXPECT_EQ(reads, 2);
}

TEST_F(LuaTest, StopsEndlessScripts) {
  SetLimits({.time = absl::Milliseconds(50)});
  for (const char* body :
       {"while true do end",
        "while true do pcall(function() while true do end end) end",
        "coroutine.wrap(function() while true do end end)()",
        "while true do redis.call('get', 'k') end",
        "while true do redis.log(0, 'x') end",
        "string.find(('a'):rep(1e4), ('.-'):rep(10) .. 'b')"}) {
    EXPECT_THAT(InProcess(body),
                StartsWith("stopped: ERR the script exceeded the "
                           "time limit of 50 ms"))
        << body;
    EXPECT_EQ(Child(), 0);
  }
}

TEST_F(LuaTest, StopsGreedyScriptsAndContinues) {
  for (const char* body : {"local t = {} for i = 1, 1e9 do t[i] = i end",
                           "pcall(string.rep, 'x', 1e9) return 'caught'",
                           "local s, t = ('x'):rep(1e6), {} "
                           "for i = 1, 9 do t[i] = s end return t"}) {
    EXPECT_THAT(InProcess(body),
                StartsWith("stopped: ERR the script exceeded the memory limit"))
        << body;
    EXPECT_EQ(InProcess("for i = 1, 2e4 do local s = ('x'):rep(999) .. i end"),
              "$-1\r\n");
  }
}

TEST_F(LuaTest, BoundsRepliesAndCalls) {
  SetLimits({.time = kPatientLimits.time});
  EXPECT_THAT(InProcess("local t = {('x'):rep(1e6)} "
                        "for i = 1, 60 do t = {t, {map={t, t}}} end return t"),
              HasSubstr("ERR the reply exceeds the limit"));
  EXPECT_THAT(InProcess("local t = {} t[1] = t return t"),
              EndsWith("*1\r\n-ERR reached lua stack limit\r\n"));
  EXPECT_THAT(InProcess("local s, t = ('x'):rep(1e6), {} "
                        "for i = 1, 20 do t[i] = s end redis.call(unpack(t))"),
              StartsWith("-ERR a command in a script is limited"));
}

TEST_F(LuaTest, ReplacesAKilledProcess) {
  EXPECT_THAT(RunInProcess(*runner_, "redis.call('get', 'x')",
                           [] {
                             const pid_t child = Child();
                             if (child > 0) ::kill(child, SIGKILL);
                           }),
              StartsWith("stopped: ERR the process that runs scripts failed"));
  EXPECT_EQ(InProcess("return 1"), ":1\r\n");

  const pid_t idle = Child();
  ASSERT_GT(idle, 0);
  ASSERT_EQ(::kill(idle, SIGKILL), 0);
  siginfo_t ended;
  ASSERT_EQ(::waitid(P_PID, idle, &ended, WEXITED | WNOWAIT), 0);
  EXPECT_EQ(InProcess("return 2"), ":2\r\n");
}

TEST_F(LuaTest, TheProcessIsConfined) {
  ASSERT_EQ(InProcess("return 1"), ":1\r\n");
  const std::string status = ReadProcFile(absl::StrCat(Child(), "/status"));
  EXPECT_THAT(status, HasSubstr("Name:\tkv739-lua\n"));
  EXPECT_THAT(status, HasSubstr("Seccomp:\t2\n"));
  EXPECT_THAT(status, HasSubstr("NoNewPrivs:\t1\n"));
}

TEST(LuaConfinement, DeniesFilesSocketsAndNewCode) {
  const pid_t child = ::fork();
  if (child == 0) {
    const pid_t self = ::getpid();
    const auto denied = [](int result) { return result < 0 && errno == EPERM; };
    AddressSpaceLimit limit(1 << 20, 1 << 20);
    const bool confined =
        ConfineProcess(&limit).ok() && denied(::open("/dev/null", O_RDONLY)) &&
        denied(::socket(AF_UNIX, SOCK_STREAM, 0)) && denied(::kill(self, 0)) &&
        ::mmap(nullptr, 1, PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) ==
            MAP_FAILED;
    ::_exit(confined ? 0 : 1);
  }
  int status = -1;
  ASSERT_EQ(::waitpid(child, &status, 0), child);
  EXPECT_EQ(status, 0);
}

TEST(LuaConfinement, NoScriptRunsWithoutIt) {
  // The filter applies to this thread and its child.
  std::thread([] {
    scmp_filter_ctx filter = ::seccomp_init(SCMP_ACT_ALLOW);
    ::seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(seccomp), 0);
    ASSERT_EQ(::seccomp_load(filter), 0);
    ::seccomp_release(filter);
    const std::atomic<bool> stopping = false;
    ProcessRunner runner(kPatientLimits, &stopping);
    EXPECT_THAT(RunInProcess(runner, "return 1"),
                StartsWith("stopped: ERR scripts are disabled because their "
                           "process cannot be confined (seccomp: "));
  }).join();
}

TEST(LuaPool, AnEndlessScriptDelaysNeitherOthersNorTheStop) {
  std::promise<void> started;
  std::promise<std::string> other;
  std::string endless;
  std::unique_ptr<ScriptPool> pool = MakeScriptPool({.time = absl::Hours(1)});
  pool->Post([&](ScriptRunner& runner) {
    endless = RunInProcess(runner, "redis.call('get', 'x') while true do end",
                           [&] { started.set_value(); });
  });
  started.get_future().wait();
  pool->Post([&](ScriptRunner& runner) {
    other.set_value(RunInProcess(runner, "return 1"));
  });
  EXPECT_EQ(other.get_future().get(), ":1\r\n");
  pool.reset();
  EXPECT_THAT(endless, StartsWith("stopped: UNAVAILABLE"));
}

TEST(LuaReply, MustBeExactlyOneElement) {
  EXPECT_TRUE(IsOneReply("*2\r\n$2\r\n\r\n\r\n*-1\r\n", Protocol::kResp2));
  EXPECT_TRUE(IsOneReply("%1\r\n_\r\n#t\r\n", Protocol::kResp3));
  EXPECT_FALSE(IsOneReply("_\r\n", Protocol::kResp2));
  for (const char* bytes :
       {"", "\r\n", "+a", "+a\r\n+b\r\n", "+a\nb\r\n", "+a\rb\r\n", ":x\r\n",
        "$2\r\na\r\n", "$1\r\nab\r\n", "$-2\r\n", "*2\r\n:1\r\n", "%-1\r\n",
        "%1\r\n:1\r\n", "*9223372036854775807\r\n", "=1\r\na\r\n", "#x\r\n",
        ">1\r\n:1\r\n"}) {
    EXPECT_FALSE(IsOneReply(bytes, Protocol::kResp3)) << bytes;
  }
  std::string deep;
  for (int i = 0; i <= kMaxReplyDepth; ++i) deep += "*1\r\n";
  EXPECT_FALSE(IsOneReply(deep + ":1\r\n", Protocol::kResp2));
}

TEST_F(LuaTest, GarbageDoesNotCountAgainstTheMemoryLimit) {
  EXPECT_EQ(InProcess("local kept, kb = {}, ('x'):rep(1000) "
                      "for i = 1, 5500 do kept[i] = kb .. i end "
                      "for i = 1, 30000 do local s = i .. kb end return #kept"),
            ":5500\r\n");
}

}  // namespace
}  // namespace kv739::redis
