// What shells complete: the words that the parser would take.
#include "client/command/base/candidates.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

std::string After(std::vector<std::string> words) {
  words.insert(words.begin(), kCompleteVerb);
  const Ran ran = RunCommand(std::move(words));
  EXPECT_EQ(ran.exit, kOk);
  EXPECT_THAT(ran.err, IsEmpty());
  return ran.out;
}

TEST(Candidates, Verbs) {
  EXPECT_THAT(After({""}), AllOf(HasSubstr("get\tPrint the value of a key"),
                                 HasSubstr("\nserver\t")));
  EXPECT_EQ(After({"stat"}),
            "status\tShow cluster health (exit status 4 if degraded)\n");
  EXPECT_THAT(After({"help", "stat"}), StartsWith("status\t"));
  EXPECT_THAT(After({"server", "sta"}), StartsWith("start\t"));
  EXPECT_THAT(After({"--timeout", "get", "server", "sta"}),
              StartsWith("start\t"));
  EXPECT_THAT(After({"nonsense", ""}), IsEmpty());
}

TEST(Candidates, Options) {
  EXPECT_THAT(After({"get", "-"}),
              AllOf(HasSubstr("--output\t"), HasSubstr("--json\t"),
                    HasSubstr("--config\t"), Not(HasSubstr("--ttl"))));
  EXPECT_THAT(After({"get", "--", "-"}), IsEmpty());
  EXPECT_THAT(After({"watch", "--prefix", "p", "--cur"}),
              StartsWith("--cursor-file\t"));
  EXPECT_THAT(After({"lock", "k", "--", "ls", "-"}), IsEmpty());
}

TEST(Candidates, Values) {
  EXPECT_EQ(After({"get", "-o", "r"}), "raw\t\n");
  EXPECT_EQ(After({"rebalance", "s"}), "status\t\n");
  EXPECT_THAT(After({"get", ""}), IsEmpty());
  EXPECT_THAT(After({"-c", ""}), IsEmpty());
}

TEST(Candidates, Servers) {
  CLI::App app;
  std::vector<std::string> addresses;
  app.add_subcommand("add")->add_option("SERVER", addresses);
  const std::vector<std::string> servers = {"db1:1", "db2:1", "other:1"};
  EXPECT_EQ(CandidatesFor(app, {"add", "db"}, servers).size(), 2);
  EXPECT_EQ(CandidatesFor(app, {"add", "db1:1", "db2:1", ""}, servers).size(),
            3);
}

}  // namespace
}  // namespace kv739::command
