// Modes, callers and what they ask for.
#include "server/auth/access.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "kv/request/transaction.h"
#include "server/auth/token_expiry.h"
#include "server/request/dispatcher.h"
#include "tests/support/requests.h"
#include "tests/support/security/certificates.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

class AccessTest : public ::testing::Test {
 protected:
  Access Of(TlsMode mode) {
    return {mode, TlsContext::Make(ca_.Make("server")).value()};
  }
  static Caller Make(const std::string& name, std::vector<Grant> grants) {
    return std::make_shared<const Principal>(
        Principal{.name = name, .grants = std::move(grants)});
  }
  static Operation Ask(kv::Label kind, const std::string& key) {
    Operation operation;
    label::Set(&operation, kind);
    operation.key = key;
    if (operation.IsScan()) {
      operation.scan = std::make_shared<kv::ScanRequest>();
      operation.scan->prefix = key;
    }
    return operation;
  }

  // As the dispatcher decides it.
  static absl::Status May(const Access& access, const Caller& caller,
                          const Operation& operation) {
    const Dispatcher dispatcher({std::shared_ptr<void>(), &access});
    Sender sender{.requester = {caller}};
    dispatcher.Authenticate(&sender);
    const auto rejection = dispatcher.Authorize(sender, operation);
    if (!rejection) return absl::OkStatus();
    return {kv::Describe(rejection->code).status, rejection->message};
  }

  const test::TestCa ca_;
  const Caller reader_ = Make("reader", {{Role::kReader, ""}});
  const Caller writer_ = Make("writer", {{Role::kWriter, ""}});
  const Caller orders_ = Make("orders", {{Role::kWriter, "o/"}});
  const Caller mixed_ =
      Make("mixed", {{Role::kReader, ""}, {Role::kWriter, "o/"}});
  const Caller none_ = Make("none", {});
};

TEST_F(AccessTest, WhoHasNotSaidMayDoAllUntilItIsRequired) {
  const Access require = Of(TlsMode::kRequire);
  const Access allow = Of(TlsMode::kAllow);
  for (const Access* access : {static_cast<const Access*>(nullptr), &allow}) {
    const Access off;
    const Access& free = access != nullptr ? *access : off;
    EXPECT_TRUE(free.IsFree(nullptr));
    EXPECT_TRUE(free.Check(nullptr, Role::kNode).ok());
    EXPECT_TRUE(May(free, nullptr, Ask(label::kPut, "k")).ok());
  }
  EXPECT_TRUE(absl::IsUnauthenticated(require.CheckKnown(nullptr)));
  EXPECT_TRUE(absl::IsUnauthenticated(require.Check(nullptr, Role::kReader)));
  EXPECT_THAT(May(require, nullptr, Ask(label::kGet, "k")).message(),
              HasSubstr("authentication required"));
  // Who has said has no more than his roles, whatever the mode.
  for (const Access* access : {&allow, &require}) {
    EXPECT_TRUE(access->CheckKnown(orders_).ok());
    EXPECT_TRUE(absl::IsPermissionDenied(access->CheckKnown(none_)));
    EXPECT_EQ(
        access->Check(reader_, Role::kAdmin).message(),
        "\"reader\" does not have the role admin; use a certificate or token "
        "made with --role admin");
  }
}

TEST_F(AccessTest, OperationsOfCallersWithRoles) {
  const Access access = Of(TlsMode::kRequire);
  struct Row {
    kv::Label kind;
    const char* key;
    bool reader, writer, orders, mixed;
  };
  for (const Row& row : std::vector<Row>{
           {label::kGet, "k", true, true, false, true},
           {label::kGetStale, "k", true, true, false, true},
           {label::kGet, "o/1", true, true, true, true},
           {label::kPut, "k", false, true, false, false},
           {label::kPut, "o/1", false, true, true, true},
           {label::kDelete, "o", false, true, false, false},
           {label::kCompareAndSwap, "o/1", false, true, true, true},
           {label::kScan, "", true, true, false, true},
           {label::kScanStale, "o", true, true, false, true},
           {label::kScan, "o/", true, true, true, true},
           {label::kScan, "o/1", true, true, true, true},
           {label::kOpenSession, "", false, true, true, true}}) {
    SCOPED_TRACE(testing::Message() << row.kind.name() << " " << row.key);
    const Operation operation = Ask(row.kind, row.key);
    EXPECT_EQ(May(access, reader_, operation).ok(), row.reader);
    EXPECT_EQ(May(access, writer_, operation).ok(), row.writer);
    EXPECT_EQ(May(access, orders_, operation).ok(), row.orders);
    EXPECT_EQ(May(access, mixed_, operation).ok(), row.mixed);
    EXPECT_TRUE(absl::IsPermissionDenied(May(access, none_, operation)));
  }
  EXPECT_EQ(May(access, orders_, Ask(label::kPut, "k")).message(),
            "\"orders\" does not have the role writer for this key, only for "
            "another prefix; use credentials whose --prefix includes the key");
  EXPECT_EQ(May(access, reader_, Ask(label::kPut, "k")).message(),
            "\"reader\" does not have the role writer for this key; use a "
            "certificate or token made with --role writer");
}

TEST_F(AccessTest, BackupAndRestoreFollowTheRulesOfAdminCalls) {
  Operation backup;
  backup.action = kv::Action::kBackup;
  backup.key = "o/";
  Operation restore = Ask(label::kScan, "o/");
  restore.restore = 1;
  const Access access = Of(TlsMode::kRequire);
  for (const Operation& operation : {backup, restore}) {
    EXPECT_TRUE(May(access, Make("op", {{Role::kAdmin, ""}}), operation).ok());
    for (const Caller& caller :
         {writer_, orders_, Make("partial", {{Role::kAdmin, "o/"}})}) {
      EXPECT_TRUE(absl::IsPermissionDenied(May(access, caller, operation)));
    }
    EXPECT_TRUE(absl::IsUnauthenticated(May(access, nullptr, operation)));
    EXPECT_TRUE(May(Of(TlsMode::kAllow), nullptr, operation).ok());
  }
}

TEST_F(AccessTest, ACertificateThatHasEnded) {
  const Access access = Of(TlsMode::kAllow);
  const auto late = std::make_shared<const Principal>(Principal{
      .name = "late", .grants = {{Role::kAdmin, ""}}, .expires_unix = 1});
  EXPECT_TRUE(absl::IsUnauthenticated(access.Check(late, Role::kReader)));
  EXPECT_TRUE(
      absl::IsUnauthenticated(May(access, late, Ask(label::kGet, "k"))));
}

TEST_F(AccessTest, ATokenStandsForItsOwnerUntilItIsTakenBack) {
  auto map = std::make_shared<kv::ClusterMap>();
  map->tokens = {{"ann", HashToken("secret"), {{Role::kWriter, "o/"}}, 0}};
  const Access access(TlsMode::kRequire,
                      TlsContext::Make(ca_.Make("server")).value(),
                      [&] { return map; });
  for (const char* header :
       {"Bearer secret", "bearer secret ", "Basic YW55OnNlY3JldA=="}) {
    const absl::StatusOr<Caller> caller = access.OfHeader(header);
    ASSERT_TRUE(caller.ok()) << header;
    EXPECT_TRUE(May(access, *caller, Ask(label::kPut, "o/1")).ok());
    EXPECT_FALSE(May(access, *caller, Ask(label::kPut, "k")).ok());
  }
  for (const char* header : {"Bearer other", "Basic %", "Digest secret", ""}) {
    EXPECT_TRUE(absl::IsUnauthenticated(access.OfHeader(header).status()))
        << header;
  }
  const Caller ann = access.OfToken("secret").value();
  map = std::make_shared<kv::ClusterMap>();
  EXPECT_EQ(access.CheckKnown(ann).message(),
            "the token of \"ann\" was removed or replaced");
}

TEST_F(AccessTest, CredentialsForAProxyAreIgnoredWithoutAccessControl) {
  auto map = std::make_shared<kv::ClusterMap>();
  map->tokens = {{"ann", HashToken("secret"), {{Role::kReader, ""}}, 0}};
  const Access access(TlsMode::kAllow,
                      TlsContext::Make(ca_.Make("server")).value(),
                      [&] { return map; });
  for (const char* header : {"Basic dTpw", "Basic %", "Negotiate x"}) {
    EXPECT_EQ(access.OfHeader(header), absl::StatusOr<Caller>(nullptr));
    EXPECT_EQ(Access().OfHeader(header), absl::StatusOr<Caller>(nullptr));
  }
  EXPECT_EQ(access.OfHeader("Basic YW55OnNlY3JldA==").value()->name, "ann");
  EXPECT_TRUE(absl::IsUnauthenticated(access.OfHeader("Bearer x").status()));
  EXPECT_THAT(std::string(Access().OfHeader("Bearer x").status().message()),
              HasSubstr("checks no tokens"));
}

TEST_F(AccessTest, WhiteSpaceAroundATokenIsIgnoredAndExpiryIsNamed) {
  auto map = std::make_shared<kv::ClusterMap>();
  map->tokens = {{"ann", HashToken("secret"), {{Role::kReader, ""}}, 0},
                 {"bob", HashToken("old"), {{Role::kReader, ""}}, 86400}};
  const Access access(TlsMode::kRequire,
                      TlsContext::Make(ca_.Make("server")).value(),
                      [&] { return map; });
  EXPECT_TRUE(access.OfToken(" secret\r\n").ok());
  EXPECT_TRUE(access.OfHeader("Bearer \tsecret\n").ok());
  EXPECT_TRUE(
      access.OfHeader("Basic YW55OnNlY3JldAo=").ok());  // "any:secret\n"
  EXPECT_THAT(std::string(access.OfToken("sec ret").status().message()),
              HasSubstr("unknown token"));
  EXPECT_EQ(access.CheckKnown(access.OfToken("old").value()).message(),
            "the token of \"bob\" has expired (on 1970-01-02)");
}

TEST(TokenExpiry, WarnsFromTwoWeeksBeforeUntilTheTokenIsRemoved) {
  constexpr int64_t kOneDay = 86400;
  kv::ClusterMap map;
  map.tokens = {{"never", "", {}, 0}};
  EXPECT_EQ(EarliestTokenExpiry(map), 0);
  map.tokens.push_back({"later", "", {}, 25 * kOneDay});
  map.tokens.push_back({"first", "", {}, 20 * kOneDay});
  EXPECT_EQ(EarliestTokenExpiry(map), 20 * kOneDay);
  const auto on_day = [&](int64_t day) {
    return TokenExpiryNotice(map, absl::FromUnixSeconds(day * kOneDay));
  };
  EXPECT_EQ(on_day(5), "");
  EXPECT_THAT(on_day(6), HasSubstr("1 token expires on 1970-01-21; see"));
  EXPECT_THAT(on_day(12),
              HasSubstr("2 tokens expire soon, the first on 1970-01-21"));
  EXPECT_THAT(on_day(21), HasSubstr("1 token expires on 1970-01-26; 1 token "
                                    "expired on 1970-01-21"));
}

TEST_F(AccessTest, AForwardedRequestNeedsTheRoleOfItsOriginalCaller) {
  const Access access = Of(TlsMode::kRequire);
  const Dispatcher dispatcher({std::shared_ptr<void>(), &access});
  Sender node{.requester = {Make("db1", {{Role::kNode, ""}})}};
  dispatcher.Authenticate(&node);
  const Sender sender = dispatcher.OriginalSender(
      node, *access.PassOn({orders_, "afar"}), /*requester_session=*/false);
  Dispatcher::Batch batch;
  EXPECT_TRUE(dispatcher.Add(sender, Ask(label::kPut, "k"), &batch));
  EXPECT_EQ(batch.size(), 0u);
  EXPECT_FALSE(dispatcher.Add(sender, Ask(label::kPut, "o/1"), &batch));
  EXPECT_EQ(batch.size(), 1u);
}

TEST_F(AccessTest, OnlyAWriterOfAllKeysReservesThem) {
  const Access access = Of(TlsMode::kRequire);
  Dispatcher dispatcher({std::shared_ptr<void>(), &access});
  bool reserves = false;
  dispatcher.Start([&reserves](const std::vector<Operation>& all) {
    reserves = all.front().TakesTurn();
  });
  kv::Transaction gets;
  gets.branches[kv::kThen] = {{kv::Action::kGet, "o/1"},
                              {kv::Action::kGet, "k"}};
  for (const Caller& caller : {writer_, mixed_, reader_}) {
    Sender sender{.requester = {caller}};
    dispatcher.Authenticate(&sender);
    Operation read{*kv::TransactionRequest(gets)};
    read.turn = kv::Extension::Reserve::kWait;
    Dispatcher::Batch batch;
    EXPECT_FALSE(dispatcher.Add(sender, std::move(read), &batch));
    dispatcher.Submit(&batch);
    EXPECT_EQ(reserves, caller == writer_) << caller->name;
  }
}

TEST_F(AccessTest, OnlyServersSayWhoHasAsked) {
  const Access access = Of(TlsMode::kAllow);
  const Requester node = {Make("db1", {{Role::kNode, ""}}), "there"};
  const std::string bytes = *access.PassOn({mixed_, "afar"});
  const Requester requester = access.PassedOn(node, bytes).value();
  EXPECT_EQ(requester.from, "afar via there");
  EXPECT_EQ(requester.caller->name, "mixed");
  EXPECT_EQ(requester.caller->grants, mixed_->grants);
  EXPECT_FALSE(access.PassedOn(node, bytes + "x").ok());
  EXPECT_TRUE(
      absl::IsPermissionDenied(access.PassedOn({writer_, ""}, bytes).status()));
  // Who has shown nothing gains no role by it.
  EXPECT_EQ(access.PassedOn({}, bytes)->caller, nullptr);
  EXPECT_FALSE(Of(TlsMode::kRequire).PassedOn({}, bytes).ok());
}

}  // namespace
}  // namespace kv739::server
