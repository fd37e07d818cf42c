// Where the files and the token of a client come from.
#include "kv/cluster/find_security.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "kv/net/certificates.h"
#include "tests/support/process/process.h"
#include "tests/support/security/certificates.h"

namespace kv739::kv {
namespace {

using ::testing::HasSubstr;

class FindSecurityTest : public ::testing::Test {
 protected:
  absl::StatusOr<ClientSecurity> Find(const std::string& config,
                                      const ClientSecurity& given = {}) {
    config_ = config;
    return FindSecurity(
        given,
        [this](const char* name) {
          const auto found = variables_.find(name);
          return found == variables_.end() ? nullptr : found->second.c_str();
        },
        &config_);
  }
  void Refused(const std::string& config, const std::string& why) {
    const absl::Status status = Find(config).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << config << ": " << status;
    EXPECT_THAT(status.message(), HasSubstr(why));
  }

  std::map<std::string, std::string> variables_;
  std::string config_;  // what was left of it
};

TEST_F(FindSecurityTest, TheProgramThenTheConnectionThenTheEnvironment) {
  variables_ = {{"KV739_CA", "env.ca"},   {"KV739_CERT", "env.crt"},
                {"KV739_KEY", "env.key"}, {"KV739_REVOKED", "env.crl"},
                {"KV739_TOKEN", "env"},   {"KV739_TLS", "prefer"}};
  const auto found =
      Find("db1:1,db2:1?cert=word.crt&key=word.key&tls=require",
           {.files = {.ca = "", .certificate = "", .key = "given.key"}});
  ASSERT_TRUE(found.ok()) << found.status();
  EXPECT_EQ(config_, "db1:1,db2:1");
  EXPECT_EQ(found->files,
            (TlsFiles{"env.ca", "word.crt", "given.key", "env.crl"}));
  EXPECT_EQ(found->token, "env");
  EXPECT_FALSE(found->prefers());
  EXPECT_TRUE(Find("db1:1")->prefers());
}

TEST_F(FindSecurityTest, AGivenCertificateIsNotOverruledByTheEnvironment) {
  variables_ = {{"KV739_TOKEN", "env"}};
  const ClientSecurity given = {
      .files = {.ca = "ca", .certificate = "own.crt", .key = "own.key"}};
  EXPECT_EQ(Find("db1:1", given)->token, "");
  EXPECT_EQ(Find("db1:1?token=word", given)->token, "word");
}

TEST_F(FindSecurityTest, OffLeavesAllOfItOut) {
  variables_ = {{"KV739_CA", "ca"}, {"KV739_TOKEN", "t"}};
  for (const char* config : {"db1:1?tls=off", "db1:1?tls=off&key=k"}) {
    const auto found = Find(config);
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_EQ(found->files, TlsFiles());
    EXPECT_EQ(found->token, "");
    EXPECT_EQ(MakeTls(*found).value(), nullptr);
  }
}

TEST_F(FindSecurityTest, WhatIsRefused) {
  Refused("db1:1?ca=a&password=b", "unknown connection parameter: passw");
  Refused("db1:1?", "unknown connection parameter");
  Refused("db1:1?ca=a&tls=maybe",
          "tls must be off, prefer or require, not maybe");
  Refused("db1:1?token=t", "needs TLS");
  Refused("db1:1?key=k", "needs TLS");
  Refused("db1:1?tls=require", "needs a CA");
  const auto missing = MakeTls(*Find("db1:1?ca=/nowhere/ca.crt"));
  EXPECT_TRUE(absl::IsNotFound(missing.status()));
  EXPECT_THAT(missing.status().message(), HasSubstr("/nowhere/ca.crt"));
}

TEST_F(FindSecurityTest, ClusterPemIsFoundBesideTheFileAndThenInTheHome) {
  const test::TempDir dir;
  const std::string file = dir.path() + "/cluster.conf";
  const std::string beside = dir.path() + "/cluster.pem";
  const std::string of_user = dir.path() + "/kv739/cluster.pem";
  variables_ = {{"XDG_CONFIG_HOME", dir.path()}};
  test::WriteFile(file, "localhost:1\n");
  ASSERT_EQ(mkdir((dir.path() + "/kv739").c_str(), 0700), 0);
  const pki::KeyPair ca = pki::MakeCa("CA", 1).value();
  test::WriteKey(of_user, ca.certificate + ca.key);

  EXPECT_EQ(Find("192.0.2.1:1")->files.ca, of_user);
  EXPECT_FALSE(Find("192.0.2.1:1")->prefers());
  EXPECT_FALSE(Find("localhost:1,192.0.2.1:1")->prefers());
  EXPECT_TRUE(Find(file)->prefers()) << "a cluster on loopback may be open";
  EXPECT_FALSE(Find(file + "?token=t")->prefers());
  EXPECT_EQ(Find(file + "?tls=off")->files.ca, "");

  test::WriteKey(beside, ca.certificate + ca.key);
  EXPECT_EQ(Find(file)->files.ca, beside);
  EXPECT_FALSE(Find(file)->prefers());
  const auto holder = MakeTls(*Find(file)).value();
  EXPECT_TRUE(ReadPrincipal(holder->texts().certificate)->May(Role::kAdmin));
  EXPECT_EQ(MakeTls(*Find(file + "?token=t")).value()->texts().certificate, "");
}

TEST_F(FindSecurityTest, ANamespaceIsNeverIgnored) {
  Refused("db1:1?namespace=", "namespace= is empty");
  Refused("db1:1?namespace=shop", "works with full keys");
  std::string config = "db1:1?zone=rack1&tls=off&namespace=shop";
  ClientScope scope;
  const auto no_variable = [](const char*) -> const char* { return nullptr; };
  ASSERT_TRUE(FindSecurity({}, no_variable, &config, &scope).ok());
  EXPECT_EQ(config, "db1:1");
  EXPECT_EQ(scope.key_namespace, "shop");
  EXPECT_EQ(scope.zone, "rack1");
}

TEST_F(FindSecurityTest, AFileMayHaveAQuestionMarkInItsName) {
  const test::TempDir dir;
  const std::string file = dir.path() + "/what?.conf";
  test::WriteFile(file, "db1:1\n");
  ASSERT_TRUE(Find(file).ok());
  EXPECT_EQ(config_, file);
}

}  // namespace
}  // namespace kv739::kv
