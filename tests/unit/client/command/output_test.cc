// Output that cannot be written: an error with a code of its own, for every
// verb, and never the look of a change that was not made.
#include "client/command/base/output.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <thread>

#include "tests/unit/client/command/fake_cluster.h"
#include "tests/unit/client/command/harness.h"

namespace kv739::command {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using Kind = FakeCluster::Kind;

constexpr char kLost[] =
    "kv739: the output could not be written: No space left on device\n";
constexpr char kLostChange[] =
    "kv739: the output could not be written: No space left on device; the "
    "change was made\n";

class OutputTest : public ::testing::Test {
 protected:
  OutputTest()
      : cluster_(std::vector<Kind>(5, Kind::kUp)),
        config_(dir_.Write("cluster.conf", cluster_.ConfigText())) {
    v1::CheckedGroup* group = cluster_.check()->add_groups();
    group->add_replicas()->set_node(1);
  }
  Ran Lose(std::vector<std::string> words, const std::string& input = "",
           int error = ENOSPC) {
    words.insert(words.begin(), {"-c", config_});
    return RunUnwritable(std::move(words), input, error);
  }

  TempDir dir_;
  FakeCluster cluster_;
  const std::string config_;
};

TEST_F(OutputTest, EveryVerbThatPrintsSaysWhenItIsLost) {
  const std::vector<std::vector<std::string>> all = {
      {"--help"},
      {"--version"},
      {"help"},
      {"get", "--help"},
      {"status"},
      {"status", "--json"},
      {"status", "--wait"},
      {"server", "list"},
      {"server", "list", "--json"},
      {"member", "list"},
      {"member", "list", "--json"},
      {"ring"},
      {"ring", "--json"},
      {"ring", "k"},
      {"ring", "k", "--json"},
      {"check"},
      {"check", "--json"},
      {"ping"},
      {"ping", "--json"}};
  for (const std::vector<std::string>& words : all) {
    const Ran ran = Lose(words);
    EXPECT_EQ(ran.exit, kUnwritten) << testing::PrintToString(words);
    EXPECT_THAT(ran.err, HasSubstr(kLost)) << testing::PrintToString(words);
  }
  // Data: one client for the lines of a shell, so that there is something.
  for (const std::string verb :
       {"get k", "get -o raw k", "get --json k", "scan", "scan -0", "scan -k",
        "scan --json", "help", "help get"}) {
    const Ran ran = Lose({"shell"}, "put k v\n" + verb + "\n");
    EXPECT_EQ(ran.exit, kUnwritten) << verb;
    EXPECT_THAT(ran.err, HasSubstr(kLost)) << verb;
  }
}

TEST_F(OutputTest, AChangeWhoseResultIsLostWasMade) {
  for (const std::string verb :
       {"put k v", "append k v", "del k", "cas n 0 v"}) {
    const Ran ran = Lose({"shell"}, "put k 0\n" + verb + " --json\n");
    EXPECT_EQ(ran.exit, kUnwritten) << verb;
    EXPECT_THAT(ran.err, HasSubstr(kLostChange)) << verb;
    // Without --json the answer is on standard error, and nothing is lost.
    EXPECT_EQ(Lose({"shell"}, "put k 0\n" + verb + "\n").exit, kOk) << verb;
  }
  const Ran moved = Lose({"leader", "move", "0", cluster_.address(1)});
  EXPECT_EQ(moved.exit, kUnwritten);
  EXPECT_EQ(moved.err, kLostChange);
  const Ran set = Lose({"member", "set", "0", cluster_.address(0),
                        cluster_.address(1), cluster_.address(2), "--json"});
  EXPECT_EQ(set.exit, kUnwritten);
  EXPECT_THAT(set.err, HasSubstr(kLostChange));
}

TEST_F(OutputTest, OtherCodesSayMore) {
  for (const std::string verb : {"get n", "del n", "cas k 7 v"}) {
    const Ran ran = Lose({"shell"}, "put k 0\n" + verb + " --json\n");
    EXPECT_EQ(ran.exit, kNo) << verb;
    EXPECT_THAT(ran.err, HasSubstr(kLost)) << verb;
  }
}

TEST_F(OutputTest, AShellGoesOnAndEachLineCountsForItself) {
  const Ran ran = Lose({"shell"}, "put k v\nget k\nput k w\nget k\nput k x\n");
  EXPECT_EQ(ran.exit, kUnwritten);
  EXPECT_THAT(ran.err, HasSubstr("old value of 1 byte\n"));
  EXPECT_THAT(ran.err, Not(HasSubstr("the change was made")));
}

TEST_F(OutputTest, AReaderWhoHadEnoughIsNoMessage) {
  const Ran ran = Lose({"status"}, "", EPIPE);
  EXPECT_EQ(ran.exit, kUnwritten);
  EXPECT_THAT(ran.err, IsEmpty());
}

TEST(OutputBufferTest, KeepsTheReasonAndWritesNothingTwice) {
  OutputBuffer full(open("/dev/full", O_WRONLY | O_CLOEXEC));
  std::ostream out(&full);
  out << "lost" << std::flush;
  EXPECT_FALSE(out.good());
  EXPECT_EQ(full.error(), ENOSPC);
  out.clear();
  EXPECT_TRUE(out.flush().good());
  EXPECT_TRUE(full.Close());

  OutputBuffer closed(-1);
  std::ostream nowhere(&closed);
  nowhere << std::string(1 << 20, 'x');
  EXPECT_FALSE(nowhere.good());
  EXPECT_EQ(closed.error(), EBADF);
}

TEST(OutputBufferTest, WaitsForASlowReaderOfANonBlockingPipe) {
  int ends[2];
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  ASSERT_EQ(fcntl(ends[1], F_SETFL, O_NONBLOCK), 0);
  const std::string text(1 << 20, 'x');  // more than a pipe holds
  std::string read_back;
  std::thread reader([&] {
    char piece[4096];
    ssize_t size = 0;
    while ((size = read(ends[0], piece, sizeof piece)) > 0) {
      read_back.append(piece, size);
    }
  });
  OutputBuffer buffer(ends[1]);
  std::ostream out(&buffer);
  out << text;
  EXPECT_TRUE(buffer.Close());
  reader.join();
  EXPECT_TRUE(out.good());
  EXPECT_EQ(read_back, text);

  signal(SIGPIPE, SIG_IGN);
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  close(ends[0]);
  OutputBuffer broken(ends[1]);
  std::ostream(&broken) << "x" << std::flush;
  EXPECT_EQ(broken.error(), EPIPE);
}

}  // namespace
}  // namespace kv739::command
