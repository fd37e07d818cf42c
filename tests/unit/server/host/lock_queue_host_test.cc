// The order in which a leader gives the waiters of a lock their turns.
#include "kv/request/queue.h"
#include "tests/unit/server/host/data_model_fixture.h"

namespace kv739::server {
namespace {

class LockTurnsTest : public DataModelHostTest {
 protected:
  using State = kv::QueuePlace::State;

  void SetUp() override {
    Start();
    key_ = KeyIn(0);
  }
  uint64_t Poll(kv::QueuePlace place) {
    kv::Request request{{Action::kQueue, key_}};
    request.SetBody(place);
    request.wait_ms = kv::kMaxFeedWaitMs;
    return Send(std::move(request));
  }
  kv::QueuePlace PlaceIn(uint64_t tag) {
    return kv::QueuePlace::Decode(Await(tag).value).value();
  }
  kv::QueuePlace Join() { return PlaceIn(Poll({})); }

  std::string key_;
};

TEST_F(LockTurnsTest, AHandoverWakesOnlyTheNextWaiter) {
  kv::QueuePlace first = Join();
  ASSERT_EQ(first.state, State::kFirst);
  std::vector<uint64_t> polls(20);
  for (uint64_t& poll : polls) poll = Poll(Join());
  for (const uint64_t poll : polls) {
    ASSERT_FALSE(Answered(poll));
    Poll({first.ticket, State::kLeft});
    ASSERT_TRUE(Answered(poll));
    first = PlaceIn(poll);
    ASSERT_EQ(first.state, State::kFirst);
  }
}

TEST_F(LockTurnsTest, ASilentWaiterIsSkippedAndGetsItsPlaceBack) {
  const kv::QueuePlace silent = Join();
  const kv::QueuePlace next = PlaceIn(Poll(Join()));
  ASSERT_EQ(next.state, State::kFirst);
  const uint64_t poll = Poll(next);
  EXPECT_FALSE(Answered(Poll(silent)));
  EXPECT_EQ(PlaceIn(poll).state, State::kWaiting);
}

TEST_F(LockTurnsTest, TheOrderSurvivesAnElection) {
  Join();
  const kv::QueuePlace early = Join(), late = Join();
  ReplaceLeader(0);
  const uint64_t late_poll = Poll(late);
  EXPECT_GT(Join().ticket, late.ticket);
  EXPECT_EQ(PlaceIn(Poll(early)).state, State::kFirst);
  EXPECT_FALSE(Answered(late_poll));
}

TEST_F(LockTurnsTest, ANewLeaderKeepsThePlacesOfWaitersForSomeSeconds) {
  Poll(Join());
  ReplaceLeader(0);
  cluster_->Tick(2000 / kTickMs);
  const kv::QueuePlace late = Join();
  EXPECT_EQ(late.state, State::kWaiting);
  cluster_->Tick(6000 / kTickMs);
  EXPECT_EQ(PlaceIn(Poll(late)).state, State::kFirst);
}

TEST_F(LockTurnsTest, ANewLeaderDoesNotWaitForAWaiterThatHasLeft) {
  const kv::QueuePlace place = Join();
  Poll(place);
  Poll({place.ticket, State::kLeft});
  ReplaceLeader(0);
  EXPECT_EQ(Join().state, State::kFirst);
}

TEST_F(LockTurnsTest, AMoveSendsAllWaitersOn) {
  Poll(Join());
  const uint64_t poll = Poll(Join());
  Move(key_, 1);
  AwaitMoves();
  ASSERT_TRUE(Answered(poll));
  EXPECT_EQ(PlaceIn(poll).state, State::kWaiting);
}

TEST_F(LockTurnsTest, AMalformedRequestIsRejected) {
  kv::Request request{{Action::kQueue, key_}};
  request.SetPayload("?");
  EXPECT_EQ(Do(request).code, kv::Code::kInvalidArgument);
}

}  // namespace
}  // namespace kv739::server
