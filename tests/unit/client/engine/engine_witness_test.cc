// Gets that the engine confirms itself, with servers played by hand.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/engine/engine.h"
#include "kv/base/fields.h"
#include "kv/request/witness.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

class EngineWitnessTest : public ::testing::Test {
 protected:
  static constexpr raft::Term kTerm{7};
  using Get = std::shared_ptr<Operation>;

  explicit EngineWitnessTest(uint32_t level = kv::kOldestLevel) {
    map_.feature_level = level;
    ++map_.epoch;
    engine_.LearnMap(map_);
    engine_.LearnLeader(map_.groups[0].id, map_.nodes[0].address.ToString());
    for (NodeIndex node = 0; node < 5; ++node) engine_.OnConnected(node);
  }

  Get Submit() {
    auto get =
        std::make_shared<Operation>(kv::Request{{kv::Action::kGet, "k"}});
    get->deadline = now_ + 5 * kSecond;
    EXPECT_EQ(engine_.Submit(get, now_), KV739_OK);
    return get;
  }
  // Replaces `gets_` and `questions_` with what the engine sends now.
  void Take() {
    gets_.clear();
    questions_.clear();
    for (auto send = engine_.TakeSends(); !send.empty();
         send = engine_.TakeSends()) {
      for (const NodeIndex node : send) {
        for (const Outgoing& out : engine_.TakeBatch(node)) {
          if (out.operation->request.action == kv::Action::kGet) {
            gets_.push_back(out);
          } else {
            EXPECT_TRUE(questions_.emplace(node, out.tag).second);
          }
        }
      }
    }
  }
  Get Send() {
    Get get = Submit();
    Take();
    return get;
  }
  std::vector<NodeIndex> Asked() const {
    std::vector<NodeIndex> asked;
    asked.reserve(questions_.size());
    for (const auto& [node, tag] : questions_) asked.push_back(node);
    return asked;
  }
  raft::NodeId IdOf(NodeIndex node) const { return map_.nodes[node].id; }

  // The leader names these other voters, or has confirmed the get itself.
  void Answer(const Outgoing& get, const std::vector<NodeIndex>& others) {
    kv::Result answer;
    answer.tag = get.tag;
    answer.found = true;
    kv::ReadCondition condition{map_.generation, group_, kTerm, 2};
    for (const NodeIndex node : others) condition.others.push_back(IdOf(node));
    if (!others.empty()) {
      answer.condition =
          std::make_shared<std::string>(kv::EncodeFields(condition));
    }
    engine_.OnAnswers(0, {answer}, map_.epoch, now_);
  }
  void Answer() { Answer(gets_.at(0), {1, 2, 3, 4}); }
  void Report(NodeIndex node, const kv::TermReport& report) {
    kv::Result answer;
    answer.tag = questions_.at(node);
    answer.value = kv::EncodeFields(report);
    engine_.OnAnswers(node, {answer}, map_.epoch, now_);
  }
  void Report(NodeIndex node) {
    Report(node, {map_.generation, IdOf(node), {kTerm}});
  }
  void Pass(Instant time) { engine_.Tick(now_ += time); }
  static bool IsDone(const Get& get) { return get->server != nullptr; }

  void ExpectOrdinaryGet(const Get& get) {
    EXPECT_FALSE(IsDone(get));
    Take();
    ASSERT_EQ(gets_.size(), 1U);
    EXPECT_FALSE(gets_[0].has_witnesses);
    Answer(gets_[0], {});
    EXPECT_TRUE(IsDone(get));
  }

  Instant now_ = 1000 * kSecond;
  kv::ClusterMap map_ = MapOf(5);
  raft::GroupId group_ = map_.groups[0].id;  // that the leader names
  Engine engine_{map_, {.seed = 1}};
  std::vector<Outgoing> gets_;
  std::map<NodeIndex, uint64_t> questions_;  // their tags
};

TEST_F(EngineWitnessTest, TheLeaderAndTwoReportsAnswerInAnyOrder) {
  for (const bool leader_first : {true, false}) {
    const Get get = Send();
    ASSERT_THAT(Asked(), ::testing::ElementsAre(1, 2));
    EXPECT_TRUE(gets_.at(0).has_witnesses);
    Report(1);
    leader_first ? Answer() : Report(2);
    EXPECT_FALSE(IsDone(get));
    leader_first ? Report(2) : Answer();
    EXPECT_TRUE(IsDone(get));
    EXPECT_TRUE(get->result.found);
  }
}

TEST_F(EngineWitnessTest, GetsShareOnlyQuestionsThatHaveNotLeft) {
  const Get first = Submit();
  const Get second = Send();
  const std::vector<Outgoing> together = gets_;
  const auto earlier = questions_;
  const Get third = Send();
  ASSERT_EQ(Asked().size(), 2U);
  Answer();
  questions_ = earlier;
  Report(1);
  Report(2);
  for (const Outgoing& get : together) Answer(get, {1, 2, 3, 4});
  EXPECT_TRUE(IsDone(first));
  EXPECT_TRUE(IsDone(second));
  EXPECT_FALSE(IsDone(third));
}

TEST_F(EngineWitnessTest, OtherReportsDoNotCount) {
  const std::vector<kv::TermReport> reports = {
      {map_.generation, IdOf(2), {kTerm + 1}},
      {map_.generation, IdOf(2), {raft::Term()}},  // wiped or restarted
      {map_.generation, IdOf(2), {}},
      {map_.generation + 1, IdOf(2), {kTerm}},  // a stranger
      {map_.generation, IdOf(1), {kTerm}},      // another name of a witness
      {map_.generation, IdOf(0), {kTerm}},      // or of the leader
  };
  for (const kv::TermReport& report : reports) {
    const Get get = Send();
    Answer();
    Report(1);
    Report(2, report);
    ExpectOrdinaryGet(get);
    Pass(2 * kSecond);
  }
}

TEST_F(EngineWitnessTest, OnlyTheLeadersVotersCount) {
  const Get get = Send();
  Report(1);
  Report(2);
  Answer(gets_.at(0), {1, 3, 4});
  ExpectOrdinaryGet(get);
}

TEST_F(EngineWitnessTest, ReportsDoNotCountForTheGroupThatASlotHasMovedTo) {
  const Get get = Send();
  Report(1);
  Report(2);
  ++group_;
  Answer();
  ExpectOrdinaryGet(get);
}

TEST_F(EngineWitnessTest, ASilentWitnessDelaysOneGetBriefly) {
  const Get get = Send();
  Answer();
  Report(1);
  Pass(4 * kMillisecond);
  ExpectOrdinaryGet(get);
  Send();
  EXPECT_THAT(Asked(), ::testing::ElementsAre(1, 3));
}

TEST_F(EngineWitnessTest, AWitnessThatHasStalledOnceIsAskedAgain) {
  const Get get = Send();
  Answer();
  Report(1);
  const auto stalled = questions_;
  Pass(4 * kMillisecond);
  ExpectOrdinaryGet(get);
  Pass(800 * kMillisecond);
  questions_ = stalled;
  Report(2);
  Pass(kSecond);
  Send();
  EXPECT_THAT(Asked(), ::testing::ElementsAre(1, 2));
}

TEST_F(EngineWitnessTest, AReportThatIsALittleLateCausesAShortPause) {
  const Get get = Send();
  Answer();
  Report(1);
  const auto delayed = questions_;
  Pass(4 * kMillisecond);
  ExpectOrdinaryGet(get);
  questions_ = delayed;
  Report(2);
  Pass(100 * kMillisecond);
  Send();
  EXPECT_THAT(Asked(), ::testing::ElementsAre(1, 2));
}

TEST_F(EngineWitnessTest, FarWitnessesDelayFewGetsAndNoneForLong) {
  int delayed = 0;
  for (int n = 0; n < 300; ++n) {
    const Get get = Send();
    const auto asked = questions_;
    if (asked.empty()) {
      Answer(gets_.at(0), {});
    } else {
      ++delayed;
      Answer();
      Pass(4 * kMillisecond);
      ExpectOrdinaryGet(get);
    }
    Pass(80 * kMillisecond);
    questions_ = asked;
    for (const NodeIndex node : Asked()) Report(node);
  }
  EXPECT_GT(delayed, 0);
  EXPECT_LE(delayed, 10);
}

TEST_F(EngineWitnessTest, ALostConnectionEndsTheWaitAtOnce) {
  const Get get = Send();
  Answer();
  Report(1);
  engine_.OnBroken(2, "reset", now_);
  ExpectOrdinaryGet(get);
  Pass(2 * kSecond);
  Send();
  EXPECT_THAT(Asked(), ::testing::ElementsAre(1, 3));
}

TEST_F(EngineWitnessTest, ALeaderThatConfirmsItselfPausesTheQuestions) {
  const Get get = Send();
  Answer(gets_.at(0), {});
  EXPECT_TRUE(IsDone(get));
  Report(1);
  Report(2);
  Send();
  EXPECT_THAT(Asked(), ::testing::IsEmpty());
  Answer(gets_.at(0), {});
  Pass(2 * kSecond);
  Send();
  EXPECT_EQ(Asked().size(), 2U);
}

TEST_F(EngineWitnessTest, ClosingEndsAGetThatWaitsForReports) {
  const Get get = Send();
  Answer();
  engine_.Close();
  EXPECT_EQ(get->code(), KV739_E_CLOSED);
}

class EngineWitnessBeforeOpeningTest : public EngineWitnessTest {
 protected:
  EngineWitnessBeforeOpeningTest() : EngineWitnessTest(0) {}
};

TEST_F(EngineWitnessBeforeOpeningTest, NobodyIsAsked) {
  ExpectOrdinaryGet(Submit());
  EXPECT_THAT(Asked(), ::testing::IsEmpty());
}

}  // namespace
}  // namespace kv739::client
