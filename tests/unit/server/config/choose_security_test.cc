// Which servers are open, which are closed, and which do not start.
#include "server/config/choose_security.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server::choose_security_test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class ChooseSecurityTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (std::filesystem::exists("/etc/kv739/cluster.pem")) {
      GTEST_SKIP() << "this host has a cluster.pem";
    }
    Write("local", "localhost:1\n127.0.0.1:2\n[::1]:3\n");
    Write("spread", "localhost:1\nlocalhost:2\n192.0.2.3:3\n");
  }

  void Write(const char* name, const std::string& text) {
    WriteText(temp_.Sub(name), text);
  }
  absl::StatusOr<Configuration> Choose(const std::string& flags) {
    const std::vector<std::string> words = absl::StrSplit(
        absl::StrReplaceAll("kv739d " + flags, {{"DIR", temp_.path()}}), ' ');
    std::vector<const char*> argv;
    argv.reserve(words.size());
    for (const std::string& word : words) argv.push_back(word.c_str());
    const auto line =
        ParseCommandLine(static_cast<int>(argv.size()), argv.data());
    if (!line.ok()) return line.status();
    const auto found = LoadConfiguration(*line);
    if (!found.ok()) return found;
    const std::string home = temp_.path();
    return ChooseSecurity(
        *line,
        [&home](const std::string& name) {
          return name == "XDG_CONFIG_HOME" ? home.c_str() : nullptr;
        },
        *found);
  }
  // The mode, or the error.
  std::string Mode(const std::string& flags) {
    const auto chosen = Choose(flags);
    return chosen.ok() ? chosen->settings.tls_mode
                       : std::string(chosen.status().message());
  }

  OuterTempDir temp_;
};

TEST_F(ChooseSecurityTest, OnLoopbackAServerIsOpen) {
  for (const char* flags : {"--single", "-c DIR/local", "--port 7000",
                            "--single --bind 127.0.0.2"}) {
    EXPECT_EQ(Mode(flags), "off") << flags;
  }
}

TEST_F(ChooseSecurityTest, AnAddressWithoutAHostIsOnLoopbackWhileItIsOpen) {
  Write("node",
        "rpcAddr: ':7001'\nhttpAddr: ':7002'\nraft: {bindAddr: ':7000'}");
  const Configuration open = Choose("--config DIR/node").value();
  EXPECT_EQ(open.settings.tls_mode, "off");
  EXPECT_EQ(open.settings.bind, "localhost");
  EXPECT_EQ(open.also_listen.text, "localhost:7001");
  EXPECT_EQ(open.settings.http_host, "auto");
  EXPECT_FALSE(open.settings.beyond_loopback);

  const Configuration insecure = Choose("--config DIR/node --insecure").value();
  EXPECT_EQ(insecure.settings.bind, "::");
  EXPECT_TRUE(insecure.settings.beyond_loopback);
}

TEST_F(ChooseSecurityTest, AnyOtherServerNeedsTheFileOrADecision) {
  Write("http", "http.host: 0.0.0.0");
  Write("redis", "redis.host: '::'");
  const std::vector<std::string> exposed = {
      "-c DIR/spread",
      "--single --listen 192.0.2.1:1",
      "--single --listen 0.0.0.0:1",
      "--single --bind ::",
      "--single --settings DIR/http",
      "--single --settings DIR/redis",
      "--join --peers 192.0.2.1:1 --listen localhost:2",
      "--join --peers localhost:1 --listen 192.0.2.1:2"};
  for (const std::string& flags : exposed) {
    EXPECT_THAT(Mode(flags), AllOf(HasSubstr("kv739 cert cluster "),
                                   HasSubstr("--insecure")))
        << flags;
    EXPECT_EQ(Mode(flags + " --insecure"), "off") << flags;
  }
  std::filesystem::create_directory(temp_.Sub("kv739"));
  Write("kv739/cluster.pem", "not read here");
  for (const std::string& flags : exposed) {
    EXPECT_EQ(Mode(flags), "require") << flags;
  }
  EXPECT_EQ(Mode("-c DIR/local"), "off") << "the file is another cluster's";
}

TEST_F(ChooseSecurityTest, ARequestForTlsHoldsOnLoopbackToo) {
  Write("files", "tls: {ca: a, certificate: b, key: c}");
  Write("half", "tls: {certificate: b, key: c}");
  Write("allow", "tls.mode: allow");
  Write("require", "tls.mode: require");
  EXPECT_EQ(Mode("--single --settings DIR/files"), "require");
  EXPECT_THAT(Mode("--single --settings DIR/half"), HasSubstr("credentials"));
  EXPECT_THAT(Mode("--single --settings DIR/allow"), HasSubstr("credentials"));
  EXPECT_THAT(Mode("--single --settings DIR/require --insecure"),
              HasSubstr("--insecure"));

  Write("cluster.pem", "not read here");
  const Settings found = Choose("-c DIR/local")->settings;
  EXPECT_EQ(found.tls_mode, "require");
  EXPECT_TRUE(
      std::filesystem::equivalent(found.tls_ca, temp_.Sub("cluster.pem")));
  EXPECT_TRUE(found.open_metrics);
  EXPECT_EQ(Mode("-c DIR/local --settings DIR/allow"), "allow");
  EXPECT_FALSE(
      Choose("-c DIR/local --settings DIR/require")->settings.open_metrics);
}

}  // namespace
}  // namespace kv739::server::choose_security_test
