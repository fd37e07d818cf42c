// The console, clicked by a program in a real browser.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/integration/cluster_test.h"

namespace kv739::test {
namespace {

class ConsoleTest : public ClusterTest {
 protected:
  static constexpr int kNoBrowser = 77;

  // Whether there is a browser.
  bool Use(int server, std::vector<std::string> step) {
    std::vector<std::string> command = {
        "/usr/bin/env", "node", "tests/integration/console.mjs",
        absl::StrCat("127.0.0.1:", cluster().http_port(server))};
    command.insert(command.end(), step.begin(), step.end());
    const auto ran = RunCommand(command, absl::Seconds(240));
    EXPECT_TRUE(ran.ok()) << ran.status();
    if (!ran.ok() || ran->code == kNoBrowser) return false;
    EXPECT_EQ(ran->code, 0) << ran->output << ran->error;
    return true;
  }
};

TEST_F(ConsoleTest, APersonFindsChangesAndSteers) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(5));
  if (!Use(0, {"keys"})) GTEST_SKIP() << "there is no browser";
  EXPECT_TRUE(Use(1, {"steer"}));
  EXPECT_TRUE(Use(2, {"faults"}));
  cluster().KillHard(4);
  EXPECT_TRUE(Use(0, {"look", "Every group can lose 1 server"}));
  EXPECT_TRUE(Use(
      0, {"look", absl::StrCat("kv739 server start ", cluster().address(4))}));
}

}  // namespace
}  // namespace kv739::test
