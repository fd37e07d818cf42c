// Who a server is when it starts: every case that a data directory, a cluster
// file and the answers of others can make. The others are functions here.
#include "server/join/joining.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "server/join/inquiries.h"
#include "server/membership/map_file.h"
#include "server/os/exit_code.h"
#include "tests/unit/server/outer_temp_dir.h"

namespace kv739::server {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

kv::ClusterFile File(const std::string& text) {
  auto file = kv::ParseClusterFile(text, "test");
  EXPECT_TRUE(file.ok()) << file.status();
  return *std::move(file);
}

kv::Address At(const std::string& text) { return *kv::Address::Parse(text); }

constexpr char kFive[] = "h:1\nh:2\nh:3\nh:4\nh:5\n";

class JoiningTest : public testing::Test {
 protected:
  JoiningTest() {
    config_.cluster = File(kFive);
    config_.listen = At("h:1");
    config_.data_dir = temp_.Sub("data");
    config_.deadline = absl::ZeroDuration();
    cluster_ = kv::InitialClusterMap(config_.cluster);
    questions_.inquire = [this](const kv::Address& to, const kv::Address& own,
                                absl::Duration) { return Inquire(to, own); };
    questions_.join = [this](const kv::Address& to,
                             const JoinQuestion& question,
                             absl::Duration) { return AnswerTo(to, question); };
    questions_.appear = [this](const kv::ClusterMap& file,
                               uint64_t incarnation) {
      reserved_ = incarnation;
      EXPECT_EQ(file, kv::InitialClusterMap(config_.cluster));
      return std::make_unique<FakePresence>(this);
    };
    questions_.addresses_of = [](const std::string& host) {
      return std::vector<std::string>{host == "other-name" ? "h" : host};
    };
  }

  class FakePresence : public Presence {
   public:
    explicit FakePresence(JoiningTest* test) : test_(test) {
      ++test->presences_;
    }
    ~FakePresence() override { --test_->presences_; }
    void Explain(const std::string& why) override {
      test_->explanations_.push_back(why);
    }

   private:
    JoiningTest* const test_;
  };

  absl::StatusOr<InquiryReply> Inquire(const kv::Address& to,
                                       const kv::Address& own) {
    const std::lock_guard lock(mutex_);
    EXPECT_EQ(own, config_.listen);
    asked_.insert(to.ToString());
    if (silent_ > 0) --silent_;
    if (silent_ > 0) return absl::UnavailableError("refused");
    InquiryReply reply{std::make_shared<kv::ClusterMap>(
        up_ ? cluster_ : kv::InitialClusterMap(File(kFive)))};
    reply.is_new = !up_;
    reply.met = up_ && met_ && to == At("h:3");
    return reply;
  }

  // The leader of the directory is at h:4.
  absl::StatusOr<JoinReply> AnswerTo(const kv::Address& to,
                                     const JoinQuestion& question) {
    joins_.push_back(to.ToString());
    if (!refusal_.ok()) return refusal_;
    if (joins_.size() < 3) return absl::UnavailableError("no leader yet");
    if (!(to == At("h:4"))) return JoinReply{"h:4", std::nullopt};
    auto after =
        kv::ApplyDirectoryChange(&cluster_, kv::AddNode{question.node});
    if (!after.ok()) return after.status();
    cluster_ = *after;
    return JoinReply{"", cluster_};
  }

  absl::StatusOr<Membership> Begin() {
    return BeginMembership(config_, questions_);
  }
  // Expects an error and returns its text.
  std::string Fail(ExitCode code) {
    const auto membership = Begin();
    EXPECT_FALSE(membership.ok());
    EXPECT_EQ(ExitCodeOf(membership.status()), code) << membership.status();
    return std::string(membership.status().message());
  }
  // As the node does it; the directory is given up again.
  Membership Start() {
    auto membership = Begin();
    EXPECT_TRUE(membership.ok()) << membership.status();
    if (!membership.ok()) return Membership();
    if (membership->joining()) {
      config_.deadline = absl::Minutes(1);
      absl::Status status = Join(config_, questions_, &*membership);
      EXPECT_TRUE(status.ok()) << status;
    }
    WriteText(membership->directory->wal_path() + "/1", "x");
    WriteText(membership->directory->db_path() + "/CURRENT", "x");
    EXPECT_TRUE(membership->directory->MarkInitialized().ok());
    membership->directory = nullptr;
    return *std::move(membership);
  }
  void Save(const kv::ClusterMap& map) {
    ASSERT_TRUE(WriteMapFile(config_.data_dir + "/cluster_map", map).ok());
  }
  raft::NodeId FileId(const std::string& address) {
    return kv::InitialClusterMap(File(kFive)).FindNode(At(address))->id;
  }
  void Change(const kv::DirectoryChange& change) {
    auto after = kv::ApplyDirectoryChange(&cluster_, change);
    ASSERT_TRUE(after.ok()) << after.status();
    cluster_ = *after;
  }

  OuterTempDir temp_;
  MembershipConfig config_;
  ServerQuestions questions_;

  std::mutex mutex_;
  kv::ClusterMap cluster_;  // as the others have it
  bool up_ = false;         // they run; otherwise they are new, too
  int silent_ = 0;          // this many questions later
  bool met_ = false;
  std::set<std::string> asked_;
  std::vector<std::string> joins_;
  absl::Status refusal_;
  int presences_ = 0;
  uint64_t reserved_ = 0;
  std::vector<std::string> explanations_;
};

TEST_F(JoiningTest, TheFirstStartOfAllIsFromTheFile) {
  const Membership made = Start();
  EXPECT_EQ(made.self.id, FileId("h:1"));
  EXPECT_EQ(made.self.metrics_port, 9090);
  EXPECT_EQ(*made.map, cluster_);
  EXPECT_EQ(made.first, cluster_);
  EXPECT_THAT(asked_, ElementsAre("h:2", "h:3", "h:4", "h:5"));
  // The second start asks nobody.
  asked_.clear();
  EXPECT_EQ(Start().self.id, made.self.id);
  EXPECT_TRUE(asked_.empty());
}

// The disks of a majority were replaced; who has the data starts later.
TEST_F(JoiningTest, ItBeginsNothingWhileOneWithDataMayBeMissing) {
  silent_ = 9;  // two rounds
  up_ = met_ = true;
  const auto made = Begin();
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_TRUE(made->joining());
  EXPECT_NE(made->self.id, FileId("h:1"));
  EXPECT_EQ(presences_, 0) << "its port is needed";
  ASSERT_FALSE(explanations_.empty());
  EXPECT_THAT(explanations_[0],
              HasSubstr("waiting for h:2, h:3, h:4 and h:5, which are not "
                        "responding and may hold data"));
}

// h:1 to h:100, of which those up to `last` are waiting to begin.
class HundredServersTest : public JoiningTest {
 protected:
  HundredServersTest() {
    std::string file;
    for (int i = 1; i <= 100; ++i) absl::StrAppend(&file, "h:", i, "\n");
    config_.cluster = File(file);
    cluster_ = kv::InitialClusterMap(config_.cluster);
    questions_.inquire =
        [this](const kv::Address& to, const kv::Address&,
               absl::Duration timeout) -> absl::StatusOr<InquiryReply> {
      ++calls_;
      if (to.port > last_) return absl::UnavailableError("refused");
      if (timeout < needs_) return absl::DeadlineExceededError("slow");
      return InquiryReply{.map = std::make_shared<kv::ClusterMap>(cluster_),
                          .is_new = true};
    };
  }

  Inquiries InquireAtAll() const {
    std::vector<kv::Address> servers;
    for (const kv::NodeInfo& node : cluster_.nodes) {
      servers.push_back(node.address);
    }
    return {servers, config_.listen, kInquireTimeout};
  }
  // No time passes.
  void FinishRound(Inquiries* inquiries) {
    while (!inquiries->round_is_over()) {
      for (const Inquiry& one : inquiries->Take()) {
        inquiries->Record(
            absl::UnixEpoch(),
            {one.number, questions_.inquire(one.to, one.own, one.timeout)});
      }
    }
  }
  void AskSome(Inquiries* inquiries) {
    inquiries->BeginRound(absl::UnixEpoch());
    FinishRound(inquiries);
  }
  raft::NodeId Self() const { return cluster_.FindNode(config_.listen)->id; }

  std::atomic<size_t> calls_ = 0;
  int last_ = 100;
  absl::Duration needs_;
};

TEST_F(HundredServersTest, AServerThatHasRepliedIsNotAskedAgain) {
  last_ = 50;
  Inquiries inquiries = InquireAtAll();
  AskSome(&inquiries);
  EXPECT_LT(calls_.exchange(0), 49 + 2 * Inquiries::kFailuresPerRound);
  AskSome(&inquiries);
  EXPECT_LT(calls_.exchange(0), 2 * Inquiries::kFailuresPerRound);
  last_ = 100;
  AskSome(&inquiries);
  EXPECT_EQ(calls_, 50u);
  EXPECT_FALSE(inquiries.AskSkipped());
}

TEST_F(HundredServersTest, ASlowServerGetsMoreTime) {
  needs_ = 3 * kInquireTimeout;
  Inquiries inquiries = InquireAtAll();
  for (int round = 0; round < 3; ++round) {
    AskSome(&inquiries);
    inquiries.AskSkipped();
    FinishRound(&inquiries);
  }
  for (const Asked& other : inquiries.asked()) EXPECT_TRUE(other.reply.ok());
}

TEST_F(HundredServersTest, EveryServerIsAskedBeforeItGoesOnWithoutSome) {
  // Its own group is running, most others are down, and the last has met it.
  questions_.inquire = [this](const kv::Address& to, const kv::Address&,
                              absl::Duration) -> absl::StatusOr<InquiryReply> {
    if (to.port > 5 && to.port < 100) return absl::UnavailableError("refused");
    return InquiryReply{.map = std::make_shared<kv::ClusterMap>(cluster_),
                        .met = to.port == 100};
  };
  const auto membership = Begin();
  ASSERT_TRUE(membership.ok()) << membership.status();
  EXPECT_TRUE(membership->joining());
}

TEST_F(HundredServersTest, TheFirstServerVouchesIfAllAreNewTwice) {
  std::atomic<size_t> new_until = 2 * 99;
  questions_.inquire = [&](const kv::Address& to, const kv::Address&,
                           absl::Duration) -> absl::StatusOr<InquiryReply> {
    return InquiryReply{.map = std::make_shared<kv::ClusterMap>(cluster_),
                        .is_new = ++calls_ <= new_until,
                        .incarnation = to.port};
  };
  EXPECT_EQ(Begin()->directory->Vouched().size(), 100u);
  EXPECT_EQ(calls_.exchange(0), 2 * 99u);
  config_.data_dir = temp_.Sub("again");
  --new_until;
  EXPECT_TRUE(Begin()->directory->Vouched().empty());
}

TEST_F(HundredServersTest, OnlyAServerThatIsVouchedForNeedNotAskAll) {
  config_.listen = At("h:50");
  for (const uint64_t vouched : {7, 8, 0}) {
    questions_.inquire = [&](const kv::Address& to, const kv::Address&,
                             absl::Duration) -> absl::StatusOr<InquiryReply> {
      ++calls_;
      if (to.port == 1 && vouched == 0) return absl::UnavailableError("down");
      return InquiryReply{
          .map = std::make_shared<kv::ClusterMap>(cluster_),
          .met = to.port == 49,
          .vouched = {{Self(), vouched == 7 ? reserved_ : vouched}}};
    };
    config_.data_dir = temp_.Sub(absl::StrCat(vouched));
    const auto membership = Begin();
    ASSERT_TRUE(membership.ok()) << membership.status();
    EXPECT_EQ(membership->joining(), vouched != 7);
    EXPECT_EQ(membership->directory->Vouched().empty(), vouched != 7);
    EXPECT_EQ(calls_.exchange(0) == 1, vouched == 7);
  }
}

TEST_F(HundredServersTest, TheVoucherNeedNotBeInGroupZero) {
  std::ranges::reverse(config_.cluster.servers);
  config_.listen = At("h:50");
  cluster_ = kv::InitialClusterMap(config_.cluster);
  questions_.inquire = [&](const kv::Address&, const kv::Address&,
                           absl::Duration) {
    ++calls_;
    return InquiryReply{.map = std::make_shared<kv::ClusterMap>(cluster_),
                        .vouched = {{Self(), reserved_}}};
  };
  EXPECT_FALSE(Begin()->joining());
  EXPECT_EQ(calls_, 1u);
}

TEST_F(HundredServersTest, ASlowServerDoesNotPreventVouching) {
  std::atomic<int> timeouts = 0;
  questions_.inquire = [&](const kv::Address& to, const kv::Address&,
                           absl::Duration) -> absl::StatusOr<InquiryReply> {
    if (++calls_ > 99 && ++timeouts <= 50)
      return absl::DeadlineExceededError("slow");
    return InquiryReply{.map = std::make_shared<kv::ClusterMap>(cluster_),
                        .is_new = true,
                        .incarnation = to.port};
  };
  EXPECT_EQ(Begin()->directory->Vouched().size(), 100u);
}

TEST_F(HundredServersTest, ADirectoryReplacedBetweenTheRoundsIsNotVouchedFor) {
  questions_.inquire = [&](const kv::Address& to, const kv::Address&,
                           absl::Duration) {
    return InquiryReply{
        .map = std::make_shared<kv::ClusterMap>(cluster_),
        .is_new = true,
        .incarnation = ++calls_ > 99 && to.port == 50 ? 2u : 1u};
  };
  const PeerIncarnations known = Begin()->directory->Vouched();
  EXPECT_EQ(known.size(), 99u);
  EXPECT_FALSE(known.contains(cluster_.FindNode(At("h:50"))->id));
}

class VouchedStartTest : public HundredServersTest,
                         public ::testing::WithParamInterface<bool> {
 protected:
  VouchedStartTest() {
    config_.cluster.hash_tags = GetParam();
    cluster_ = kv::InitialClusterMap(config_.cluster);
  }
};
INSTANTIATE_TEST_SUITE_P(HashTags, VouchedStartTest, ::testing::Bool());

// h:100 has never connected to h:50, and is the only server that still has
// data.
TEST_P(VouchedStartTest, AnyServerRecognizesALostDisk) {
  const auto map = std::make_shared<const kv::ClusterMap>(cluster_);
  const uint64_t interrupted =
      *(*DataDirectory::Open(temp_.Sub("interrupted")))->ReserveIncarnation();
  config_.listen = At("h:100");
  questions_.inquire = [&](const kv::Address&, const kv::Address&,
                           absl::Duration) {
    return InquiryReply{
        .map = map,
        .vouched = {{Self(), reserved_},
                    {map->FindNode(At("h:50"))->id, interrupted}}};
  };
  ASSERT_FALSE(Start().joining());
  ASSERT_TRUE(Begin()->directory->KeepLevel(map->feature_level).ok());
  const auto survivor = Begin();
  ASSERT_TRUE(survivor.ok()) << survivor.status();
  const MapHolder maps(map);

  config_.listen = At("h:50");
  config_.new_cluster = true;
  questions_.inquire = [&](const kv::Address& to, const kv::Address& own,
                           absl::Duration) {
    return to.port == 100
               ? HandleInquiry(maps, *survivor->directory, own.ToString(), 0)
               : InquiryReply{.map = map, .is_new = true};
  };
  config_.data_dir = temp_.Sub("replaced");
  EXPECT_TRUE(Begin()->joining());

  std::filesystem::copy(temp_.Sub("interrupted"), temp_.Sub("copy"));
  // A server that was only stopped while it waited keeps its place.
  config_.data_dir = temp_.Sub("interrupted");
  const auto resumed = Begin();
  ASSERT_TRUE(resumed.ok()) << resumed.status();
  EXPECT_FALSE(resumed->joining());
  EXPECT_EQ(resumed->directory->identity().incarnation, interrupted);

  // Once it has run, a copy of its empty directory is a lost disk too.
  ASSERT_TRUE(survivor->directory->CheckPeer(Self(), interrupted).ok());
  config_.data_dir = temp_.Sub("copy");
  EXPECT_TRUE(Begin()->joining());
}

TEST_F(JoiningTest, ACorruptVouchedFilePreventsAStartUntilAllServersHaveRun) {
  Start();
  const std::string path = config_.data_dir + "/vouched";
  WriteText(path, "kv739 pee");
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr(path));
  std::filesystem::remove(path);
  {
    const auto running = Begin();
    WriteText(path, "kv739 pee");
    running->directory->DeleteVouched();
  }
  EXPECT_TRUE(Begin().ok());
}

TEST_F(JoiningTest, AReservedIncarnationIsUsedOnlyOnce) {
  const auto open = [&] { return *DataDirectory::Open(config_.data_dir); };
  const uint64_t reserved = *open()->ReserveIncarnation();
  {
    const auto directory = open();
    EXPECT_EQ(*directory->ReserveIncarnation(), reserved);
    ASSERT_TRUE(directory->MakeIdentity(1, raft::NodeId(2), "h:1").ok());
  }
  ASSERT_TRUE(std::filesystem::remove(config_.data_dir + "/identity"));
  EXPECT_NE(*open()->ReserveIncarnation(), reserved);
  // Files that a crash has cut short do not prevent a start.
  WriteText(config_.data_dir + "/identity.unfinished", "kv739 data");
  WriteText(config_.data_dir + "/identity.unfinished.unfinished", "");
  EXPECT_TRUE(open()->ReserveIncarnation().ok());
}

TEST_F(JoiningTest, AnOperatorMaySayThatTheMissingAreGone) {
  silent_ = 1 << 20;
  config_.new_cluster = true;
  const auto made = Begin();
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_EQ(made->self.id, FileId("h:1"));
  EXPECT_FALSE(made->joining());
}

// The others' file has the same lines in another order, and gives the cluster.
TEST_F(JoiningTest, AnotherOrderOfTheFileIsTheSameClusterAlsoLater) {
  const std::string texts[] = {kFive, "h:1\nh:5\nh:4\nh:3\nh:2\n"};
  const auto id = [&](int i) {
    return kv::InitialClusterMap(File(texts[i])).cluster_id;
  };
  // The fixture's others have the first text; theirs must be the smaller one.
  ASSERT_NE(id(0), id(1));
  config_.cluster = File(texts[1]);
  const auto made = Begin();
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_EQ(made->directory->identity().cluster_id, std::min(id(0), id(1)));
  EXPECT_EQ(made->first.groups, made->map->groups);
}

// The same with the names of the servers.
TEST_F(JoiningTest, AServerTakesTheNamesThatTheOthersHave) {
  config_.cluster = File(
      "other-name:1\nother-name:2\nother-name:3\nother-name:4\n"
      "other-name:5\n");
  config_.listen = At("other-name:1");
  std::set<std::string> names;
  questions_.inquire = [&](const kv::Address& to, const kv::Address& own,
                           absl::Duration) -> absl::StatusOr<InquiryReply> {
    const std::lock_guard lock(mutex_);
    names.insert(own.ToString());
    InquiryReply reply{std::make_shared<kv::ClusterMap>(cluster_)};
    reply.is_new = !up_;
    // Only the address that the cluster has for it tells.
    reply.met = met_ && own == At("h:1") && to == At("h:3");
    return reply;
  };
  const Membership made = Start();
  EXPECT_EQ(made.self.id, FileId("h:1"));
  EXPECT_EQ(made.self.address, At("h:1"));
  EXPECT_EQ(made.map->cluster_id, cluster_.cluster_id);
  EXPECT_THAT(names, ElementsAre("h:1", "other-name:1"));
  // Later it knows by itself, and by any of its names.
  names.clear();
  EXPECT_EQ(Start().self.id, made.self.id);
  config_.cluster = File(kFive);
  config_.listen = At("h:1");
  EXPECT_EQ(Start().self.id, made.self.id);
  EXPECT_TRUE(names.empty());
  // A lost disk is found out.
  std::filesystem::remove_all(config_.data_dir);
  config_.cluster = File("other-name:1\nother-name:2\nother-name:3\n");
  config_.listen = At("other-name:1");
  up_ = met_ = true;
  EXPECT_TRUE(Begin()->joining());
}

TEST_F(JoiningTest, AFirstStartThatWasCutOffGoesOn) {
  config_.cluster = File("h:1\nh:5\nh:4\nh:3\nh:2\n");
  const uint64_t cluster = Begin()->directory->identity().cluster_id;
  std::filesystem::remove(config_.data_dir + "/cluster_map");
  const auto again = Begin();
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_EQ(again->self.id, FileId("h:1"));
  EXPECT_EQ(again->map->cluster_id, cluster);
  EXPECT_FALSE(again->joining());
  EXPECT_EQ(again->first.groups.size(), 1u);
}

TEST_F(JoiningTest, TheLastOfTheFirstFindsTheOthersRunning) {
  up_ = true;
  const Membership made = Start();
  EXPECT_EQ(made.self.id, FileId("h:1"));
  EXPECT_EQ(made.first.groups.size(), 1u);
  EXPECT_TRUE(joins_.empty());
}

// Its place was given to another before it ever came: it must not make the
// replica that the cluster began with.
TEST_F(JoiningTest, AFirstServerThatComesTooLateMakesNoReplica) {
  up_ = true;
  config_.cluster = File(std::string(kFive) + "\nh:9\n");
  cluster_ = kv::InitialClusterMap(config_.cluster);
  const kv::NodeInfo other = *cluster_.FindNode(At("h:9"));
  std::vector<raft::NodeId> target = cluster_.groups[0].target;
  const std::vector<raft::NodeId> before = target;
  std::replace(target.begin(), target.end(), FileId("h:1"), other.id);
  std::sort(target.begin(), target.end());
  Change(kv::SetTarget{{raft::GroupId(0), before, target}, true});
  EXPECT_EQ(Begin()->first.groups.size(), 1u) << "still a member";
  std::filesystem::remove_all(config_.data_dir);
  Change(kv::GroupSettled{raft::GroupId(0), raft::Index(9), target});
  const Membership made = Start();
  EXPECT_EQ(made.self.id, FileId("h:1"));
  EXPECT_TRUE(made.first.groups.empty());
  EXPECT_EQ(made.map->epoch, cluster_.epoch);
}

// It does not ask h:9, which may have met it.
TEST_F(JoiningTest, AnEmptyServerJoinsIfTheMapHasServersThatItsFileLacks) {
  up_ = true;
  kv::NodeInfo other;
  other.id = raft::NodeId(9);
  other.address = At("h:9");
  Change(kv::AddNode{other});
  EXPECT_NE(Start().self.id, FileId("h:1"));
}

TEST_F(JoiningTest, ALostDirectoryComesBackAsANewServer) {
  up_ = met_ = true;
  const Membership made = Start();
  EXPECT_NE(made.self.id, FileId("h:1"));
  EXPECT_TRUE(made.first.groups.empty() ||
              !made.first.groups[0].Concerns(made.self.id));
  EXPECT_EQ(joins_.back(), "h:4");
  EXPECT_EQ(made.map->FindNode(FileId("h:1"))->state, kv::NodeState::kLeft);
  EXPECT_TRUE(made.map->groups[0].Concerns(made.self.id));
  // Its next start is its own, whoever answers.
  up_ = false;
  EXPECT_EQ(Start().self.id, made.self.id);
  // Lost once more, and nobody has met the second one: its id gives it away.
  std::filesystem::remove_all(config_.data_dir);
  up_ = true;
  met_ = false;
  const Membership third = Start();
  EXPECT_NE(third.self.id, made.self.id);
  EXPECT_NE(third.self.id, FileId("h:1"));
}

TEST_F(JoiningTest, AServerThatIsNotInTheClusterNeedsToSayJoin) {
  up_ = true;
  config_.cluster = File(absl::StrCat(kFive, "h:6\n"));
  config_.listen = At("h:6");
  EXPECT_THAT(Fail(kExitUsage), HasSubstr("--join"));
  EXPECT_FALSE(*DataDirectory::HasIdentity(config_.data_dir));
  config_.join = true;
  const Membership made = Start();
  EXPECT_EQ(made.map->cluster_id, cluster_.cluster_id);
  EXPECT_EQ(made.self.metrics_port, 9095) << "the file's line";
  EXPECT_EQ(cluster_.Spares(), std::vector<raft::NodeId>{made.self.id});
  // With the old file or the new one, with or without --join.
  for (const char* text : {kFive, "h:7\nh:8\nh:3\n"}) {
    for (bool join : {true, false}) {
      config_.cluster = File(text);
      config_.join = join;
      EXPECT_EQ(Start().self.id, made.self.id) << text;
    }
  }
}

TEST_F(JoiningTest, PortsOfAServerThatIsInNoFile) {
  up_ = true;
  config_.listen = At("h:6");
  config_.join = true;
  {
    const auto made = Begin();
    EXPECT_EQ(made->self.metrics_port, 9095);
    EXPECT_EQ(made->self.http_port, 8085);
    EXPECT_TRUE(made->first.groups.empty());
  }
  std::filesystem::remove_all(config_.data_dir);
  config_.metrics_port = 77;
  const Membership made = Start();
  EXPECT_EQ(made.map->FindNode(made.self.id)->metrics_port, 77);
  EXPECT_EQ(made.map->FindNode(made.self.id)->http_port, 8085);
  config_.metrics_port = 0;
  EXPECT_EQ(Start().self.metrics_port, 77) << "as the map has it";
}

TEST_F(JoiningTest, JoiningThatWasCutOffGoesOnUnderTheSameId) {
  up_ = true;
  config_.listen = At("h:6");
  config_.join = true;
  const raft::NodeId id = Begin()->self.id;
  config_.join = false;
  {
    const auto again = Begin();
    ASSERT_TRUE(again.ok()) << again.status();
    EXPECT_TRUE(again->joining());
    EXPECT_EQ(again->self.id, id);
  }
  // The directory has it, the answer was lost.
  kv::NodeInfo node;
  node.id = id;
  node.address = config_.listen;
  Change(kv::AddNode{node});
  const auto again = Begin();
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_FALSE(again->joining());
  EXPECT_EQ(again->self.id, id);
  EXPECT_TRUE(joins_.empty());
}

TEST_F(JoiningTest, JoiningWaitsForTheOthersAndFollowsTheLeader) {
  up_ = true;
  silent_ = 12;
  config_.deadline = absl::Minutes(1);
  config_.listen = At("h:6");
  config_.join = true;
  Start();
  EXPECT_EQ(silent_, 0);
  EXPECT_GE(joins_.size(), 3u);
  EXPECT_EQ(joins_.back(), "h:4");
}

TEST_F(JoiningTest, JoiningEndsWithWhatTheOthersRefuse) {
  up_ = true;
  config_.listen = At("h:6");
  config_.join = true;
  auto made = Begin();
  refusal_ = absl::FailedPreconditionError("we are full");
  absl::Status status = Join(config_, questions_, &*made);
  EXPECT_THAT(std::string(status.message()), HasSubstr("we are full"));
  EXPECT_EQ(joins_.size(), 1u);
  refusal_ = absl::UnavailableError("not now");
  status = Join(config_, questions_, &*made);
  EXPECT_TRUE(absl::IsUnavailable(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("not now"));
  refusal_ = absl::UnimplementedError("");
  status = Join(config_, questions_, &*made);
  EXPECT_THAT(std::string(status.message()), HasSubstr("is itself waiting"));
}

// An operator may have to put other disks back first.
TEST_F(JoiningTest, WhoLostItsDiskWaitsForALeaderAndSaysForWhom) {
  up_ = met_ = true;
  auto made = Begin();
  ASSERT_TRUE(made->joining());
  explanations_.clear();
  const absl::Status status = Join(config_, questions_, &*made);
  EXPECT_TRUE(status.ok()) << status;
  EXPECT_GE(joins_.size(), 3u);
  ASSERT_FALSE(explanations_.empty());
  EXPECT_THAT(
      explanations_[0],
      HasSubstr(
          "3 of h:1, h:2, h:3, h:4, h:5 must be running with their data"));
  EXPECT_EQ(presences_, 0) << "its port is needed";
}

TEST_F(JoiningTest, CancelEndsTheWait) {
  Notification cancel;
  cancel.Notify();
  config_.cancel = &cancel;
  config_.deadline = absl::InfiniteDuration();
  config_.listen = At("h:6");
  config_.join = true;
  const auto membership = Begin();
  EXPECT_TRUE(absl::IsCancelled(membership.status()));
  EXPECT_EQ(ExitCodeOf(membership.status()), kExitStopped);
}

TEST_F(JoiningTest, WithoutAnAnswerJoiningFails) {
  config_.join = true;
  EXPECT_THAT(Fail(kExitFailure), HasSubstr("no server"));
  EXPECT_FALSE(*DataDirectory::HasIdentity(config_.data_dir));
}

TEST_F(JoiningTest, OneOfTheFirstServersIsNotMadeNewByJoin) {
  Start();
  config_.join = true;
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr("without --join"));
}

TEST_F(JoiningTest, TheIdentityDecidesAndNotTheFile) {
  Start();
  Save(cluster_);
  // Another file with one server that is still good.
  config_.cluster = File("x:1\nh:5\ny:1\nh:1\n");
  EXPECT_EQ(Start().self.id, FileId("h:1"));
  // One that has nobody of the cluster but us.
  config_.cluster = File("x:1\ny:1\nh:1\n");
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr("not to cluster"));
  config_.cluster = File(kFive);
  config_.listen = At("h:2");
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr("belongs to server h:1"));
}

TEST_F(JoiningTest, WithoutASavedMapTheFileMustBeOfTheCluster) {
  Start();
  config_.cluster = File("x:1\nh:5\nh:1\n");
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr("of cluster"));
  EXPECT_THAT(Fail(kExitDirectory), HasSubstr("file that created its cluster"));
  config_.cluster = File(kFive);
  EXPECT_EQ(Start().self.id, FileId("h:1"));
}

TEST_F(JoiningTest, WhoHasLeftDoesNotStartAgain) {
  up_ = true;
  config_.listen = At("h:6");
  config_.join = true;
  const Membership made = Start();
  Change(kv::RemoveNode{made.self.id, {}});
  EXPECT_EQ(Start().self.id, made.self.id) << "nobody has told it";
  Save(cluster_);
  EXPECT_THAT(Fail(kExitUsage), HasSubstr("has left the cluster"));
  std::filesystem::remove_all(config_.data_dir);
  config_.join = false;
  config_.cluster = File(absl::StrCat(kFive, "h:6\n"));
  EXPECT_THAT(Fail(kExitUsage), HasSubstr("--join"));
  config_.join = true;
  EXPECT_NE(Start().self.id, made.self.id);
}

TEST_F(JoiningTest, ADamagedMapIsFetchedAgain) {
  up_ = true;
  config_.listen = At("h:6");
  config_.join = true;
  const Membership made = Start();
  const std::string path = config_.data_dir + "/cluster_map";
  std::string bytes = ReadText(path);
  bytes[30] ^= 1;
  WriteText(path, bytes);
  EXPECT_EQ(Start().self.id, made.self.id);
  EXPECT_EQ(**ReadMapFile(path), cluster_);
  std::filesystem::remove(path);
  up_ = false;
  config_.deadline = absl::ZeroDuration();
  Fail(kExitFailure);
}

TEST_F(JoiningTest, AClusterForNewerProgramsIsLeftAlone) {
  Start();
  kv::ClusterMap newer = cluster_;
  newer.epoch = 9;
  newer.feature_level = kv::kFeatureLevel + 1;
  Save(newer);
  const std::string before = ReadText(config_.data_dir + "/cluster_map");
  EXPECT_THAT(
      Fail(kExitDirectory),
      AllOf(HasSubstr("cluster_map"),
            HasSubstr(absl::StrCat("feature level ", newer.feature_level)),
            HasSubstr(absl::StrCat("only up to ", kv::kFeatureLevel))));
  EXPECT_EQ(ReadText(config_.data_dir + "/cluster_map"), before);

  // An empty directory stays empty of an identity: others say it.
  std::filesystem::remove_all(config_.data_dir);
  questions_.inquire = [&](const kv::Address&, const kv::Address&,
                           absl::Duration) -> absl::StatusOr<InquiryReply> {
    return DecodeMap(kv::EncodeClusterMap(newer)).status();
  };
  for (bool join : {false, true}) {
    config_.join = join;
    EXPECT_THAT(Fail(kExitDirectory), HasSubstr("a newer version is needed"));
    EXPECT_FALSE(*DataDirectory::HasIdentity(config_.data_dir));
  }
}

TEST_F(JoiningTest, ServersOfTwoClustersInOneFileAreNoted) {
  config_.join = true;
  config_.listen = At("h:6");
  questions_.inquire = [&](const kv::Address& to, const kv::Address&,
                           absl::Duration) -> absl::StatusOr<InquiryReply> {
    const auto map = std::make_shared<kv::ClusterMap>(cluster_);
    if (to == At("h:2")) map->cluster_id ^= 1;
    return InquiryReply{map};
  };
  EXPECT_THAT(Fail(kExitUsage), HasSubstr("different clusters"));
}

// ---- the server that is asked ----

TEST_F(JoiningTest, AnInquiryTellsOfServersThatHaveBeenMet) {
  const MapHolder maps(std::make_shared<kv::ClusterMap>(cluster_));
  auto own = Begin();
  ASSERT_TRUE(own->directory->CheckPeer(FileId("h:2"), 5).ok());
  EXPECT_TRUE(HandleInquiry(maps, *own->directory, "h:2").met);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "h:3").met);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "h:9").met);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "rub bish").met);
  EXPECT_EQ(*HandleInquiry(maps, *own->directory, "h:3").map, cluster_);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "h:2").met_as_another);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "h:2", 5).met_as_another);
  EXPECT_TRUE(HandleInquiry(maps, *own->directory, "h:2", 6).met_as_another);
  EXPECT_FALSE(HandleInquiry(maps, *own->directory, "h:3", 6).met_as_another);
  EXPECT_FALSE(own->directory->HasMet(FileId("h:3"))) << "remembers nothing";
}

TEST_F(JoiningTest, AnOfferedMapNeedsAMatchingIncarnationAndNoDifferentOne) {
  MapHolder maps(std::make_shared<kv::ClusterMap>(cluster_));
  auto own = Begin();
  ASSERT_TRUE(own->directory->CheckPeer(FileId("h:2"), 5).ok());
  ASSERT_TRUE(own->directory->CheckPeer(FileId("h:3"), 6).ok());
  auto newer = std::make_shared<kv::ClusterMap>(cluster_);
  ++newer->epoch;
  const auto offer = [&](const PeerIncarnations& known) {
    return HandleOffer(newer, known, *own->directory, &maps);
  };
  EXPECT_TRUE(offer({{FileId("h:4"), 7}}));
  EXPECT_FALSE(offer({{FileId("h:2"), 5}, {FileId("h:3"), 7}}));
  EXPECT_EQ(maps.epoch(), cluster_.epoch);
  EXPECT_TRUE(offer({{FileId("h:2"), 5}, {FileId("h:4"), 7}}));
  EXPECT_EQ(maps.epoch(), newer->epoch);
}

TEST_F(JoiningTest, AJoinIsProposedAndAnswered) {
  MapHolder maps(std::make_shared<kv::ClusterMap>(cluster_));
  JoinQuestion question{cluster_.cluster_id, {}};
  question.node.id = raft::NodeId(9);
  question.node.address = At("h:9");
  DirectoryAnswer reply;
  int proposed = 0;
  const auto propose = [&](const kv::DirectoryChange& change,
                           DirectoryDone done) {
    ++proposed;
    if (reply.status.ok()) {
      Change(change);
      maps.Offer(std::make_shared<kv::ClusterMap>(cluster_));
    }
    done(reply);
  };
  const auto ask = [&]() -> absl::StatusOr<JoinReply> {
    absl::StatusOr<JoinReply> got = absl::InternalError("not called");
    HandleJoin(question, &maps, propose,
               [&](absl::StatusOr<JoinReply> answer) { got = answer; });
    return got;
  };
  reply.status = absl::UnavailableError("not leader");
  EXPECT_TRUE(absl::IsUnavailable(ask().status()));
  reply.leader = "h:3";
  EXPECT_EQ(ask()->leader, "h:3");
  EXPECT_FALSE(ask()->map.has_value());
  reply = DirectoryAnswer();
  EXPECT_NE(ask()->map->FindNode(raft::NodeId(9)), nullptr);
  reply.status = absl::FailedPreconditionError("full");
  EXPECT_TRUE(absl::IsFailedPrecondition(ask().status()));
  proposed = 0;
  question.cluster_id ^= 1;
  EXPECT_TRUE(absl::IsFailedPrecondition(ask().status()));
  question.cluster_id ^= 1;
  question.node.id = raft::NodeId();
  EXPECT_TRUE(absl::IsInvalidArgument(ask().status()));
  EXPECT_EQ(proposed, 0);
}

TEST(AddressOfAJoiner, IsNotTakenFromAConnectedServer) {
  const kv::ClusterMap map =
      kv::InitialClusterMap(*kv::ParseClusterFile("h:1,h:2,h:3", "f"));
  kv::NodeInfo twin = map.nodes[1];
  const auto connected = [](raft::NodeId) { return true; };
  EXPECT_TRUE(CheckAddressIsFree(map, twin, connected).ok()) << "it asks again";
  twin.id = raft::NodeId(9);
  EXPECT_TRUE(absl::IsUnavailable(CheckAddressIsFree(map, twin, connected)));
  EXPECT_TRUE(
      CheckAddressIsFree(map, twin, [](raft::NodeId) { return false; }).ok());
}

}  // namespace
}  // namespace kv739::server
