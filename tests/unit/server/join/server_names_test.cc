// One server under several names.
#include "server/join/server_names.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

namespace kv739::server {
namespace {

using ::testing::Contains;
using ::testing::Not;

kv::ClusterFile File(const std::string& text) {
  return *kv::ParseClusterFile(text, "test");
}
kv::ClusterMap Map(const std::string& text) {
  return kv::InitialClusterMap(File(text));
}

// db1 to db3 and their addresses.
std::vector<std::string> Resolve(const std::string& host) {
  static const std::map<std::string, std::vector<std::string>> kHosts = {
      {"db1", {"127.0.1.1", "10.0.0.1"}},
      {"db1.lan", {"10.0.0.1"}},
      {"db2", {"10.0.0.2"}},
      {"db3", {"10.0.0.3"}},
      {"10.0.0.1", {"10.0.0.1"}},
      {"10.0.0.2", {"10.0.0.2"}},
      {"10.0.0.3", {"10.0.0.3"}},
  };
  const auto it = kHosts.find(host);
  return it == kHosts.end() ? std::vector<std::string>() : it->second;
}

constexpr char kNames[] = "db1:1\ndb2:1\ndb3:1\n";
constexpr char kNumbers[] = "10.0.0.3:1\n10.0.0.1:1\n10.0.0.2:1\n";

std::string Renamed(const std::string& map, const std::string& file) {
  const auto found = WithNamesOf(Map(map), File(file), Resolve);
  if (!found) return "none";
  std::string text;
  for (const kv::ServerLine& line : found->servers) {
    text += line.address.ToString() + "\n";
  }
  return text;
}

TEST(ServerNames, TheFileKeepsItsOrderAndGetsTheNamesOfTheMap) {
  EXPECT_EQ(Renamed(kNumbers, kNames), "10.0.0.1:1\n10.0.0.2:1\n10.0.0.3:1\n");
  EXPECT_EQ(Renamed(kNames, kNumbers), "db3:1\ndb1:1\ndb2:1\n");
  EXPECT_EQ(Renamed(kNames, kNames), kNames);
  EXPECT_EQ(Renamed("db1.lan:1\ndb2:1\ndb3:1\n", kNames),
            "db1.lan:1\ndb2:1\ndb3:1\n");
}

TEST(ServerNames, AllMustBeThereAndEachOnce) {
  EXPECT_EQ(Renamed(kNumbers, "db1:1\ndb2:1\ndb3:2\n"), "none");
  EXPECT_EQ(Renamed(kNumbers, "db1:1\ndb2:1\nelsewhere:1\n"), "none");
  EXPECT_EQ(Renamed(kNumbers, "db1:1\ndb1.lan:1\ndb3:1\n"), "none");
}

class WhoseNamesTest : public testing::Test {
 protected:
  std::shared_ptr<const kv::ClusterMap> Ask(const std::string& own,
                                            const std::string& theirs,
                                            bool is_new) {
    InquiryReply reply{std::make_shared<kv::ClusterMap>(Map(theirs))};
    reply.is_new = is_new;
    const std::vector<Asked> asked = {
        {File(own).servers[1].address, std::move(reply)},
        {File(own).servers[2].address, absl::UnavailableError("refused")}};
    return WhoseNames(Map(own), File(own).servers[0].address, asked);
  }
};

TEST_F(WhoseNamesTest, NewServersTakeTheFirstByTheAlphabet) {
  EXPECT_NE(Ask(kNames, kNumbers, true), nullptr);
  EXPECT_EQ(Ask(kNumbers, kNames, true), nullptr);
  EXPECT_EQ(Ask(kNames, "db3:1\ndb2:1\ndb1:1\n", true), nullptr);
}

TEST_F(WhoseNamesTest, AClusterThatRunsHasItsNames) {
  EXPECT_NE(Ask(kNames, kNumbers, false), nullptr);
  EXPECT_NE(Ask(kNumbers, kNames, false), nullptr);
  // This one is there as it calls itself.
  EXPECT_EQ(Ask(kNames, "db1:1\n10.0.0.2:1\n10.0.0.3:1\n", false), nullptr);
}

TEST(ServerNames, LocalhostIsALoopbackAddressAndTwoAddressesAreTwo) {
  const std::vector<std::string> one = ResolveHost("127.0.0.1");
  ASSERT_EQ(one.size(), 1u);
  EXPECT_THAT(ResolveHost("localhost"), Contains(one[0]));
  EXPECT_THAT(ResolveHost("127.0.0.2"), Not(Contains(one[0])));
  EXPECT_TRUE(ResolveHost("no such host").empty());
}

}  // namespace
}  // namespace kv739::server
