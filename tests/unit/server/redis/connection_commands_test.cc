// The commands on the connection and on this server.
#include <gmock/gmock.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/support/security/certificates.h"
#include "tests/unit/server/redis/slot_fixture.h"

namespace kv739::redis {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class ConnectionCommandsTest : public SlotFixture {
 protected:
  // Each token is its own name.
  void RequireTokens() {
    auto map = std::make_shared<kv::ClusterMap>();
    map->tokens = {{"admin", HashToken("admin"), {{Role::kAdmin, ""}}},
                   {"app", HashToken("app"), {{Role::kWriter, "a:"}}},
                   {"old", HashToken("old"), {{Role::kAdmin, ""}}, 1}};
    std::ranges::sort(map->tokens, {}, &kv::AccessToken::hash);
    const test::TestCa ca;
    backend_.SetAccess(std::make_shared<server::Access>(
        server::TlsMode::kRequire, TlsContext::Make(ca.Make("server")).value(),
        [map] { return map; }));
    Connect(1, nullptr, &client_);
  }
};

TEST_F(ConnectionCommandsTest, HelloChangesNothingUnlessItSucceeds) {
  EXPECT_THAT(Call({"hello"}),
              StartsWith("*14\r\n$6\r\nserver\r\n$5\r\nkv739"));
  EXPECT_THAT(Call({"hello", "4"}), StartsWith("-NOPROTO"));
  EXPECT_THAT(Call({"hello", "3", "setname", "a", "auth", "b"}),
              StartsWith("-ERR Syntax error in HELLO option 'auth'"));
  EXPECT_EQ(Call({"client", "getname"}), "$-1\r\n");
  EXPECT_THAT(Call({"hello", "3", "SETNAME", "a"}), StartsWith("%7\r\n"));
  EXPECT_THAT(Call({"hello"}), HasSubstr("proto\r\n:3\r\n"));
  EXPECT_EQ(client_.name, "a");
}

TEST_F(ConnectionCommandsTest, AnOpenServerAnswersAsRedisWithoutAPassword) {
  EXPECT_THAT(Call({"auth", "secret"}), StartsWith("-ERR AUTH <password>"));
  EXPECT_THAT(Call({"auth", "bob", "secret"}), StartsWith("-WRONGPASS"));
  EXPECT_THAT(Call({"hello", "3", "auth", "a", "b"}), StartsWith("-WRONGPASS"));
  EXPECT_EQ(Call({"auth", "default", "secret"}), "+OK\r\n");
  EXPECT_THAT(Call({"hello", "3", "auth", "default", "b"}), StartsWith("%7"));
  EXPECT_EQ(client_.identity, client_.initial_identity);
}

TEST_F(ConnectionCommandsTest, ATokenReplacesTheIdentityUntilReset) {
  RequireTokens();
  EXPECT_THAT(Call({"hello", "3"}), StartsWith("-NOAUTH"));
  EXPECT_THAT(Call({"auth", "old"}),
              AllOf(StartsWith("-WRONGPASS"), HasSubstr("expired")));
  EXPECT_THAT(Call({"hello", "3", "auth", "x", "admin"}), StartsWith("%7"));
  EXPECT_THAT(Call({"auth", "wrong"}), StartsWith("-WRONGPASS"));
  EXPECT_EQ(client_.identity->sender.requester.caller->name, "admin");
  EXPECT_EQ(Call({"select", "15"}), "+OK\r\n");
  EXPECT_EQ(Call({"select", "16"}), "-ERR DB index is out of range\r\n");
  EXPECT_EQ(client_.database.number, 15);
  EXPECT_EQ(Call({"reset"}), "+RESET\r\n");
  EXPECT_EQ(client_.identity, client_.initial_identity);
  EXPECT_EQ(client_.protocol, Protocol::kResp2);
  EXPECT_EQ(client_.database.number, 0);
  EXPECT_EQ(Call({"auth", "anyone", "app"}), "+OK\r\n");
  EXPECT_THAT(Call({"select", "1"}), StartsWith("-NOPERM"));
  EXPECT_EQ(Call({"select", "0"}), "+OK\r\n");
}

TEST_F(ConnectionCommandsTest, OnlyAnAdminListsOtherUsers) {
  RequireTokens();
  ClientState other;
  Connect(2, CallerWith(Role::kReader), &other);
  Call({"auth", "app"});
  EXPECT_THAT(Call({"client", "list"}),
              AllOf(HasSubstr("user=app"), Not(HasSubstr("id=2"))));
  EXPECT_EQ(Call({"client", "list", "id", "2"}), "$0\r\n\r\n");
  Call({"auth", "admin"});
  EXPECT_THAT(Call({"client", "list", "id", "2"}),
              AllOf(HasSubstr("user=reader"), Not(HasSubstr("id=1"))));
}

TEST_F(ConnectionCommandsTest, ClientChecksNamesAndCountsUnknownSubcommands) {
  std::string unknown;
  services_.count_unknown = [&](absl::string_view name) {
    unknown = std::string(name);
  };
  EXPECT_THAT(Call({"CLIENT", "TRACKING", "on"}),
              StartsWith("-ERR unknown subcommand"));
  EXPECT_EQ(unknown, "client|tracking");
  EXPECT_EQ(Call({"client", "id", "x"}), EncodeError(WrongArity("client|id")));
  EXPECT_THAT(Call({"client", "setname", "a\nb"}), StartsWith("-ERR"));
  EXPECT_THAT(Call({"client", "setname", std::string(257, 'a')}),
              HasSubstr("256 bytes"));
  EXPECT_EQ(Call({"client", "setinfo", "LIB-VER", "1.2"}), "+OK\r\n");
  EXPECT_THAT(Call({"client", "info"}),
              AllOf(HasSubstr(" name= "), HasSubstr("lib-ver=1.2\n")));
  EXPECT_EQ(Call({"quit"}), "+OK\r\n");
  EXPECT_TRUE(client_.closing);
}

TEST_F(ConnectionCommandsTest, InfoHasWhatClientsWaitFor) {
  const std::string info = Call({"info"});
  for (const char* line :
       {"redis_version:7.0.0", "redis_mode:standalone", "loading:0",
        "role:master", "cluster_enabled:0", "maxmemory_policy:noeviction",
        "connected_clients:1"}) {
    EXPECT_THAT(info, HasSubstr(absl::StrCat("\n", line, "\r\n")));
  }
  EXPECT_EQ(Call({"info", "KEYSPACE", "cluster", "none"}),
            "$44\r\n# Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\n\r\n");
}

TEST_F(ConnectionCommandsTest, ConfigGetListsEachMatchOnce) {
  EXPECT_EQ(Call({"config", "get", "SAVE", "sa*", "Time*", "port"}),
            "*4\r\n$4\r\nSAVE\r\n$0\r\n\r\n$7\r\ntimeout\r\n$1\r\n0\r\n");
  EXPECT_THAT(Call({"config", "set", "a", "b"}),
              StartsWith("-ERR unknown subcommand"));
}

TEST_F(ConnectionCommandsTest, CommandDescribesTheTable) {
  const size_t count = AllCommands().size();
  EXPECT_EQ(Call({"command", "count"}), absl::StrCat(":", count, "\r\n"));
  EXPECT_THAT(Call({"command"}), StartsWith(absl::StrCat("*", count, "\r\n")));
  EXPECT_THAT(Call({"command", "info", "none", "MSET"}),
              StartsWith("*2\r\n$-1\r\n*10\r\n$4\r\nmset\r\n:-3\r\n*1\r\n"
                         "+write\r\n:1\r\n:-1\r\n:2\r\n"));
  EXPECT_THAT(Call({"command", "docs", "none", "hget"}),
              AllOf(StartsWith("*2\r\n$4\r\nhget\r\n"),
                    HasSubstr("group\r\n$4\r\nhash\r\n")));
}

}  // namespace
}  // namespace kv739::redis
