// The engine on virtual time, its servers played by hand.
#include "client/engine/engine.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kv/request/frames.h"
#include "kv/request/unknown_write.h"
#include "tests/support/requests.h"
#include "tests/unit/client/engine/maps.h"

namespace kv739::client {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

struct Sent {
  NodeIndex node;
  Outgoing out;
};

class EngineTest : public ::testing::Test {
 protected:
  explicit EngineTest(int servers = 5, Instant connect_timeout = kNever)
      : engine_(MapOf(servers), {.max_pending = 10'000,
                                 .seed = 1,
                                 .connect_timeout = connect_timeout}) {
    engine_.LearnMap(MapOf(servers));
  }

  std::shared_ptr<Operation> Submit(kv::Label kind, const std::string& key,
                                    Instant timeout = 5 * kSecond) {
    kv::Request request;
    label::Set(&request, kind);
    request.key = key;
    auto operation = std::make_shared<Operation>(std::move(request));
    operation->deadline = now_ + timeout;
    EXPECT_EQ(engine_.Submit(operation, now_), KV739_OK);
    return operation;
  }
  std::shared_ptr<Operation> Put(const std::string& key = "k",
                                 Instant timeout = 5 * kSecond) {
    return Submit(label::kPut, key, timeout);
  }
  std::shared_ptr<Operation> SubmitBytes(kv::Action action, size_t bytes,
                                         Instant timeout = 5 * kSecond) {
    kv::Request request{{action, "k"}};
    request.value.resize(bytes);
    auto operation = std::make_shared<Operation>(std::move(request));
    operation->deadline = now_ + timeout;
    EXPECT_EQ(engine_.Submit(operation, now_), KV739_OK);
    return operation;
  }

  // What the engine sends now, oldest first.
  std::vector<Sent> Take() {
    std::vector<Sent> all;
    Effects effects = engine_.TakeEffects();
    if (effects.fetch_map) map_fetches_.push_back(*effects.fetch_map);
    for (const auto& done : effects.done) done_.push_back(done);
    for (NodeIndex node : effects.send) {
      while (true) {
        std::vector<Outgoing> batch = engine_.TakeBatch(node);
        if (batch.empty()) break;
        for (Outgoing& out : batch) all.push_back({node, std::move(out)});
      }
    }
    return all;
  }
  // The same, when it must be one.
  Sent TakeOne() {
    std::vector<Sent> all = Take();
    EXPECT_EQ(all.size(), 1u);
    return all.empty() ? Sent{} : all.front();
  }

  void Advance(Instant time) {
    const Instant end = now_ + time;
    while (now_ < end) {
      now_ = std::min(end, now_ + kMillisecond);
      engine_.Tick(now_);
    }
  }

  static kv::Result Ok(const Sent& sent, bool found = false) {
    kv::Result answer;
    answer.tag = sent.out.tag;
    answer.found = found;
    return answer;
  }
  static kv::Result Refuse(const Sent& sent, kv::Code code,
                           const std::string& leader = "") {
    kv::Result answer;
    answer.tag = sent.out.tag;
    answer.code = code;
    answer.message = "refused";
    answer.leader = leader;
    return answer;
  }
  void Deliver(const Sent& sent, kv::Result answer, uint64_t epoch = 1) {
    std::vector<kv::Result> answers;
    answers.push_back(std::move(answer));
    engine_.OnAnswers(sent.node, std::move(answers), epoch, now_);
  }

  // Opens the session of the group that the next thing sent asks for.
  void OpenSession(kv::SessionId id = 100) {
    const Sent sent = TakeOne();
    ASSERT_EQ(kv::Label::Of(sent.out.operation->request), label::kOpenSession);
    kv::Result answer = Ok(sent);
    answer.session = id;
    Deliver(sent, answer);
  }
  // A put that has been sent under a session.
  std::shared_ptr<Operation> SentPut(Sent* sent) {
    auto operation = Put();
    OpenSession();
    *sent = TakeOne();
    return operation;
  }

  bool IsDone(const std::shared_ptr<Operation>& operation) {
    Effects effects = engine_.TakeEffects();
    for (const auto& done : effects.done) done_.push_back(done);
    for (NodeIndex node : effects.send) again_.push_back(node);
    return std::count(done_.begin(), done_.end(), operation) == 1;
  }
  int CodeOf(const std::shared_ptr<Operation>& operation) {
    EXPECT_TRUE(IsDone(operation));
    return operation->code();
  }

  Instant now_ = 1000 * kSecond;
  Engine engine_;
  std::vector<std::shared_ptr<Operation>> done_;
  std::vector<NodeIndex> map_fetches_;
  std::vector<NodeIndex> again_;
};

class EngineBatchTest : public EngineTest {
 protected:
  // Submits the puts of a batch to a cluster of that level.
  std::vector<Sent> SendPuts(uint32_t level = kv::kOldestLevel) {
    kv::ClusterMap map = MapOf(5);
    ++map.epoch;
    map.feature_level = level;
    engine_.LearnMap(map);
    for (const char* key : {"a", "b", "c"}) {
      kv::Request put{{kv::Action::kPut, key}};
      put.of_batch = true;
      puts_.push_back(std::make_shared<Operation>(std::move(put)));
      puts_.back()->deadline = now_ + 5 * kSecond;
      EXPECT_EQ(engine_.Submit(puts_.back(), now_), KV739_OK);
    }
    OpenSession();
    return Take();
  }

  std::vector<std::shared_ptr<Operation>> puts_;
};

TEST_F(EngineBatchTest, AClusterThatHasNotOpenedGetsEachWrite) {
  EXPECT_THAT(SendPuts(0), SizeIs(3));
}

TEST_F(EngineBatchTest, WhatTheResultLeavesOutIsSentAlone) {
  const Sent batch = SendPuts().at(0);
  kv::Result all = Ok(batch);
  kv::Result rejected = kv::Failure(kv::Code::kWrongType, "a list");
  rejected.tag = 2;
  kv::AppendResult(rejected, &all.value);
  kv::AppendResult({}, &all.value);
  Deliver(batch, all);
  const Sent alone = TakeOne();
  EXPECT_EQ(alone.out.operation, puts_[1]);
  EXPECT_GT(alone.out.identity.sequence, batch.out.identity.sequence);
  EXPECT_EQ(CodeOf(puts_[0]), 1);
  EXPECT_EQ(CodeOf(puts_[2]), KV739_E_REFUSED);
}

TEST_F(EngineBatchTest, ARejectedBatchIsSplit) {
  const Sent batch = SendPuts().at(0);
  Deliver(batch, Refuse(batch, kv::Code::kOverQuota));
  EXPECT_THAT(Take(), SizeIs(3));
}

TEST_F(EngineBatchTest, ABatchInDoubtIsOnlyRepeated) {
  const Sent batch = SendPuts().at(0);
  Deliver(batch, Refuse(batch, kv::Code::kUnknown));
  Advance(kFirstBackoff * 4);
  const Sent again = TakeOne();
  EXPECT_EQ(again.out.identity.sequence, batch.out.identity.sequence);
  Deliver(again, Refuse(again, kv::Code::kOverQuota));
  EXPECT_THAT(Take(), IsEmpty());
  for (const auto& put : puts_) EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

TEST_F(EngineTest, AReadIsSentAtOnceAndEnds) {
  auto get = Submit(label::kGet, "k");
  const Sent sent = TakeOne();
  EXPECT_EQ(sent.out.identity.session, 0u);
  kv::Result answer = Ok(sent, true);
  answer.value = "v";
  answer.version = 9;
  Deliver(sent, answer);
  EXPECT_EQ(CodeOf(get), 0);
  EXPECT_EQ(get->result.value, "v");
  EXPECT_EQ(get->result.version, 9u);
  EXPECT_EQ(engine_.pending(), 0u);
  EXPECT_FALSE(engine_.HasTimers());
}

TEST_F(EngineTest, WritesWaitForOneSessionAndKeepTheirOrder) {
  auto a = Put("a"), b = Put("b"), c = Put("c");
  OpenSession(100);
  const std::vector<Sent> sent = Take();
  ASSERT_EQ(sent.size(), 3u);
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(sent[i].out.identity.session, 100u);
    EXPECT_EQ(sent[i].out.identity.sequence, i + 1);
    EXPECT_EQ(sent[i].out.floor, 1u);
  }
  Deliver(sent[0], Ok(sent[0]));
  Put("d");
  EXPECT_EQ(TakeOne().out.floor, 2u);
  EXPECT_EQ(CodeOf(a), 1);
  EXPECT_FALSE(IsDone(b) || IsDone(c));
}

TEST_F(EngineTest, TheFirstOperationGoesToTheLeaderThatAHelloNames) {
  auto get = Submit(label::kGet, "k");
  const Effects first = engine_.TakeEffects();
  ASSERT_THAT(first.send, SizeIs(1));
  ASSERT_THAT(first.connect, SizeIs(5));
  const NodeIndex leader = (first.send[0] + 1) % 5;
  ASSERT_EQ(engine_.FirstGroup(first.send[0]), raft::GroupId(0));
  engine_.OnOtherLeader(first.send[0], raft::GroupId(0),
                        engine_.router().AddressOf(leader), now_);
  EXPECT_THAT(engine_.TakeBatch(first.send[0]), IsEmpty());
  EXPECT_EQ(TakeOne().node, leader);
  Submit(label::kGet, "k");
  EXPECT_THAT(engine_.TakeEffects().connect, IsEmpty());
}

TEST_F(EngineTest, FollowsTheNamedLeaderAtOnceAndRemembersIt) {
  auto get = Submit(label::kGet, "k");
  const Sent first = TakeOne();
  const NodeIndex leader = (first.node + 2) % 5;
  Deliver(first, Refuse(first, kv::Code::kNotLeader,
                        engine_.router().AddressOf(leader)));
  const Sent second = TakeOne();
  EXPECT_EQ(second.node, leader);
  Deliver(second, Ok(second));
  EXPECT_EQ(CodeOf(get), 1);
  Submit(label::kGet, "other");
  EXPECT_EQ(TakeOne().node, leader);
}

TEST_F(EngineTest, AScanGoesToTheGroupOfItsSlotAndIsRepeated) {
  kv::Request request;
  label::Set(&request, label::kScan);
  auto page = std::make_shared<kv::ScanRequest>();
  page->slot = 4000;
  request.scan = page;
  auto scan = std::make_shared<Operation>(std::move(request));
  scan->deadline = now_ + 60 * kSecond;
  ASSERT_EQ(engine_.Submit(scan, now_), KV739_OK);
  const Sent first = TakeOne();
  EXPECT_EQ(first.out.identity.session, 0u);
  const NodeIndex leader = (first.node + 2) % 5;
  Deliver(first, Refuse(first, kv::Code::kNotLeader,
                        engine_.router().AddressOf(leader)));
  Sent sent = TakeOne();
  EXPECT_EQ(sent.node, leader);
  // Neither a broken stream nor a server that has lost it ends a read.
  engine_.OnBroken(sent.node, "broken", now_);
  for (const kv::Code code : {kv::Code::kUnknown, kv::Code::kOverloaded,
                              kv::Code::kUnavailable, kv::Code::kWrongGroup}) {
    std::vector<Sent> next = Take();
    while (next.empty()) {
      Advance(kMillisecond);
      next = Take();
    }
    sent = next.back();
    EXPECT_FALSE(IsDone(scan));
    Deliver(sent, Refuse(sent, code));
  }
  std::vector<Sent> next = Take();
  while (next.empty()) {
    Advance(kMillisecond);
    next = Take();
  }
  kv::Result answer = Ok(next.back());
  answer.page = std::make_shared<kv::ScanPage>();
  answer.page->entries.push_back({{"v", 9}, "k"});
  Deliver(next.back(), answer);
  EXPECT_EQ(CodeOf(scan), KV739_OK);
  EXPECT_EQ(scan->result.page->entries[0].value, "v");
}

TEST_F(EngineTest, AScanWithoutAPageIsAnError) {
  kv::Request request;
  label::Set(&request, label::kScan);
  request.scan = std::make_shared<kv::ScanRequest>();
  auto scan = std::make_shared<Operation>(std::move(request));
  scan->deadline = now_ + kSecond;
  ASSERT_EQ(engine_.Submit(scan, now_), KV739_OK);
  const Sent sent = TakeOne();
  Deliver(sent, Ok(sent, true));
  EXPECT_EQ(CodeOf(scan), KV739_E_INTERNAL);
}

TEST_F(EngineTest, WithoutANameEveryMemberIsAskedAndThenAfterPauses) {
  Submit(label::kGet, "k");
  std::set<NodeIndex> asked;
  Sent sent = TakeOne();
  for (int i = 0; i < 5; ++i) {
    asked.insert(sent.node);
    Deliver(sent, Refuse(sent, kv::Code::kNotLeader));
    sent = TakeOne();
  }
  EXPECT_EQ(asked.size(), 5u);
  Instant before = now_;
  std::vector<Instant> pauses;
  for (int i = 0; i < 12; ++i) {
    Deliver(sent, Refuse(sent, kv::Code::kNotLeader));
    std::vector<Sent> next;
    while (next.empty()) {
      Advance(kMillisecond);
      next = Take();
      ASSERT_LT(now_, before + 2 * kSecond);
    }
    sent = next.front();
    pauses.push_back(now_ - before);
    before = now_;
  }
  EXPECT_LE(pauses.front(), kFirstBackoff + 4 * kMillisecond);
  EXPECT_GE(pauses.back(), kLastBackoff / 2);
  EXPECT_LE(pauses.back(), kLastBackoff + 4 * kMillisecond);
}

TEST_F(EngineTest, TwoThatNameEachOtherDoNotMakeAStorm) {
  Submit(label::kGet, "k", 3 * kSecond);
  int sends = 0;
  const Instant end = now_ + 3 * kSecond;
  while (now_ < end) {
    for (const Sent& sent : Take()) {
      ++sends;
      Deliver(sent, Refuse(sent, kv::Code::kNotLeader,
                           engine_.router().AddressOf((sent.node + 1) % 2)));
    }
    Advance(kMillisecond);
  }
  EXPECT_LT(sends, 100);
}

TEST_F(EngineTest, ALostAnswerIsAskedForAgainUnderTheSameIdentity) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnBroken(first.node, "reset", now_);
  const Sent second = TakeOne();
  EXPECT_NE(second.node, first.node);
  EXPECT_EQ(second.out.identity.session, first.out.identity.session);
  EXPECT_EQ(second.out.identity.sequence, first.out.identity.sequence);
  Deliver(second, Ok(second, true));
  EXPECT_EQ(CodeOf(put), 0);
}

TEST_F(EngineTest, AWriteThatWasSentAndNeverAnsweredIsUnknown) {
  Sent sent;
  auto put = SentPut(&sent);
  Advance(5 * kSecond - kMillisecond);
  EXPECT_FALSE(IsDone(put)) << "before its deadline";
  Advance(kMillisecond + 2 * TimerWheel<Operation>::kTick);
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
  const kv::Request settlement =
      kv::DecodeFields<kv::UnknownWrite>(put->result.value)
          .value()
          .Settlement();
  EXPECT_EQ(settlement.session, sent.out.identity.session);
  EXPECT_EQ(settlement.sequence, sent.out.identity.sequence);
}

TEST_F(EngineTest, ARefusalTakesAwayOnlyItsOwnDoubt) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnBroken(first.node, "reset", now_);
  const Instant end = now_ + 6 * kSecond;
  while (now_ < end) {
    for (const Sent& sent : Take()) {
      Deliver(sent, Refuse(sent, kv::Code::kNotLeader));
    }
    Advance(10 * kMillisecond);
  }
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN)
      << "the first try may have taken effect";
}

TEST_F(EngineTest, AWriteWhoseEveryTryWasRefusedTookNoEffect) {
  auto put = Put();
  OpenSession();
  const Instant end = now_ + 6 * kSecond;
  while (now_ < end) {
    for (const Sent& sent : Take()) {
      Deliver(sent, Refuse(sent, kv::Code::kUnavailable));
    }
    Advance(10 * kMillisecond);
  }
  EXPECT_EQ(CodeOf(put), KV739_E_TIMEOUT);
}

TEST_F(EngineTest, WhatNobodyTookIsUnavailable) {
  auto put = Put();
  auto get = Submit(label::kGet, "k");
  const Instant end = now_ + 6 * kSecond;
  while (now_ < end) {
    Effects effects = engine_.TakeEffects();
    for (const auto& done : effects.done) done_.push_back(done);
    for (NodeIndex node : effects.send) {
      engine_.OnBroken(node, "connection refused", now_);
    }
    Advance(kMillisecond);
  }
  EXPECT_EQ(CodeOf(put), KV739_E_UNAVAILABLE);
  EXPECT_EQ(CodeOf(get), KV739_E_UNAVAILABLE);
  EXPECT_THAT(get->result.message, HasSubstr("connection refused"));
  EXPECT_THAT(put->result.message, HasSubstr("connection refused"));
  EXPECT_THAT(get->result.message, HasSubstr("10.0.0.1:500"));
}

TEST_F(EngineTest, ARejectedClientIsDeniedAndNotToldOfAnOutage) {
  // Server 0 is down, and the others reject the client or are down as well.
  const auto run = [&](bool reject) {
    for (const Instant end = now_ + 2 * kSecond; now_ < end;) {
      Effects effects = engine_.TakeEffects();
      for (const auto& done : effects.done) done_.push_back(done);
      for (NodeIndex node : effects.send) {
        if (reject && node != 0) {
          engine_.OnBroken(node, "unknown token", now_, LinkFailure::kRejected);
        } else {
          engine_.OnBroken(node, "connection refused", now_);
        }
      }
      Advance(kMillisecond);
    }
  };
  const auto put = Put("k", kSecond);
  const auto get = Submit(label::kGet, "k", kSecond);
  kv::Request request;
  label::Set(&request, label::kGet);
  request.key = "k";
  const auto forwarded = std::make_shared<Operation>(std::move(request));
  forwarded->requester = std::make_shared<const std::string>("a caller");
  forwarded->deadline = now_ + kSecond;
  ASSERT_EQ(engine_.Submit(forwarded, now_), KV739_OK);
  run(/*reject=*/true);
  EXPECT_EQ(CodeOf(put), KV739_E_DENIED);
  EXPECT_EQ(CodeOf(get), KV739_E_DENIED);
  EXPECT_THAT(put->result.message,
              ::testing::StartsWith("connection rejected: unknown token"));
  EXPECT_EQ(get->result.message, put->result.message);
  EXPECT_EQ(get->result.subcode, kv::Subcode::kConnectionRejected);
  EXPECT_EQ(CodeOf(forwarded), KV739_E_UNAVAILABLE);

  const auto later = Submit(label::kGet, "k", kSecond);
  run(/*reject=*/false);
  EXPECT_EQ(CodeOf(later), KV739_E_UNAVAILABLE);
}

TEST_F(EngineTest, ASilentMemberIsLeftButItsLateAnswerCounts) {
  Sent first;
  auto put = SentPut(&first);
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  const Sent second = TakeOne();
  EXPECT_NE(second.node, first.node);
  EXPECT_EQ(second.out.identity.sequence, first.out.identity.sequence);
  Deliver(first, Ok(first, true));
  EXPECT_EQ(CodeOf(put), 0);
  // The other answer comes as well, and finds nobody.
  Deliver(second, Ok(second, false));
  EXPECT_EQ(put->code(), 0);
}

TEST_F(EngineTest, ALargeRequestIsResentLater) {
  engine_.OnConnected(0);
  SubmitBytes(kv::Action::kPut, 4 << 20, 10 * kSecond);
  OpenSession();
  const Sent first = TakeOne();
  Advance(2 * kFirstTryTimeout);
  EXPECT_TRUE(Take().empty());
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  EXPECT_NE(TakeOne().node, first.node);
}

TEST_F(EngineTest, ALargeRequestIsResentBeforeItsDeadline) {
  engine_.OnConnected(0);
  SubmitBytes(kv::Action::kPut, 4 << 20, 2 * kSecond);
  OpenSession();
  const Sent first = TakeOne();
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  EXPECT_NE(TakeOne().node, first.node);
}

TEST_F(EngineTest, RequestsWithShortTimeoutsLeaveOnlyASilentMember) {
  const auto expire = [this] {
    Submit(label::kGet, "k", kFirstTryTimeout * 2 / 5);
    const Sent sent = TakeOne();
    Advance(kFirstTryTimeout * 2 / 5 + 10 * kMillisecond);
    return sent;
  };
  const NodeIndex slow = expire().node;
  for (int i = 0; i < 5; ++i) {
    const Sent sent = expire();
    EXPECT_EQ(sent.node, slow);
    Deliver(sent, Ok(sent));  // too late
  }
  for (int i = 0; i < 3; ++i) EXPECT_EQ(expire().node, slow);
  EXPECT_NE(expire().node, slow);
}

TEST_F(EngineTest, ShortRequestsStillTimeOutAfterLeavingAServerThatHangs) {
  Submit(label::kGet, "k", kFirstTryTimeout);
  const NodeIndex leader = TakeOne().node;
  engine_.OnConnected(leader);
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  const auto code_of_unsent = [this] {
    const auto get = Submit(label::kGet, "k", 100 * kMillisecond);
    Advance(110 * kMillisecond);
    return get->code();
  };
  EXPECT_EQ(code_of_unsent(), KV739_E_TIMEOUT);
  engine_.OnBroken(leader, "closed", now_);
  EXPECT_EQ(code_of_unsent(), KV739_E_UNAVAILABLE);
}

TEST_F(EngineTest, ASlowRedisBatchStaysWithItsServerUntilThatHangs) {
  engine_.OnConnected(0);
  const auto batch =
      SubmitBytes(kv::Action::kRedisBatch, 1, 1800 * kMillisecond);
  OpenSession();
  const Sent first = TakeOne();
  for (int i = 0; i < 10; ++i) {
    Advance(310 * kMillisecond);
    const Sent retry = TakeOne();
    ASSERT_EQ(retry.node, first.node);
    EXPECT_TRUE(retry.out.settles);
    kv::Result running = Refuse(retry, kv::Code::kOverloaded);
    running.subcode = kv::Subcode::kBatchIsRunning;
    Deliver(retry, running);
  }
  Advance(310 * kMillisecond);
  EXPECT_EQ(TakeOne().node, first.node);
  Advance(kFirstTryTimeout);
  EXPECT_NE(TakeOne().node, first.node);
  EXPECT_FALSE(IsDone(batch));
}

// The server that runs a batch may be the one whose client has sent it.
TEST_F(EngineTest, ARedisBatchDoesNotHoldUpItsCommit) {
  const auto batch = SubmitBytes(kv::Action::kRedisBatch, 1 << 20);
  OpenSession(100);
  const Sent sent = TakeOne();
  SubmitBytes(kv::Action::kPut, kSessionLargeBytes);
  OpenSession(101);
  Sent write = TakeOne();
  for (uint64_t i = 0; i < kSessionSpan; ++i) {
    Deliver(write, Ok(write));
    Put();
    write = TakeOne();
    ASSERT_EQ(write.out.identity.session, 101u);
  }
  Deliver(sent, Ok(sent));
  EXPECT_TRUE(IsDone(batch));
  SubmitBytes(kv::Action::kRedisBatch, 1);
  const Outgoing next = TakeOne().out;
  EXPECT_EQ(next.identity.session, 100u);
  EXPECT_EQ(next.floor, 2u);
}

TEST_F(EngineTest, ALateRejectionByTheStoredValueCounts) {
  Sent first;
  auto put = SentPut(&first);
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  const Sent second = TakeOne();
  Deliver(first, Refuse(first, kv::Code::kNotANumber));
  Deliver(second, Refuse(second, kv::Code::kOverloaded));
  EXPECT_TRUE(IsDone(put));
}

TEST_F(EngineTest, WhatIsStillQueuedAfterATryIsNotSentAndNoDoubt) {
  auto get = Submit(label::kGet, "a");  // opens nothing, marks the node
  const Sent marked = TakeOne();
  auto put = Put();
  // The session's opening is queued for a node that takes nothing.
  for (int i = 0; i < 5; ++i) Advance(1100 * kMillisecond);
  EXPECT_EQ(CodeOf(put), KV739_E_UNAVAILABLE);
  for (NodeIndex node = 0; node < 5; ++node) {
    for (const Outgoing& out : engine_.TakeBatch(node)) {
      EXPECT_NE(kv::Label::Of(out.operation->request), label::kPut);
    }
  }
  EXPECT_EQ(CodeOf(get), KV739_E_TIMEOUT);
  Deliver(marked, Ok(marked));
}

TEST_F(EngineTest, AnUnknownOutcomeIsAskedForAgain) {
  Sent first;
  auto put = SentPut(&first);
  Deliver(first, Refuse(first, kv::Code::kUnknown));
  Advance(10 * kMillisecond);
  const Sent second = TakeOne();
  EXPECT_EQ(second.out.identity.sequence, first.out.identity.sequence);
  Deliver(second, Refuse(second, kv::Code::kNotLeader));
  Advance(6 * kSecond);
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

TEST_F(EngineTest, AForgottenSessionIsReplacedForAWriteWithoutDoubt) {
  Sent first;
  auto put = SentPut(&first);
  auto other = Put("other");
  const Sent second = TakeOne();
  Deliver(first, Refuse(first, kv::Code::kSessionUnknown));
  Deliver(second, Refuse(second, kv::Code::kSessionUnknown));
  Advance(10 * kMillisecond);
  OpenSession(200);
  const std::vector<Sent> again = Take();
  ASSERT_EQ(again.size(), 2u);
  EXPECT_EQ(again[0].out.identity.session, 200u);
  EXPECT_EQ(again[0].out.identity.sequence, 1u);
  EXPECT_EQ(again[1].out.identity.sequence, 2u);
  for (const Sent& sent : again) Deliver(sent, Ok(sent));
  EXPECT_EQ(CodeOf(put), 1);
  EXPECT_EQ(CodeOf(other), 1);
}

TEST_F(EngineTest, LargeWritesWaitForTheWindowAndSmallOnesOvertakeThem) {
  std::vector<std::shared_ptr<Operation>> puts;
  for (int i = -2; i < 11; ++i) {
    kv::Request request;
    label::Set(&request, label::kPut);
    request.key = "k";
    request.value.assign(kSessionLargeBytes / 8, 'x');
    puts.push_back(std::make_shared<Operation>(std::move(request)));
    puts.back()->deadline =
        now_ + (i < 9 ? 5000 : 500 + 70 * (i - 9)) * kMillisecond;
    ASSERT_EQ(engine_.Submit(puts.back(), now_), KV739_OK);
  }
  OpenSession();
  const std::vector<Sent> first = Take();
  ASSERT_THAT(first, SizeIs(2));
  engine_.OnConnected(first[0].node);
  const auto small = Put();
  EXPECT_EQ(TakeOne().out.operation, small);
  // Quick responses open the window as far as the session allows.
  for (const Sent& one : first) Deliver(one, Ok(one));
  puts.erase(puts.begin(), puts.begin() + 2);
  const std::vector<Sent> sent = Take();
  ASSERT_THAT(sent, SizeIs(8));
  Deliver(sent[3], Ok(sent[3]));
  EXPECT_EQ(TakeOne().out.operation, puts[8]);

  Advance(kSecond / 2 + 50 * kMillisecond);
  EXPECT_EQ(CodeOf(puts[9]), KV739_E_TIMEOUT);
  EXPECT_THAT(puts[9]->result.message, HasSubstr("behind earlier calls"));

  // With 20 ms left it is not sent any more.
  for (size_t i = 4; i < sent.size(); ++i) Deliver(sent[i], Ok(sent[i]));
  EXPECT_THAT(Take(), IsEmpty());
  EXPECT_EQ(CodeOf(puts[10]), KV739_E_TIMEOUT);
}

TEST_F(EngineTest, AWriteIsNotSentAgainWhileItsLeaderAnswersOthers) {
  Sent queued;
  const auto put = SentPut(&queued);
  for (int n = 0; n < 4; ++n) {
    Advance(kSecond / 2);
    Put("other");
    const Sent other = TakeOne();
    Deliver(other, Ok(other));
  }
  // Half of its time is kept for another try.
  Advance(kSecond + 100 * kMillisecond);
  const Sent copy = TakeOne();
  EXPECT_EQ(copy.out.operation, put);
  EXPECT_EQ(copy.out.flags, kv::kWritesAreInDoubt);
}

kv::Result BacklogIsFull(const Sent& sent) {
  return {.tag = sent.out.tag,
          .code = kv::Code::kOverloaded,
          .subcode = kv::Subcode::kBacklog};
}

TEST_F(EngineTest, AWriteBacksOffFromABacklogAndEndsWithAKnownOutcome) {
  Sent sent;
  const auto put = SentPut(&sent);
  Deliver(sent, BacklogIsFull(sent));
  int tries = 1;
  for (int ms = 0; ms < 4950; ms += 10) {
    Advance(10 * kMillisecond);
    for (const Sent& again : Take()) {
      Deliver(again, BacklogIsFull(again));
      ++tries;
    }
  }
  EXPECT_EQ(CodeOf(put), KV739_E_OVERLOADED);
  EXPECT_GE(tries, 5);
  EXPECT_LE(tries, 12);
}

TEST_F(EngineTest, ARejectedRetryLeavesTheFirstAttemptUnknown) {
  Sent first;
  const auto put = SentPut(&first);
  engine_.OnBroken(first.node, "reset", now_);
  for (int ms = 0; ms < 5100; ms += 10) {
    for (const Sent& again : Take()) Deliver(again, BacklogIsFull(again));
    Advance(10 * kMillisecond);
  }
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

TEST_F(EngineTest, ARetryOverARateLimitLeavesTheFirstAttemptUnknown) {
  Sent first;
  const auto put = SentPut(&first);
  engine_.OnBroken(first.node, "reset", now_);
  for (int ms = 0; ms < 5100; ms += 10) {
    for (const Sent& again : Take()) {
      kv::Result rejection = BacklogIsFull(again);
      rejection.subcode = kv::Subcode::kOverLimit;
      Deliver(again, rejection);
    }
    Advance(10 * kMillisecond);
  }
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

// The leader commits 100 writes in a second.
TEST_F(EngineTest, ABurstUsesItsTimeoutButOverloadIsRejectedAtOnce) {
  Sent sent;
  SentPut(&sent);
  std::deque<Sent> at_leader = {sent};
  const auto run = [&](Instant time, int new_writes_each_10_ms) {
    for (const Instant end = now_ + time; now_ < end;) {
      for (int n = 0; n < new_writes_each_10_ms; ++n) {
        SubmitBytes(kv::Action::kPut, 7000);
      }
      for (const Sent& next : Take()) at_leader.push_back(next);
      Advance(10 * kMillisecond);
      if (at_leader.empty()) continue;
      Deliver(at_leader.front(), Ok(at_leader.front()));
      at_leader.pop_front();
    }
  };
  run(10 * kMillisecond, 400);
  run(4500 * kMillisecond, 0);
  ASSERT_THAT(done_, SizeIs(401));
  for (const auto& write : done_) EXPECT_TRUE(write->result.ok());

  run(12 * kSecond, 3);
  EXPECT_LT(at_leader.size(), 70u);
  SubmitBytes(kv::Action::kPut, 7000);
  SubmitBytes(kv::Action::kPut, 7000);
  EXPECT_EQ(CodeOf(SubmitBytes(kv::Action::kPut, 7000)), KV739_E_OVERLOADED);
  run(2500 * kMillisecond, 0);
  EXPECT_EQ(engine_.pending(), 0u);
}

// The leader's link carries 100 responses in a second, in order.
TEST_F(EngineTest, SlowGetsKeepTheirRateUnderTenTimesTheLoad) {
  std::deque<Sent> at_leader;
  const auto run = [&](Instant time, int new_gets_each_10_ms) {
    done_.clear();
    for (const Instant end = now_ + time; now_ < end;) {
      for (int n = 0; n < new_gets_each_10_ms; ++n) Submit(label::kGet, "k");
      for (const Sent& next : Take()) at_leader.push_back(next);
      Advance(10 * kMillisecond);
      if (at_leader.empty()) continue;
      kv::Result result = Ok(at_leader.front());
      result.found = true;
      result.value.assign(7000, 'v');
      Deliver(at_leader.front(), std::move(result));
      at_leader.pop_front();
    }
    return std::ranges::count_if(
        done_, [](const auto& get) { return get->result.ok(); });
  };
  run(10 * kSecond, 10);
  EXPECT_GE(run(2 * kSecond, 10), 190);
  EXPECT_LT(at_leader.size(), 100u);
  run(2500 * kMillisecond, 0);
  EXPECT_EQ(engine_.pending(), 0u);
  run(10 * kMillisecond, 1);
  Take();
  for (int n = 0; n < 1000; ++n) Submit(label::kGet, "k");
  EXPECT_THAT(Take(), SizeIs(1000));
}

class RefusedIdentityTest : public EngineTest,
                            public ::testing::WithParamInterface<kv::Code> {};

// The group may not know the session since the key is not its own.
TEST_P(RefusedIdentityTest, MakesTheMapDoubtful) {
  Sent sent;
  auto put = SentPut(&sent);
  EXPECT_THAT(map_fetches_, IsEmpty());
  Deliver(sent, Refuse(sent, GetParam()));
  Take();
  EXPECT_THAT(map_fetches_, SizeIs(1));
}
INSTANTIATE_TEST_SUITE_P(Codes, RefusedIdentityTest,
                         ::testing::Values(kv::Code::kSessionUnknown,
                                           kv::Code::kSequenceRefused));

TEST_F(EngineTest, AForgottenSessionLeavesAWriteInDoubtUnknown) {
  for (kv::Code code :
       {kv::Code::kSessionUnknown, kv::Code::kSequenceRefused}) {
    auto put = Put();
    std::vector<Sent> sent = Take();
    if (kv::Label::Of(sent.front().out.operation->request) ==
        label::kOpenSession) {
      kv::Result answer = Ok(sent.front());
      answer.session = 300;
      Deliver(sent.front(), answer);
      sent = Take();
    }
    engine_.OnBroken(sent.front().node, "reset", now_);
    const Sent second = TakeOne();
    Deliver(second, Refuse(second, code));
    EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
  }
}

kv::Result SessionIsFull(const Sent& sent) {
  return {.tag = sent.out.tag,
          .code = kv::Code::kSequenceRefused,
          .subcode = kv::Subcode::kSessionFull};
}

TEST_F(EngineTest, AWriteInDoubtLeavesAFullSessionForANewOne) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnBroken(first.node, "reset", now_);
  const Sent second = TakeOne();
  Deliver(second, SessionIsFull(second));
  Advance(10 * kMillisecond);
  OpenSession(200);
  const Sent third = TakeOne();
  EXPECT_EQ(third.out.identity.session, 200u);
  Deliver(third, Ok(third));
  EXPECT_EQ(CodeOf(put), 1);
}

TEST_F(EngineTest, AFullSessionIsAskedAgainWithItsLastFloor) {
  Sent lost;
  auto earlier = SentPut(&lost);
  auto put = Put("other");
  TakeOne();
  engine_.OnBroken(lost.node, "reset", now_);
  const std::vector<Sent> sent = Take();
  ASSERT_EQ(sent.size(), 2u);
  Deliver(sent[0], Ok(sent[0]));
  Deliver(sent[1], SessionIsFull(sent[1]));
  const Sent again = TakeOne();
  EXPECT_EQ(again.out.identity.session, sent[1].out.identity.session);
  EXPECT_EQ(again.out.identity.sequence, 2u);
  EXPECT_EQ(again.out.floor, 2u);
  Deliver(again, Ok(again));
  EXPECT_EQ(CodeOf(put), 1);
}

TEST_F(EngineTest, ARefusedArgumentEndsAtOnceAndHonestly) {
  Sent first;
  auto put = SentPut(&first);
  Deliver(first, Refuse(first, kv::Code::kValueTooLarge));
  EXPECT_EQ(CodeOf(put), KV739_E_INVALID);

  auto doubtful = Put();
  const Sent lost = TakeOne();
  engine_.OnBroken(lost.node, "reset", now_);
  const Sent again = TakeOne();
  Deliver(again, Refuse(again, kv::Code::kInvalidArgument));
  EXPECT_EQ(CodeOf(doubtful), KV739_E_UNKNOWN);
}

TEST_F(EngineTest, ARefusedSessionIsToldToAllThatWait) {
  auto a = Put("a"), b = Put("b");
  const Sent open = TakeOne();
  Deliver(open, Refuse(open, kv::Code::kDenied));
  EXPECT_EQ(CodeOf(a), KV739_E_DENIED);
  EXPECT_EQ(CodeOf(b), KV739_E_DENIED);
  Put("c");
  OpenSession();
  EXPECT_EQ(Take().size(), 1u);
}

TEST_F(EngineTest, AtMostTheSpanIsOutAndTheRestWaits) {
  std::vector<std::shared_ptr<Operation>> puts;
  for (uint64_t i = 0; i < kSessionSpan + 10; ++i) puts.push_back(Put());
  OpenSession();
  std::vector<Sent> sent = Take();
  EXPECT_EQ(sent.size(), kSessionSpan);
  Deliver(sent[1], Ok(sent[1]));
  EXPECT_TRUE(Take().empty()) << "the first still holds the floor";
  Deliver(sent[0], Ok(sent[0]));
  sent = Take();
  ASSERT_EQ(sent.size(), 2u);
  EXPECT_EQ(sent[0].out.identity.sequence, kSessionSpan + 1);
  EXPECT_EQ(sent[0].out.floor, 3u);
}

TEST_F(EngineTest, AWriteThatWasGivenUpFallsBelowTheFloor) {
  Sent first;
  SentPut(&first);
  Advance(6 * kSecond);
  Take();
  Put();
  const Sent next = TakeOne();
  EXPECT_EQ(next.out.identity.sequence, 2u);
  EXPECT_EQ(next.out.floor, 2u);
}

TEST_F(EngineTest, TooManyAreRefused) {
  for (int i = 0; i < 10'000; ++i) Submit(label::kGet, "k");
  auto more = std::make_shared<Operation>(kv::Request{{kv::Action::kGet, "k"}});
  more->deadline = now_ + kSecond;
  EXPECT_EQ(engine_.Submit(more, now_), KV739_E_OVERLOADED);
  EXPECT_THAT(more->result.message, HasSubstr("10000"));
  const std::vector<Sent> sent = Take();
  Deliver(sent[0], Ok(sent[0]));
  EXPECT_EQ(engine_.Submit(more, now_), KV739_OK);
}

TEST_F(EngineTest, MessagesAreBoundedByBytes) {
  for (int i = 0; i < 2; ++i) {
    kv::Request request{{kv::Action::kAppend, "k", std::string(600'000, 'v')}};
    auto operation = std::make_shared<Operation>(std::move(request));
    operation->deadline = now_ + kSecond;
    ASSERT_EQ(engine_.Submit(operation, now_), KV739_OK);
  }
  OpenSession();
  const Effects effects = engine_.TakeEffects();
  ASSERT_EQ(effects.send.size(), 1u);
  int messages = 0;
  while (true) {
    const auto batch = engine_.TakeBatch(effects.send[0]);
    if (batch.empty()) break;
    EXPECT_EQ(batch.size(), 1u);
    ++messages;
  }
  EXPECT_EQ(messages, 2);
}

// What is gathered can be sent before the rest of the effects is carried out.
TEST_F(EngineTest, SendsAreTakenByThemselves) {
  for (int i = 0; i < 3; ++i) Submit(label::kGet, "k");
  const std::vector<NodeIndex> send = engine_.TakeSends();
  ASSERT_EQ(send.size(), 1u);
  EXPECT_EQ(engine_.Waiting(send[0]), 3u);
  EXPECT_TRUE(engine_.TakeSends().empty());
  EXPECT_TRUE(engine_.TakeEffects().send.empty());
  EXPECT_EQ(engine_.TakeBatch(send[0]).size(), 3u);
  EXPECT_EQ(engine_.Waiting(send[0]), 0u);
  // Told of again.
  Submit(label::kGet, "k");
  EXPECT_EQ(engine_.TakeSends(), send);
  EXPECT_EQ(engine_.Waiting(send[0]), 1u);
}

TEST_F(EngineTest, ClosingEndsAllAndTellsApartWhatWasSent) {
  Sent sent;
  auto put = SentPut(&sent);
  auto queued = Put();
  auto get = Submit(label::kGet, "k");
  engine_.Close();
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
  EXPECT_EQ(CodeOf(queued), KV739_E_CLOSED);
  EXPECT_EQ(CodeOf(get), KV739_E_CLOSED);
  EXPECT_EQ(engine_.pending(), 0u);
  auto late = std::make_shared<Operation>(kv::Request{{kv::Action::kGet, "k"}});
  EXPECT_EQ(engine_.Submit(late, now_), KV739_E_CLOSED);
}

TEST_F(EngineTest, NonsenseAnswersAreIgnored) {
  auto get = Submit(label::kGet, "k");
  const Sent sent = TakeOne();
  Sent elsewhere = sent;
  elsewhere.node = (sent.node + 1) % 5;
  Deliver(elsewhere, Ok(sent, true));
  Sent other = sent;
  other.out.tag = 987654;
  Deliver(sent, Ok(other, true));
  EXPECT_FALSE(IsDone(get));
  Deliver(sent, Ok(sent, false));
  EXPECT_EQ(CodeOf(get), 1);
}

class TwoGroupsTest : public EngineTest {
 protected:
  TwoGroupsTest() : EngineTest(10) {}

  // The group does not have the slot, and has decided so of this identity.
  static kv::Result Settled(const Sent& sent) {
    kv::Result answer = Refuse(sent, kv::Code::kWrongGroup);
    answer.settled = true;
    return answer;
  }
  // A map in which everything belongs to the group that `key` is not in.
  std::unique_ptr<kv::ClusterMap> Moved(const std::string& key) {
    auto map = std::make_unique<kv::ClusterMap>(engine_.router().map());
    const raft::GroupId from = map->OwnerOf(kv::HashSlotOf(key));
    const raft::GroupId to =
        map->groups[0].id == from ? map->groups[1].id : map->groups[0].id;
    map->epoch = 2;
    map->slots.assign(kv::kSlotCount, to);
    return map;
  }
};

TEST_F(TwoGroupsTest, AWrongGroupFetchesTheMapAndGoesThere) {
  Sent first;
  auto put = SentPut(&first);
  kv::Result refusal = Refuse(first, kv::Code::kWrongGroup);
  refusal.map_epoch = 2;
  Deliver(first, refusal);
  Take();
  ASSERT_EQ(map_fetches_.size(), 1u);
  engine_.OnMap(Moved("k"), now_);
  Advance(20 * kMillisecond);
  OpenSession(500);
  const Sent second = TakeOne();
  EXPECT_NE(second.out.identity.group, first.out.identity.group);
  EXPECT_EQ(second.out.identity.session, 500u);
  Deliver(second, Ok(second));
  EXPECT_EQ(CodeOf(put), 1);
}

TEST_F(TwoGroupsTest, AWriteInDoubtStaysWithItsGroup) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnMap(Moved("k"), now_);
  engine_.OnBroken(first.node, "reset", now_);
  const Sent second = TakeOne();
  EXPECT_EQ(second.node / 5, first.node / 5);
  EXPECT_EQ(second.out.identity.session, first.out.identity.session);
  EXPECT_EQ(second.out.identity.sequence, first.out.identity.sequence);
  Deliver(second, Ok(second, true));
  EXPECT_EQ(CodeOf(put), 0);
}

TEST_F(TwoGroupsTest, ASettledRefusalTakesAllDoubtAway) {
  Sent lost;
  auto put = SentPut(&lost);
  engine_.OnMap(Moved("k"), now_);
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  const Sent second = TakeOne();
  Deliver(second, Settled(second));
  OpenSession(500);
  const Sent third = TakeOne();
  EXPECT_NE(third.node / 5, lost.node / 5);
  EXPECT_EQ(third.out.identity.session, 500u);
  // It would be the same answer.
  Deliver(lost, Ok(lost));
  EXPECT_FALSE(IsDone(put));
  Deliver(third, Refuse(third, kv::Code::kValueTooLarge));
  EXPECT_EQ(CodeOf(put), KV739_E_INVALID) << "nothing is in doubt";
}

// It may be that of an earlier try, while a later one is under way.
TEST_F(TwoGroupsTest, ALateSettledRefusalCounts) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnMap(Moved("k"), now_);
  Advance(kFirstTryTimeout + 10 * kMillisecond);
  const Sent second = TakeOne();
  Deliver(first, Settled(first));
  OpenSession(500);
  const Sent third = TakeOne();
  Deliver(second, Settled(second));
  EXPECT_THAT(Take(), IsEmpty());
  Deliver(third, Ok(third));
  EXPECT_EQ(CodeOf(put), 1);
}

// Servers that do not settle it, or a server that is not of the group.
TEST_F(TwoGroupsTest, AWrongGroupThatSettlesNothingLeavesTheDoubt) {
  Sent first;
  auto put = SentPut(&first);
  engine_.OnMap(Moved("k"), now_);
  engine_.OnBroken(first.node, "reset", now_);
  std::set<NodeIndex> asked;
  const Instant end = now_ + 6 * kSecond;
  while (now_ < end) {
    for (const Sent& sent : Take()) {
      EXPECT_EQ(sent.out.identity.session, first.out.identity.session);
      asked.insert(sent.node);
      Deliver(sent, Refuse(sent, kv::Code::kWrongGroup));
    }
    Advance(10 * kMillisecond);
  }
  EXPECT_THAT(asked, SizeIs(5));
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

TEST_F(TwoGroupsTest, WithoutItsGroupADoubtIsUnknown) {
  Sent first;
  auto put = SentPut(&first);
  auto map = Moved("k");
  std::erase_if(map->groups, [&](const kv::GroupInfo& group) {
    return group.id == first.out.identity.group;
  });
  engine_.OnMap(std::move(map), now_);
  EXPECT_FALSE(IsDone(put)) << "its answer may come yet";
  engine_.OnBroken(first.node, "reset", now_);
  Advance(10 * kMillisecond);
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN);
}

TEST_F(TwoGroupsTest, WhatWaitsForASessionFollowsTheMap) {
  auto put = Put();
  const Sent open = TakeOne();  // is never answered
  engine_.OnMap(Moved("k"), now_);
  OpenSession(500);
  const Sent sent = TakeOne();
  EXPECT_NE(sent.node / 5, open.node / 5);
  Deliver(sent, Ok(sent));
  EXPECT_EQ(CodeOf(put), 1);
}

// What waits behind a full session goes on when all of it has moved away.
TEST_F(TwoGroupsTest, AFullSessionThatMovedMakesRoom) {
  std::vector<std::shared_ptr<Operation>> puts;
  for (uint64_t i = 0; i < kSessionSpan + 2000; ++i) puts.push_back(Put());
  OpenSession();
  const std::vector<Sent> sent = Take();
  ASSERT_EQ(sent.size(), kSessionSpan);
  const NodeIndex before = sent[0].node / 5;
  engine_.OnMap(Moved("k"), now_);
  for (const Sent& one : sent) Deliver(one, Settled(one));
  size_t done = 0;
  for (std::vector<Sent> next = Take(); !next.empty(); next = Take()) {
    for (const Sent& one : next) {
      EXPECT_NE(one.node / 5, before);
      kv::Result answer = Ok(one);
      answer.session = 500;
      Deliver(one, answer);
      done += one.out.identity.session != 0;
    }
  }
  EXPECT_EQ(done, puts.size());
}

// While the map has an open move, either group may serve its slots.
class OpenMoveTest : public TwoGroupsTest {
 protected:
  OpenMoveTest() {
    auto map = std::make_unique<kv::ClusterMap>(engine_.router().map());
    from_ = map->OwnerOf(kv::HashSlotOf("k"));
    to_ = map->groups[0].id == from_ ? map->groups[1].id : map->groups[0].id;
    map->epoch = 2;
    map->moves.push_back({7, from_, to_, {kv::HashSlotOf("k")}});
    while (map->OwnerOf(kv::HashSlotOf(other_)) != from_ ||
           kv::HashSlotOf("k") == kv::HashSlotOf(other_)) {
      other_ += "x";
    }
    engine_.OnMap(std::move(map), now_);
    Advance(kSecond);
  }
  // Of the group that the server belongs to.
  raft::GroupId GroupAt(NodeIndex node) {
    return engine_.router().map().groups[node / 5].id;
  }

  raft::GroupId from_;
  raft::GroupId to_;
  std::string other_ = "o";  // a key of the old owner that stays there
};

TEST_F(OpenMoveTest, TheNewOwnerIsAskedWithoutAnotherMap) {
  auto get = Submit(label::kGet, "k");
  const Sent first = TakeOne();
  EXPECT_EQ(GroupAt(first.node), from_);
  Deliver(first, Refuse(first, kv::Code::kWrongGroup), 2);
  const Sent second = TakeOne();
  EXPECT_EQ(GroupAt(second.node), to_);
  // A redirect there costs no pause either.
  const NodeIndex leader = second.node / 5 * 5 + (second.node + 2) % 5;
  Deliver(
      second,
      Refuse(second, kv::Code::kNotLeader, engine_.router().AddressOf(leader)),
      2);
  const Sent third = TakeOne();
  EXPECT_EQ(third.node, leader);
  Deliver(third, Ok(third), 2);
  EXPECT_EQ(CodeOf(get), 1);
  // Others go there at once, and what stays is still asked of its leader.
  Submit(label::kGet, "k");
  EXPECT_EQ(TakeOne().node, leader);
  Submit(label::kGet, other_);
  EXPECT_EQ(TakeOne().node, first.node);
}

TEST_F(OpenMoveTest, WhileBothRefuseNobodyIsStormed) {
  Submit(label::kGet, "k", 3 * kSecond);
  int sends = 0;
  size_t fetches = 0;
  std::set<raft::GroupId> late;
  const Instant end = now_ + 3 * kSecond;
  while (now_ < end) {
    for (const Sent& sent : Take()) {
      ++sends;
      if (now_ > end - kSecond) late.insert(GroupAt(sent.node));
      Deliver(sent, Refuse(sent, kv::Code::kWrongGroup), 2);
    }
    for (size_t i = map_fetches_.size(); i > 0; --i) {
      engine_.OnMap(std::make_unique<kv::ClusterMap>(engine_.router().map()),
                    now_);
    }
    fetches += map_fetches_.size();
    map_fetches_.clear();
    Advance(kMillisecond);
  }
  EXPECT_LT(sends, 60);
  EXPECT_LT(fetches, 80u);
  EXPECT_THAT(late, SizeIs(2)) << "the move may end either way";
}

TEST_F(OpenMoveTest, ANewerMapEndsThePause) {
  auto get = Submit(label::kGet, "k");
  for (int i = 0; i < 6; ++i) {
    std::vector<Sent> sent = Take();
    while (sent.empty()) {
      Advance(kMillisecond);
      sent = Take();
    }
    Deliver(sent[0], Refuse(sent[0], kv::Code::kWrongGroup), 2);
  }
  ASSERT_THAT(Take(), IsEmpty());
  auto map = std::make_unique<kv::ClusterMap>(engine_.router().map());
  map->epoch = 3;
  map->moves.clear();
  map->slots[kv::HashSlotOf("k")] = to_;
  engine_.OnMap(std::move(map), now_);
  const Sent last = TakeOne();
  EXPECT_EQ(GroupAt(last.node), to_);
  Deliver(last, Ok(last), 3);
  EXPECT_EQ(CodeOf(get), 1);
}

TEST_F(TwoGroupsTest, ANewerEpochInAnAnswerFetchesTheMapOnce) {
  for (int i = 0; i < 3; ++i) {
    Submit(label::kGet, "k");
    const Sent sent = TakeOne();
    Deliver(sent, Ok(sent), 2);
  }
  Take();
  EXPECT_EQ(map_fetches_.size(), 1u);
  engine_.OnMap(nullptr, now_);
  Advance(kMapPause + 10 * kMillisecond);
  Take();
  ASSERT_EQ(map_fetches_.size(), 2u) << "a failed one is repeated";
  EXPECT_NE(map_fetches_[0], map_fetches_[1]);
  engine_.OnMap(Moved("k"), now_);
  Advance(kSecond);
  Take();
  EXPECT_EQ(map_fetches_.size(), 2u);
  EXPECT_FALSE(engine_.HasTimers());
}

// A caller that keeps its sessions itself.
TEST_F(EngineTest, AGivenIdentityIsNeverReplaced) {
  kv::Request request;
  label::Set(&request, label::kPut);
  request.key = "k";
  request.group = raft::GroupId(0);
  request.session = 100;
  request.sequence = 7;
  request.floor = 5;
  auto put = std::make_shared<Operation>(std::move(request));
  put->deadline = now_ + 5 * kSecond;
  ASSERT_EQ(engine_.Submit(put, now_), KV739_OK);
  Sent sent = TakeOne();
  EXPECT_EQ(sent.out.identity.session, 100u);
  EXPECT_EQ(sent.out.identity.sequence, 7u);
  EXPECT_EQ(sent.out.floor, 5u);
  // In doubt: again, and as it was.
  engine_.OnBroken(sent.node, "broken", now_);
  sent = TakeOne();
  EXPECT_EQ(sent.out.identity.sequence, 7u);
  Deliver(sent, Refuse(sent, kv::Code::kSessionUnknown));
  EXPECT_EQ(CodeOf(put), KV739_E_UNKNOWN) << "the first try may have been done";

  // The engine's own sequences are not touched, though the session is the same.
  Sent own;
  auto mine = SentPut(&own);
  EXPECT_EQ(own.out.identity.sequence, 1u);
  auto again = std::make_shared<Operation>(kv::Request(put->request));
  again->deadline = now_ + 5 * kSecond;
  ASSERT_EQ(engine_.Submit(again, now_), KV739_OK);
  sent = TakeOne();
  Deliver(sent, Refuse(sent, kv::Code::kSequenceRefused));
  EXPECT_EQ(CodeOf(again), KV739_E_INVALID);
  EXPECT_EQ(again->result.cause, kv::Code::kSequenceRefused);
  Deliver(own, Ok(own));
  EXPECT_EQ(CodeOf(mine), 1);
}

// Whoever has the key: only the group of the session can answer.
TEST_F(TwoGroupsTest, AGivenIdentityStaysWithItsGroup) {
  kv::Request request;
  label::Set(&request, label::kPut);
  request.key = "k";
  request.group = engine_.router().GroupOf(kv::HashSlotOf("k"));
  request.session = 100;
  request.sequence = 7;
  request.floor = 5;
  const raft::GroupId group = request.group;
  engine_.OnMap(Moved("k"), now_);
  auto put = std::make_shared<Operation>(std::move(request));
  put->deadline = now_ + 5 * kSecond;
  ASSERT_EQ(engine_.Submit(put, now_), KV739_OK);
  Sent sent = TakeOne();
  EXPECT_EQ(sent.out.identity.group, group);
  // A server that is no member says nothing of the write.
  Deliver(sent, Refuse(sent, kv::Code::kWrongGroup));
  sent = TakeOne();
  EXPECT_EQ(sent.out.identity.group, group);
  EXPECT_EQ(sent.out.identity.session, 100u);
  Deliver(sent, Settled(sent));
  EXPECT_EQ(CodeOf(put), KV739_E_INVALID);
  EXPECT_EQ(put->result.cause, kv::Code::kWrongGroup);
  EXPECT_EQ(engine_.pending(), 0u);
}

TEST_F(EngineTest, ASessionForTheCallerIsItsAnswer) {
  kv::Request request;
  label::Set(&request, label::kOpenSession);
  request.group = raft::GroupId(0);
  auto open = std::make_shared<Operation>(std::move(request));
  open->deadline = now_ + 5 * kSecond;
  ASSERT_EQ(engine_.Submit(open, now_), KV739_OK);
  const Sent sent = TakeOne();
  kv::Result answer = Ok(sent);
  answer.session = 55;
  Deliver(sent, answer);
  EXPECT_EQ(CodeOf(open), 0);
  EXPECT_EQ(open->result.session, 55u);
  EXPECT_EQ(engine_.pending(), 0u);
  Put();
  OpenSession(100);
}

TEST_F(EngineTest, AStaleReadSaysNothingOfTheLeader) {
  auto get = Submit(label::kGet, "k");
  Sent sent = TakeOne();
  const NodeIndex leader = sent.node;
  kv::Request request;
  request.key = "k";
  request.stale = true;
  auto stale = std::make_shared<Operation>(std::move(request));
  stale->deadline = now_ + 5 * kSecond;
  ASSERT_EQ(engine_.Submit(stale, now_), KV739_OK);
  Sent old = TakeOne();
  EXPECT_EQ(old.node, leader);
  // Meanwhile another one leads.
  const NodeIndex next = (leader + 1) % 5;
  Deliver(sent,
          Refuse(sent, kv::Code::kNotLeader, engine_.router().AddressOf(next)));
  sent = TakeOne();
  EXPECT_EQ(sent.node, next);
  Deliver(sent, Ok(sent));
  Deliver(old, Ok(old));
  EXPECT_EQ(CodeOf(stale), 1);
  Submit(label::kGet, "k");
  EXPECT_EQ(TakeOne().node, next);
}

class LeavingOperation : public Operation {
 public:
  using Operation::Operation;
  bool IsAbandoned() const override { return left; }
  bool left = false;
};

TEST_F(EngineTest, WhatNobodyWaitsForIsNotTriedAgain) {
  kv::Request request;
  request.key = "k";
  auto get = std::make_shared<LeavingOperation>(std::move(request));
  get->deadline = now_ + 500 * kSecond;
  ASSERT_EQ(engine_.Submit(get, now_), KV739_OK);
  Sent sent = TakeOne();
  Deliver(sent, Refuse(sent, kv::Code::kNotLeader));
  sent = TakeOne();
  get->left = true;
  Deliver(sent, Refuse(sent, kv::Code::kNotLeader));
  EXPECT_EQ(CodeOf(get), KV739_E_TIMEOUT);
  EXPECT_THAT(Take(), IsEmpty());
}

// ---- before there was any connection ----

class FirstConnectionTest : public EngineTest {
 protected:
  FirstConnectionTest() : EngineTest(5, kSecond) {}
};

TEST_F(FirstConnectionTest, AllServersShareTheTimeForIt) {
  const Instant start = now_;
  auto get = Submit(label::kGet, "k", 60 * kSecond);
  auto put = Put("k", 60 * kSecond);
  while (!IsDone(get)) Advance(kMillisecond);
  EXPECT_GE(now_ - start, kSecond);
  EXPECT_LE(now_ - start, kSecond + 5 * kMillisecond);
  EXPECT_THAT(std::set<NodeIndex>(again_.begin(), again_.end()), SizeIs(5));
  EXPECT_EQ(get->code(), KV739_E_UNAVAILABLE);
  EXPECT_THAT(get->result.message, HasSubstr("within 1000 ms"));
  for (NodeIndex node = 0; node < 5; ++node) {
    EXPECT_THAT(get->result.message,
                HasSubstr(engine_.router().AddressOf(node)));
  }
  EXPECT_EQ(CodeOf(put), KV739_E_UNAVAILABLE);
}

TEST_F(FirstConnectionTest, AfterItServersAreWaitedFor) {
  auto get = Submit(label::kGet, "k", 5 * kSecond);
  Advance(900 * kMillisecond);
  engine_.OnConnected(2);
  engine_.OnBroken(2, "gone", now_);
  Advance(4000 * kMillisecond);
  EXPECT_FALSE(IsDone(get));
  Advance(200 * kMillisecond);
  EXPECT_EQ(CodeOf(get), KV739_E_UNAVAILABLE);
}

// ---- reads that any member may answer ----

TEST_F(EngineTest, StaleReadsLeaveOutWhoHasFailed) {
  const auto read = [this] {
    kv::Request request;
    label::Set(&request, label::kGet);
    request.key = "k";
    request.stale = true;
    auto operation = std::make_shared<Operation>(std::move(request));
    operation->deadline = now_ + 5 * kSecond;
    EXPECT_EQ(engine_.Submit(operation, now_), KV739_OK);
    const Sent sent = Take().at(0);
    Deliver(sent, Ok(sent));
    return sent.node;
  };
  std::set<NodeIndex> nodes;
  for (int i = 0; i < 5; ++i) nodes.insert(read());
  EXPECT_THAT(nodes, SizeIs(5));
  engine_.OnBroken(3, "gone", now_);
  Take();
  nodes.clear();
  for (int i = 0; i < 10; ++i) nodes.insert(read());
  EXPECT_THAT(nodes, SizeIs(4));
  EXPECT_FALSE(nodes.contains(3));
  Advance(kProbeInterval);
  for (int i = 0; i < 5; ++i) nodes.insert(read());
  EXPECT_TRUE(nodes.contains(3));
}

class FrozenServersTest : public EngineTest {
 protected:
  FrozenServersTest() : EngineTest(100) {}

  // Makes sequential stale reads, of 1 ms each, while the first `frozen`
  // servers of every group do not respond. Returns the servers that did.
  std::multiset<NodeIndex> ReadFor(Instant time, NodeIndex frozen) {
    std::multiset<NodeIndex> responders;
    std::shared_ptr<Operation> read;
    for (const Instant end = now_ + time; now_ < end; Advance(kMillisecond)) {
      if (read == nullptr) {
        kv::Request request;
        request.key = std::to_string(now_);
        request.stale = true;
        read = std::make_shared<Operation>(std::move(request));
        read->deadline = now_ + 5 * kSecond;
        EXPECT_EQ(engine_.Submit(read, now_), KV739_OK);
      }
      for (const Sent& sent : Take()) {
        if (sent.node % 5 < frozen) {
          ++unanswered_;
          continue;
        }
        Deliver(sent, Ok(sent));
        responders.insert(sent.node);
        if (sent.out.operation == read) read = nullptr;
      }
    }
    return responders;
  }

  int unanswered_ = 0;
};

TEST_F(FrozenServersTest, StaleReadsWaitForEachOnlyOnce) {
  ReadFor(80 * kSecond, 2);  // long enough to try all 40
  unanswered_ = 0;
  EXPECT_EQ(ReadFor(20 * kSecond, 2).size(), 20'000);
  EXPECT_LE(unanswered_, 40 * (20 * kSecond / kProbeInterval));
}

TEST_F(FrozenServersTest, StaleReadsReturnToThoseThatRecover) {
  ReadFor(80 * kSecond, 2);
  const auto responders = ReadFor(2 * kProbeInterval, 1);
  for (NodeIndex node = 1; node < 100; node += 5) {
    EXPECT_GT(responders.count(node), 10) << "server " << node;
  }
}

// ---- what it tells ----

TEST_F(EngineTest, AServerThatStaysAwayIsLoggedOnce) {
  engine_.SetLogLevel(KV739_LOG_INFO);
  engine_.OnConnected(1);
  engine_.OnConnected(1);
  engine_.OnBroken(1, "gone", now_);
  engine_.OnBroken(1, "refused", now_);
  engine_.OnConnected(1);
  std::vector<std::string> lines;
  for (const LogLine& line : engine_.TakeEffects().log) {
    lines.push_back(line.text);
  }
  const std::string& name = engine_.router().AddressOf(1);
  EXPECT_THAT(lines, ::testing::ElementsAre(name + " is connected",
                                            name + ": connection lost: gone",
                                            name + " is connected again"));
  EXPECT_EQ(engine_.Stats().connects, 2u);
  EXPECT_EQ(engine_.Stats().disconnects, 1u);
  engine_.SetLogLevel(0);
  engine_.OnBroken(1, "gone", now_);
  EXPECT_THAT(engine_.TakeEffects().log, IsEmpty());
}

}  // namespace
}  // namespace kv739::client
