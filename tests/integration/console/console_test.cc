// The console, clicked by a program in a real browser.
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/integration/security/tls_cluster.h"

namespace kv739::test {
namespace {

class ConsoleTest : public ClusterTest {
 protected:
  static constexpr int kNoBrowser = 77;

  // Whether there is a browser.
  bool Use(int server, const std::vector<std::string>& steps) {
    std::vector<std::string> command = {
        "/usr/bin/env", "node", "tests/integration/console/console.mjs",
        absl::StrCat("127.0.0.1:", cluster().http_port(server))};
    command.insert(command.end(), steps.begin(), steps.end());
    const auto ran = RunCommand(command, absl::Seconds(240));
    EXPECT_TRUE(ran.ok()) << ran.status();
    if (!ran.ok() || ran->code == kNoBrowser) return false;
    EXPECT_EQ(ran->code, 0) << ran->output << ran->error;
    return true;
  }

  Certificates certificates_;
};

TEST_F(ConsoleTest, APersonFindsChangesAndSteers) {
  // Tokens need TLS. The mode "allow" lets the browser connect without it.
  certificates_.Make({"server", "localhost", "127.0.0.1"});
  certificates_.Make({"user", "op", "--role", "admin"});
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.settings = certificates_.Settings("allow"),
                        .credentials = CredentialsOf(certificates_.Of("op")),
                        .failed = ProgramFailed}));
  const auto added =
      RunCommand({CommandProgram(), "-c",
                  WithTls(cluster().config(), certificates_.Of("op")), "token",
                  "add", "ann", "--role", "writer", "--prefix", "shop/"},
                 kPatience);
  ASSERT_TRUE(added.ok()) << added.status();
  ASSERT_EQ(added->code, 0) << added->error;
  const std::string token(absl::StripAsciiWhitespace(added->output));

  // The overview comes late, when the servers have some history.
  if (!Use(0, {"keys", "servers", "groups", "balancing", "namespaces", "events",
               "backups", "sign-in", token, "faults", "overview", "phone"})) {
    GTEST_SKIP() << "there is no browser";
  }
  cluster().KillHard(4);
  EXPECT_TRUE(Use(1, {"down", cluster().address(4)}));
}

}  // namespace
}  // namespace kv739::test
