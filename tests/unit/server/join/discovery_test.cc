// What a new server concludes from DNS and from the responses of other servers.
#include "server/join/discovery.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <bitset>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/dns_name.h"
#include "kv/cluster/find_cluster.h"
#include "server/config/command_line.h"
#include "server/config/configuration.h"

namespace kv739::server {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class DiscoveryTest : public testing::Test {
 protected:
  static constexpr auto kWaits = Discovered::Kind::kWait;
  static constexpr auto kFounds = Discovered::Kind::kFound;
  static constexpr auto kJoins = Discovered::Kind::kJoin;

  kv::Address Pod(size_t ordinal) const {
    return {absl::StrCat("db-", ordinal, domain_), 1};
  }
  kv::ClusterMap MapOfPods(size_t first, size_t count) const {
    std::vector<kv::Address> pods(count);
    for (size_t i = 0; i < count; ++i) pods[i] = Pod(first + i);
    return kv::InitialClusterMap(kv::FileOfServers(pods));
  }
  // One letter for each pod:
  //   n  new       l  new, with the complete list   -  does not respond
  //   r  running   m  running, and has met `self`   .  not in DNS
  Discovered Decide(size_t self, const std::string& pods) const {
    std::vector<Asked> asked;
    for (size_t i = 0; i < pods.size(); ++i) {
      if (pods[i] == '.') continue;
      asked.push_back({{absl::StrCat("10.0.0.", i), 1}, ReplyOf(i, pods[i])});
    }
    return DecideDiscovery(discovery_, kv::FileOfServers({Pod(self)}), asked);
  }
  absl::StatusOr<InquiryReply> ReplyOf(size_t pod, char state) const {
    if (state == '-') return absl::UnavailableError("refused");
    if (state != 'n')
      return InquiryReply{std::make_shared<kv::ClusterMap>(cluster_),
                          state == 'm', state == 'l'};
    if (!MayFound(discovery_, Pod(pod))) return absl::NotFoundError("joins");
    return InquiryReply{std::make_shared<kv::ClusterMap>(MapOfPods(pod, 1)),
                        false, true};
  }

  std::string domain_ = ".peers.ns.svc";
  Discovery discovery_ = {{"peers.ns.svc", 1}, 5};
  kv::ClusterMap cluster_ = MapOfPods(0, 5);
};

TEST_F(DiscoveryTest, OnlyTheFirstPodsAndServersWithExpectAreFounders) {
  for (const char* name : {"peers", "peers.ns.svc.", "_kv739._tcp.peers.ns"}) {
    discovery_.name = *kv::DnsName::Parse(name);
    EXPECT_TRUE(MayFound(discovery_, Pod(4))) << name;
    EXPECT_FALSE(MayFound(discovery_, Pod(5))) << name;
  }
  EXPECT_TRUE(MayFound(discovery_, {"ip-10-0-0-77.ec2.internal", 1}));
  discovery_.expect = 0;
  EXPECT_FALSE(MayFound(discovery_, Pod(0)));
  EXPECT_FALSE(MayFound(discovery_, {"db.example.com", 1}));
}

TEST_F(DiscoveryTest, EveryViewOfALargerSetGivesTheSameClusterOrNone) {
  constexpr size_t kPods = 6;
  discovery_.expect = 3;
  std::set<uint64_t> clusters;
  for (size_t self = 0; self < kPods; ++self) {
    for (uint32_t view = 0; view < 1U << kPods; ++view) {
      const Discovered found =
          Decide(self, std::bitset<kPods>(view).to_string('.', 'n'));
      if (found.kind == kWaits) continue;
      clusters.insert(kv::InitialClusterMap(found.founders).cluster_id);
    }
  }
  EXPECT_THAT(clusters, ElementsAre(MapOfPods(0, 3).cluster_id));
}

TEST_F(DiscoveryTest, NewPodsWaitForOldOnesThatAreSilentOrNotInDns) {
  EXPECT_THAT(Decide(5, "-----nnnnn").reason, HasSubstr("may hold data"));
  EXPECT_THAT(Decide(5, ".....nnnnn").reason, HasSubstr("numbered 0 to 4"));
  EXPECT_THAT(Decide(0, "n....nnnnn").reason, HasSubstr("found 1 of 5"));
  EXPECT_THAT(Decide(0, "nnnnn-").reason, HasSubstr("10.0.0.5:1"));
  EXPECT_EQ(Decide(0, "nnnnnn").kind, kFounds);
}

TEST_F(DiscoveryTest, AFounderTakesTheCompleteListFromAnother) {
  const Discovered found = Decide(3, "l");
  ASSERT_EQ(found.kind, kFounds);
  EXPECT_EQ(kv::InitialClusterMap(found.founders).cluster_id,
            cluster_.cluster_id);
}

TEST_F(DiscoveryTest, TooManyFoundersWait) {
  domain_ = ".example.com";
  cluster_ = MapOfPods(0, 5);
  EXPECT_THAT(Decide(0, "nnnnnn").reason, HasSubstr("but --expect is 5"));
  EXPECT_EQ(Decide(5, "....lnnnn").kind, kWaits);
}

TEST_F(DiscoveryTest, ARunningClusterIsJoinedExceptByALateFounder) {
  EXPECT_EQ(Decide(5, "r----").kind, kJoins);
  EXPECT_EQ(Decide(0, "nrm--").kind, kJoins) << "it has lost its disk";
  EXPECT_EQ(Decide(0, "nr---").kind, kFounds);
  cluster_.nodes.push_back(MapOfPods(5, 1).nodes.front());
  EXPECT_EQ(Decide(5, "rrrrr").kind, kJoins) << "listed, but not a founder";
  cluster_.nodes.front().state = kv::NodeState::kLeft;
  EXPECT_EQ(Decide(0, "nrrrr").kind, kJoins);
}

TEST_F(DiscoveryTest, NeitherOfTwoClustersIsJoined) {
  const std::vector<Asked> asked = {
      {Pod(0), InquiryReply{std::make_shared<kv::ClusterMap>(cluster_)}},
      {Pod(5),
       InquiryReply{std::make_shared<kv::ClusterMap>(MapOfPods(5, 5))}}};
  EXPECT_THAT(
      DecideDiscovery(discovery_, kv::FileOfServers({Pod(1)}), asked).reason,
      HasSubstr("different clusters"));
}

TEST(DiscoveryFlags, ContradictionsAreRejected) {
  const auto error = [](std::vector<const char*> words) {
    words.insert(words.begin(), "kv739d");
    const auto line =
        ParseCommandLine(static_cast<int>(words.size()), words.data());
    return (line.ok() ? LoadConfiguration(*line).status() : line.status())
        .ToString();
  };
  EXPECT_EQ(error({"--discover=kv", "--listen=a:1", "--expect=3"}), "OK");
  EXPECT_THAT(error({"--expect=3"}), HasSubstr("requires --discover"));
  EXPECT_THAT(error({"--discover=kv"}), HasSubstr("needs --listen"));
  EXPECT_THAT(error({"--discover=kv", "--listen=a:1", "--new-cluster"}),
              HasSubstr("cannot be combined"));
  EXPECT_THAT(error({"--discover=_a._tcp.kv:1", "--listen=a:1"}),
              HasSubstr("SRV records contain the ports"));
  EXPECT_THAT(
      error({"--discover=kv", "--listen=a:1", "--cluster=config/local.conf"}),
      HasSubstr("must not list servers"));
}

TEST(DnsNames, AreParsed) {
  const auto url = [](const char* text) {
    const auto name = kv::DnsName::Parse(text, 7);
    return name.ok() ? name->ToUrl() : "invalid";
  };
  EXPECT_EQ(url("KV.example.com"), "dns://kv.example.com:7");
  EXPECT_EQ(url("dns:///kv.:8"), "dns://kv.:8");
  EXPECT_EQ(url("_kv._tcp.a"), "dns+srv://_kv._tcp.a");
  for (const char* bad : {"dns://", "dns://a:0", "dns://a,b", "http://a"}) {
    EXPECT_EQ(url(bad), "invalid") << bad;
  }
  EXPECT_THAT(kv::LoadCluster("dns://a b").status().ToString(),
              HasSubstr("expected dns://NAME[:PORT]"));
}

TEST(DnsNames, UnusableSrvRecordsAndTruncatedResponsesAreSkipped) {
  const auto record = [](const std::string& target) {
    return std::string("\0\0\x21\0\1\0\0\0\0\0", 10) +
           static_cast<char>(6 + target.size()) +
           std::string("\0\0\0\0\0\7", 6) + target;
  };
  const std::string response = std::string("\0\0\x80\0\0\0\0\3\0\0\0\0", 12) +
                               record({'\0'}) + record({'\1', ' ', '\0'}) +
                               record({'\1', 'a', '\0'});
  EXPECT_THAT(kv::ReadSrvResponse(response), ElementsAre(kv::Address{"a", 7}));
  for (size_t size = 0; size < response.size(); ++size) {
    EXPECT_TRUE(kv::ReadSrvResponse(response.substr(0, size)).empty()) << size;
  }
}

}  // namespace
}  // namespace kv739::server
