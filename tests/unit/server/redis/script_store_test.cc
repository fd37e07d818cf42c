// SCRIPT, and how two servers share scripts.
#include "server/redis/commands/script_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/store/space_ledger.h"
#include "server/redis/commands/sha1.h"
#include "tests/support/security/certificates.h"
#include "tests/unit/server/redis/session_fixture.h"

namespace kv739::redis {
namespace {

using ::testing::StartsWith;

class ScriptStoreTest : public ::testing::Test {
 protected:
  using Connection = std::unique_ptr<TestConnection>;

  explicit ScriptStoreTest(std::shared_ptr<const server::Access> access =
                               std::make_shared<server::Access>())
      : backend_(std::move(access)) {}

  std::string Ask(const Connection& connection, const std::string& line) {
    connection->Send({line});
    backend_.RunUntilIdle();
    return connection->Take().at(0);
  }
  std::string EvalSha(const Connection& connection) {
    return Ask(connection, absl::StrCat("EVALSHA ", sha_, " 0"));
  }
  void FailWrites(kv::Code code, absl::string_view message,
                  kv::Subcode subcode = kv::Subcode::kNone) {
    backend_.intercept = [failure =
                              kv::Failure(code, std::string(message), subcode)](
                             const kv::Request& request) {
      return request.IsWrite() ? std::optional(failure) : std::nullopt;
    };
  }

  const std::string sha_ = Sha1Hex("PING");
  const std::string key_ =
      absl::StrCat(ReservedPrefix(kv::RedisPrefix::kLong, 0), sha_);
  FakeBackend backend_;
  TestServer first_{&backend_};
  TestServer second_{&backend_};
  const Connection here_ = first_.Connect();
  const Connection there_ = second_.Connect();
};

TEST_F(ScriptStoreTest, ALoadedScriptRunsAtEveryServer) {
  EXPECT_THAT(EvalSha(there_), StartsWith("-NOSCRIPT"));
  EXPECT_EQ(Ask(here_, "SCRIPT LOAD PING"), "$40 " + sha_);
  EXPECT_EQ(EvalSha(there_), "+PONG");
  backend_.requests.clear();
  EXPECT_EQ(Ask(there_, "SCRIPT EXISTS x " + absl::AsciiStrToUpper(sha_)),
            "*2 :0 :1");
  EXPECT_TRUE(backend_.requests.empty());
}

TEST_F(ScriptStoreTest, OnlyTheScriptOfAnEvalExpires) {
  EXPECT_EQ(Ask(here_, "EVAL PING 0"), "+PONG");
  EXPECT_NE(backend_.keys.at(key_).expiry, 0u);
  EXPECT_EQ(EvalSha(there_), "+PONG");

  backend_.time += 2 * ScriptStore::kEvalTimeToLive;
  EXPECT_EQ(EvalSha(there_), "+PONG");
  EXPECT_FALSE(backend_.keys.contains(key_));
  Ask(here_, "EVAL PING 0");
  EXPECT_TRUE(backend_.keys.contains(key_));

  Ask(here_, "SCRIPT LOAD PING");
  Ask(there_, "EVAL PING 0");
  EXPECT_EQ(backend_.keys.at(key_).expiry, 0u);
}

TEST_F(ScriptStoreTest, AFlushReachesOtherServers) {
  for (int i = 0; i < 450; ++i) {
    backend_.Put(absl::StrCat(ReservedPrefix(kv::RedisPrefix::kLong, 0),
                              Sha1Hex(absl::StrCat(i))),
                 "");
  }
  backend_.Put("data", "");
  backend_.Put(
      absl::StrCat(ReservedPrefix(kv::RedisPrefix::kLong, 0), "a binary key"),
      "");
  for (int round = 0; round < 2; ++round) {
    Ask(here_, "SCRIPT LOAD PING");
    EXPECT_EQ(EvalSha(there_), "+PONG");
    EXPECT_EQ(Ask(here_, "SCRIPT FLUSH ASYNC"), "+OK");
    EXPECT_EQ(backend_.keys.size(), 3u);  // with the marker
    EXPECT_THAT(EvalSha(here_), StartsWith("-NOSCRIPT"));
    backend_.time += ScriptStore::kFlushDelay;
    EXPECT_THAT(EvalSha(there_), StartsWith("-NOSCRIPT"));
  }
}

TEST_F(ScriptStoreTest, ScriptsRunIfTheClusterCannotHoldThem) {
  for (const kv::Code code : {kv::Code::kInvalidArgument, kv::Code::kOverQuota,
                              kv::Code::kOverloaded}) {
    FailWrites(code, "rejected", kv::Subcode::kDiskFull);
    EXPECT_EQ(Ask(here_, "SCRIPT LOAD PING"), "$40 " + sha_);
    EXPECT_EQ(EvalSha(here_), "+PONG");
  }
  FailWrites(kv::Code::kTimeout, "no leader");
  EXPECT_EQ(Ask(there_, "SCRIPT LOAD PING"), "-UNAVAILABLE no leader");
  EXPECT_EQ(Ask(there_, "EVAL PING 0"), "+PONG");
  EXPECT_EQ(Ask(there_, "SCRIPT FLUSH"), "-UNAVAILABLE no leader");
}

TEST_F(ScriptStoreTest, AnOutageIsNotAMissingScript) {
  Ask(here_, "SCRIPT LOAD PING");
  backend_.time += absl::Hours(1);
  backend_.intercept = [](const kv::Request&) {
    return kv::Failure(kv::Code::kTimeout, "no leader");
  };
  EXPECT_EQ(EvalSha(here_), "+PONG");
  EXPECT_EQ(EvalSha(there_), "-UNAVAILABLE no leader");
  EXPECT_EQ(Ask(there_, "SCRIPT EXISTS " + sha_), "-UNAVAILABLE no leader");
}

TEST_F(ScriptStoreTest, IgnoresBadScripts) {
  backend_.Put(key_, "ECHO forged");
  EXPECT_THAT(EvalSha(here_), StartsWith("-NOSCRIPT"));
  EXPECT_EQ(Ask(here_, "SCRIPT LOAD malformed"), "-ERR malformed");
  EXPECT_EQ(Ask(here_, "EVAL malformed 0"), "-ERR malformed");
  EXPECT_EQ(backend_.keys.size(), 1u);
}

TEST_F(ScriptStoreTest, ConcurrentMissesShareARequest) {
  backend_.Put(key_, "PING");
  const Connection other = first_.Connect();
  other->Send({absl::StrCat("EVALSHA ", sha_, " 0")});
  EXPECT_EQ(EvalSha(here_), "+PONG");
  EXPECT_EQ(other->Take(), Replies{"+PONG"});
  EXPECT_EQ(absl::c_count_if(backend_.requests,
                             [&](const kv::Request& request) {
                               return request.key == key_;
                             }),
            1);
}

TEST_F(ScriptStoreTest, ALateCallerDoesNotShareAnEarlierMiss) {
  const Connection late = first_.Connect();
  backend_.intercept =
      [&](const kv::Request& request) -> std::optional<kv::Result> {
    if (request.key != key_ || backend_.keys.contains(key_)) return {};
    backend_.Put(key_, "PING");
    late->Send({absl::StrCat("EVALSHA ", sha_, " 0")});
    return kv::Result();
  };
  EXPECT_THAT(EvalSha(here_), StartsWith("-NOSCRIPT"));
  EXPECT_EQ(late->Take(), Replies{"+PONG"});
}

TEST_F(ScriptStoreTest, AnswersOtherSubcommands) {
  EXPECT_THAT(Ask(here_, "SCRIPT KILL"), StartsWith("-NOTBUSY"));
  EXPECT_THAT(Ask(here_, "SCRIPT FLUSH NOW"), StartsWith("-ERR SCRIPT FLUSH"));
  EXPECT_EQ(Ask(here_, "SCRIPT LOAD"),
            "-ERR wrong number of arguments for 'script|load' command");
  EXPECT_EQ(Ask(here_, "FUNCTION FLUSH SYNC"), "+OK");
  EXPECT_THAT(Ask(here_, "FUNCTION LOAD x"),
              StartsWith("-ERR unknown subcommand"));
}

class ScriptRolesTest : public ScriptStoreTest {
 protected:
  ScriptRolesTest()
      : ScriptStoreTest(std::make_shared<server::Access>(
            server::TlsMode::kRequire,
            TlsContext::Make(Ca().Make("server")).value())) {}

  static const test::TestCa& Ca() {
    static const test::TestCa ca;
    return ca;
  }
  static Connection ConnectAs(TestServer& server, Role role,
                              const std::string& prefix = "app/") {
    return server.Connect(std::make_shared<const Principal>(
        Principal{.name = "app", .grants = {{role, prefix}}}));
  }
};

TEST_F(ScriptRolesTest, OnlyWritersChangeTheCluster) {
  const Connection reader = ConnectAs(first_, Role::kReader);
  EXPECT_EQ(Ask(reader, "EVAL PING 0"), "+PONG");
  EXPECT_EQ(Ask(reader, "SCRIPT LOAD PING"), "$40 " + sha_);
  EXPECT_THAT(Ask(reader, "SCRIPT FLUSH"), StartsWith("-NOPERM"));
  EXPECT_EQ(EvalSha(reader), "+PONG");
  EXPECT_TRUE(backend_.keys.empty());

  const Connection writer = ConnectAs(first_, Role::kWriter);
  EXPECT_EQ(Ask(writer, "EVAL PING 0"), "+PONG");
  EXPECT_EQ(EvalSha(ConnectAs(second_, Role::kReader)), "+PONG");
  EXPECT_THAT(Ask(writer, "SCRIPT FLUSH"), StartsWith("-NOPERM"));
  EXPECT_EQ(Ask(ConnectAs(first_, Role::kWriter, ""), "SCRIPT FLUSH"), "+OK");
  EXPECT_FALSE(backend_.keys.contains(key_));
}

TEST_F(ScriptRolesTest, AWriterOfAPrefixStoresOnlySoManyScripts) {
  const auto body = [](int n) {
    return absl::StrCat(n, std::string(1'000'000, 'x'), ";PING");
  };
  const Connection writer = ConnectAs(first_, Role::kWriter);
  for (const int n : {0, 0, 1, 2, 3, 4}) Ask(writer, "SCRIPT LOAD " + body(n));
  EXPECT_EQ(backend_.keys.size(), 4u);
  EXPECT_EQ(Ask(writer, "EVALSHA " + Sha1Hex(body(4)) + " 0"), "+PONG");

  Ask(ConnectAs(first_, Role::kWriter, ""), "SCRIPT LOAD " + body(5));
  EXPECT_EQ(backend_.keys.size(), 5u);
  for (int n = 10; n < 15; ++n)
    EXPECT_EQ(Ask(writer, "EVAL " + body(n) + " 0"), "+PONG");
  EXPECT_EQ(backend_.keys.size(), 9u);
}

TEST(ScriptCache, DropsTheLeastRecentlyUsed) {
  ScriptCache cache;
  const auto add = [&cache](const std::string& sha, size_t bytes) {
    cache.Add({std::make_shared<Script>(Script{sha, std::string(bytes, 'x')})});
  };
  for (const char* sha : {"a", "b", "b"}) add(sha, ScriptCache::kMaxBytes / 2);
  EXPECT_NE(cache.Find("a"), nullptr);
  add("c", 1);
  EXPECT_EQ(cache.Find("b"), nullptr);
  for (size_t i = 1; i < ScriptCache::kMaxScripts; ++i) add(absl::StrCat(i), 0);
  EXPECT_EQ(cache.Find("a"), nullptr);
  EXPECT_NE(cache.Find("c"), nullptr);
}

}  // namespace
}  // namespace kv739::redis
