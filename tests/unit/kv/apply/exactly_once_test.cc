// Sessions as clients know them: a repeated write gets its first answer, a
// write that cannot be told from a repetition is refused.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/apply/session_table.h"
#include "kv/apply/state_machine.h"
#include "kv/format/records.h"
#include "kv/format/write_batch.h"
#include "kv/request/batch.h"
#include "kv/request/transaction.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

class ExactlyOnce : public ::testing::TestWithParam<TestEngine::Kind> {
 protected:
  uint64_t SessionKeys() {
    uint64_t keys = 0;
    EXPECT_TRUE(group_.engine()
                    .NewView()
                    ->Scan(SpaceBegin(raft::GroupId(7), Space::kSession),
                           SpaceBegin(raft::GroupId(7), Space::kData),
                           [&](absl::string_view, absl::string_view) {
                             ++keys;
                             return true;
                           })
                    .ok());
    return keys;
  }
  TestGroup group_{GetParam()};
};

INSTANTIATE_TEST_SUITE_P(All, ExactlyOnce,
                         ::testing::Values(TestEngine::Kind::kMemory,
                                           TestEngine::Kind::kRocks,
                                           TestEngine::Kind::kBuffered,
                                           TestEngine::Kind::kDirect),
                         KindName);

Command Make(Op op, absl::string_view value, SessionId session,
             Sequence sequence, Sequence floor, Version expected = 0) {
  Command c;
  c.op = op;
  c.key = "k";
  c.value = value;
  c.session = session;
  c.sequence = sequence;
  c.floor = floor;
  c.expected = expected;
  return c;
}

// Puts `value`, with a receipt for each of these sequences.
std::string PutWithReceipts(const std::string& value, SessionId session,
                            const std::vector<Sequence>& sequences) {
  Transaction transaction;
  transaction.branches[kThen] = {{Action::kPut, "k", value}};
  for (const Sequence sequence : sequences) {
    transaction.receipts.push_back({session, sequence, 1, "answer " + value});
  }
  return TransactionRequest(transaction, Extend())->body->encoded;
}

TEST_P(ExactlyOnce, ABatchIsEitherCommittedOrSettled) {
  const SessionId s = group_.OpenSession();
  const auto commits = [&](const std::string& transaction) {
    return ResultOfTransaction(
               group_.Do(Op::kTransaction, "k", transaction).old_value)
        .swapped;
  };
  const auto settle = [&](Sequence sequence) {
    return group_.Do(Op::kSettleBatch, "k", "", s, sequence, 1).old_value;
  };
  const std::string large(kMaxInlineOldValueBytes, 'L');
  EXPECT_TRUE(commits(PutWithReceipts(large, s, {1, 2})));
  EXPECT_EQ(settle(3), "");
  ASSERT_TRUE(group_.machine().Reload().ok());
  EXPECT_FALSE(commits(PutWithReceipts("again", s, {1})));
  EXPECT_FALSE(commits(PutWithReceipts("settled", s, {4, 3})));
  EXPECT_FALSE(commits(PutWithReceipts("no session", s + 1, {4})));
  EXPECT_FALSE(commits(PutWithReceipts("too far", s, {kSessionWindow + 1})));
  EXPECT_EQ(settle(2), "answer " + large);
  EXPECT_EQ(settle(4), "");
  EXPECT_EQ(group_.machine().Get("k")->value, large);
}

TEST_P(ExactlyOnce, ARepeatedBatchOfWritesLeavesOutTheSameOnes) {
  const SessionId s = group_.OpenSession();
  group_.Do(Op::kPut, "large", std::string(kBatchOldValueBytes, 'L'));
  const Request append{{Action::kAppend, "k", "x"}};
  const Request increment{{Action::kIncrement, "k"}};
  const Request put{{Action::kPut, "large", "small"}};
  const Request batch = BatchRequest({&append, &increment, &put, &append});
  const Command command = Make(Op::kWriteBatch, batch.payload(), s, 1, 1);
  const std::string answers = group_.Do(command).old_value;
  std::vector<ApplyCode> codes;
  Reader in(answers);
  for (BatchAnswer one; ReadBatchAnswer(&in, &one);) {
    codes.push_back(one.result.code);
  }
  EXPECT_THAT(codes, ::testing::ElementsAre(ApplyCode::kOk,
                                            ToApplyCode(Code::kNotANumber),
                                            ApplyCode::kOk));
  ASSERT_TRUE(group_.machine().Reload().ok());
  EXPECT_TRUE(group_.Do(command).old_value == answers);
  EXPECT_EQ(group_.Get("k"), "x");
  EXPECT_EQ(group_.Get("large"), "small");
}

TEST(BatchAnswers, HaveTheDocumentedBytes) {
  std::string bytes;
  AppendBatchAnswer({5,
                     {Action::kPut, /*variant=*/true},
                     {.code = ApplyCode::kCompareFailed,
                      .existed = true,
                      .version = 7,
                      .old_value = "v"}},
                    &bytes);
  EXPECT_EQ(absl::BytesToHexString(bytes), "050203010007000000000000000176");
}

TEST(Receipts, HaveTheDocumentedBytes) {
  EXPECT_EQ(absl::BytesToHexString(PutWithReceipts("v", 5, {6})),
            "00010200016b0176000105060108616e737765722076");
}

// Every answer that is remembered, asked for again at once, after others,
// after a restart and after a crash (K2).
TEST_P(ExactlyOnce, RepetitionsGetTheFirstAnswer) {
  const SessionId s = group_.OpenSession();
  group_.Do(Op::kPut, "k", std::string(kMaxValueBytes, 'x'));
  group_.Do(Op::kPut, "k", "start");
  const std::string large(kMaxInlineOldValueBytes + 1, 'L');
  const std::string inlined(kMaxInlineOldValueBytes, 'I');
  const std::string huge(kMaxValueBytes + 1, 'x');
  const std::vector<Command> commands = {
      Make(Op::kPut, large, s, 1, 1),
      Make(Op::kPut, inlined, s, 2, 1),  // answers `large`
      Make(Op::kAppend, "x", s, 3, 1),   // answers `inlined`
      Make(Op::kDelete, "", s, 4, 1),    // answers a large one
      Make(Op::kDelete, "", s, 5, 1),    // nothing there
      Make(Op::kCompareAndSwap, "new", s, 6, 1, 0),
      Make(Op::kCompareAndSwap, "no", s, 7, 1, 1),  // fails
      Make(Op::kPut, huge, s, 8, 1),
      Make(Op::kPut, "", s, 9, 1),
      Make(Op::kAppend, "end", s, 10, 1),  // answers an empty value
  };
  std::vector<ApplyResult> first;
  for (const Command& c : commands) first.push_back(group_.Do(c));
  EXPECT_EQ(first[1].old_value, large);
  EXPECT_EQ(first[2].old_value, inlined);
  EXPECT_EQ(first[6].code, ApplyCode::kCompareFailed);
  EXPECT_EQ(first[7].code, ApplyCode::kValueTooLarge);
  EXPECT_TRUE(first[9].existed);

  for (int round = 0; round < 4; ++round) {
    const Version version = group_.machine().last_version();
    for (size_t i = 0; i < commands.size(); ++i) {
      ApplyResult expected = first[i];
      expected.duplicate = true;
      ExpectSame(group_.Do(commands[i]), expected);
    }
    EXPECT_EQ(group_.machine().last_version(), version);
    EXPECT_EQ(group_.Get("k"), "end");
    group_.Do(Op::kPut, "k", "end");  // others write between
    if (round == 0) group_.CrashAndReplay();
    if (round == 1) group_.Restart();
    if (round == 2) {
      ASSERT_TRUE(group_.engine().Flush().ok());
      group_.CrashAndReplay();
    }
  }
}

Command IncrementBy(int64_t delta, int64_t min = INT64_MIN,
                    int64_t max = INT64_MAX) {
  Command c = Make(Op::kStep, "", 0, 0, 0);
  c.action = Action::kIncrement;
  c.options.Set(Option::kDelta, delta);
  c.options.Set(Option::kMin, min);
  c.options.Set(Option::kMax, max);
  return c;
}

TEST_P(ExactlyOnce, CountersAreDecimalIntegersWithinBounds) {
  // The new value, or the name of the rejection, which must change nothing.
  const auto add = [&](const std::string& before, const Command& increment) {
    const Version version = group_.Do(Op::kPut, "k", before).version;
    const ApplyResult result = group_.Do(increment);
    if (const std::optional<Code> rejection = RejectionOf(result.code)) {
      EXPECT_EQ(result.old_value, before.substr(0, 64));
      EXPECT_EQ(group_.Get("k"), before);
      EXPECT_EQ(group_.machine().last_version(), version);
      return std::string(Describe(*rejection).name);
    }
    EXPECT_EQ(group_.Get("k"), result.old_value);
    return result.old_value;
  };
  const ApplyResult first = group_.Do(IncrementBy(5));
  EXPECT_FALSE(first.existed);
  EXPECT_EQ(first.old_value, "5");
  EXPECT_EQ(add("5", IncrementBy(-7)), "-2");
  EXPECT_EQ(add("5", IncrementBy(0)), "5");
  EXPECT_EQ(add("9223372036854775806", IncrementBy(1)), "9223372036854775807");
  EXPECT_EQ(add("0", IncrementBy(INT64_MIN)), "-9223372036854775808");
  EXPECT_EQ(add("9223372036854775807", IncrementBy(1)), "out_of_range");
  EXPECT_EQ(add("-1", IncrementBy(INT64_MIN)), "out_of_range");
  EXPECT_EQ(add("9", IncrementBy(1, 0, 10)), "10");
  EXPECT_EQ(add("10", IncrementBy(1, 0, 10)), "out_of_range");
  EXPECT_EQ(add("0", IncrementBy(-1, 0, 10)), "out_of_range");
  for (const std::string& text : std::vector<std::string>{
           "", " 1", "1\n", "+1", "01", "-0", "1.0", "x", "9223372036854775808",
           std::string(5000, '1')}) {
    EXPECT_EQ(add(text, IncrementBy(1)), "not_a_number") << text;
  }
}

TEST_P(ExactlyOnce, ARepeatedIncrementGetsItsFirstResultOrRejection) {
  const SessionId s = group_.OpenSession();
  std::vector<Command> commands = {IncrementBy(2), IncrementBy(1, 0, 2)};
  std::vector<ApplyResult> first;
  for (Command& c : commands) {
    c.session = s;
    c.sequence = first.size() + 1;
    c.floor = 1;
    first.push_back(group_.Do(c));
    first.back().duplicate = true;
  }
  EXPECT_EQ(RejectionOf(first[1].code), Code::kOutOfRange);
  group_.Do(Op::kPut, "k", "0");  // both would succeed now
  ASSERT_TRUE(group_.engine().Flush().ok());
  group_.CrashAndReplay();
  for (size_t i = 0; i < commands.size(); ++i) {
    ExpectSame(group_.Do(commands[i]), first[i]);
  }
  EXPECT_EQ(group_.Get("k"), "0");
}

TEST_P(ExactlyOnce, RepetitionInTheSameBatch) {
  const SessionId s = group_.OpenSession();
  const std::string large(5000, 'L');
  group_.Do(Op::kPut, "k", large);
  group_.log().Add(Make(Op::kAppend, "x", s, 1, 1));
  group_.log().Add(Make(Op::kAppend, "x", s, 1, 1));
  group_.log().Add(Make(Op::kAppend, "y", s, 2, 2));
  group_.log().Add(Make(Op::kAppend, "x", s, 1, 1));
  const std::vector<ApplyResult> r = group_.ApplyRest();
  EXPECT_FALSE(r[0].duplicate);
  EXPECT_TRUE(r[1].duplicate);
  EXPECT_EQ(r[1].old_value, large);
  EXPECT_EQ(r[1].version, r[0].version);
  EXPECT_EQ(r[2].old_value, large + "x");
  EXPECT_EQ(r[3].code, ApplyCode::kSequenceStale);
  EXPECT_EQ(group_.Get("k"), large + "xy");
}

TEST_P(ExactlyOnce, WritesWithoutASessionAreDoneEachTime) {
  group_.Do(Make(Op::kAppend, "x", 0, 1, 1));
  EXPECT_FALSE(group_.Do(Make(Op::kAppend, "x", 0, 1, 1)).duplicate);
  EXPECT_EQ(group_.Get("k"), "xx");
  EXPECT_EQ(group_.machine().session_count(), 0u);
}

TEST_P(ExactlyOnce, UnknownSessionsAreRefused) {
  const SessionId s = group_.OpenSession();
  for (SessionId id : {s + 1, s - 1, ~SessionId{0}}) {
    EXPECT_EQ(group_.Do(Make(Op::kPut, "x", id, 1, 1)).code,
              ApplyCode::kSessionUnknown);
  }
  EXPECT_EQ(group_.Get("k"), "(none)");
  Command close = Make(Op::kCloseSession, "", s, 0, 0);
  group_.Do(Make(Op::kPut, std::string(5000, 'x'), s, 1, 1));
  group_.Do(Make(Op::kPut, "y", s, 2, 1));
  EXPECT_EQ(group_.Do(close).code, ApplyCode::kOk);
  EXPECT_EQ(SessionKeys(), 0u);
  EXPECT_EQ(group_.Do(close).code, ApplyCode::kSessionUnknown);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "x", s, 1, 1)).code,
            ApplyCode::kSessionUnknown);
  EXPECT_EQ(group_.Get("k"), "y");
  // An id is never given twice.
  group_.Restart();
  EXPECT_GT(group_.OpenSession(), s);
}

TEST_P(ExactlyOnce, IdsNameTheGroup) {
  EXPECT_EQ(group_.OpenSession(), (uint64_t{7} << 40) + 1);
  EXPECT_EQ(group_.OpenSession(), (uint64_t{7} << 40) + 2);
}

TEST_P(ExactlyOnce, FloorOnlyRisesAndWritesBelowItAreStale) {
  const SessionId s = group_.OpenSession();
  EXPECT_EQ(group_.Do(Make(Op::kPut, "a", s, 0, 0)).code,
            ApplyCode::kSequenceStale);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "a", s, 5, 5)).code, ApplyCode::kOk);
  for (Sequence sequence = 0; sequence < 5; ++sequence) {
    EXPECT_EQ(group_.Do(Make(Op::kPut, "b", s, sequence, 0)).code,
              ApplyCode::kSequenceStale);
  }
  EXPECT_TRUE(group_.Do(Make(Op::kPut, "b", s, 5, 1)).duplicate);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "c", s, 6, 2)).code, ApplyCode::kOk);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", s, 4, 2)).code,
            ApplyCode::kSequenceStale);
  // A floor above the write itself cannot be meant.
  EXPECT_EQ(group_.Do(Make(Op::kPut, "d", s, 7, 100)).code, ApplyCode::kOk);
  EXPECT_TRUE(group_.Do(Make(Op::kPut, "x", s, 7, 7)).duplicate);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "e", s, 8, 8)).code, ApplyCode::kOk);
  EXPECT_EQ(group_.Get("k"), "e");
}

TEST_P(ExactlyOnce, WindowBoundsTheSequencesAboveTheFloor) {
  const SessionId s = group_.OpenSession();
  EXPECT_EQ(group_.Do(Make(Op::kPut, "a", s, kSessionWindow, 1)).code,
            ApplyCode::kOk);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", s, kSessionWindow + 1, 1)).code,
            ApplyCode::kSessionWindow);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", s, ~Sequence{0}, 1)).code,
            ApplyCode::kSessionWindow);
  EXPECT_EQ(group_.Get("k"), "a");
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", s, kSessionWindow + 1, 2)).code,
            ApplyCode::kOk);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "c", s, ~Sequence{0}, ~Sequence{0})).code,
            ApplyCode::kOk);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "d", s, 2, 2)).code,
            ApplyCode::kSequenceStale);
}

TEST_P(ExactlyOnce, SessionThatHoldsTooMuchMustRaiseItsFloor) {
  const SessionId s = group_.OpenSession();
  const std::string value(kMaxValueBytes, 'x');
  group_.Do(Op::kPut, "k", value);
  Sequence sequence = 1;
  ApplyResult r;
  do {
    r = group_.Do(Make(Op::kPut, value, s, sequence++, 1));
  } while (r.code == ApplyCode::kOk);
  EXPECT_EQ(r.code, ApplyCode::kSessionWindow);
  EXPECT_EQ(sequence, kMaxBytesOfSession / (kMaxValueBytes + kAnswerCost) + 3);
  // A repetition is answered all the same.
  EXPECT_TRUE(group_.Do(Make(Op::kPut, value, s, 2, 1)).duplicate);
  EXPECT_EQ(group_.Do(Make(Op::kPut, value, s, sequence - 1, 2)).code,
            ApplyCode::kOk);
  EXPECT_EQ(group_.Do(Make(Op::kPut, value, s, sequence, sequence)).code,
            ApplyCode::kOk);
  EXPECT_EQ(SessionKeys(), 2u);  // answers below the floor are gone
}

TEST_P(ExactlyOnce, LargeOldValuesGoBeforeSessionsDo) {
  group_.Do(Op::kControl, "", EncodeControl(RaiseGroupLevel{kGroupLevel}));
  const SessionId small = group_.OpenSession();
  group_.Do(Make(Op::kPut, "a", small, 1, 1));
  const std::string value(kMaxValueBytes, 'x');
  group_.Do(Op::kPut, "k", value);
  std::vector<SessionId> large(kMaxSessionBytes / kMaxValueBytes + 2);
  for (SessionId& session : large) {
    session = group_.OpenSession();
    group_.Do(Make(Op::kPut, value, session, 1, 1));
  }
  group_.Restart();
  EXPECT_EQ(group_.machine().level(), kGroupLevel);
  EXPECT_LE(group_.machine().session_bytes(), kMaxSessionBytes);
  EXPECT_TRUE(group_.Do(Make(Op::kPut, "a", small, 1, 1)).duplicate);
  EXPECT_TRUE(group_.Do(Make(Op::kPut, value, large.back(), 1, 1)).duplicate);
  EXPECT_EQ(group_.Do(Make(Op::kPut, value, large[0], 1, 1)).code,
            ApplyCode::kSequenceStale);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", large[0], 2, 2)).code,
            ApplyCode::kOk);
}

TEST_P(ExactlyOnce, IdlestSessionIsEvictedByCount) {
  for (uint32_t i = 0; i < kMaxSessions; ++i) {
    Command open;
    open.op = Op::kOpenSession;
    group_.log().Add(open);
  }
  const SessionId first = group_.ApplyRest()[0].session;
  EXPECT_EQ(group_.machine().session_count(), kMaxSessions);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "a", first, 1, 1)).code, ApplyCode::kOk);
  // A refused write counts as a sign of life too.
  EXPECT_EQ(group_.Do(Make(Op::kPut, "a", first + 1, 0, 0)).code,
            ApplyCode::kSequenceStale);
  group_.Restart();
  group_.OpenSession();
  EXPECT_EQ(group_.machine().session_count(), kMaxSessions);
  EXPECT_EQ(SessionKeys(), kMaxSessions);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", first + 2, 1, 1)).code,
            ApplyCode::kSessionUnknown);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", first + 3, 1, 1)).code,
            ApplyCode::kOk);
  EXPECT_TRUE(group_.Do(Make(Op::kPut, "a", first, 1, 1)).duplicate);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "c", first + 1, 1, 1)).code,
            ApplyCode::kOk);
}

TEST_P(ExactlyOnce, IdlestSessionIsEvictedByBytes) {
  const std::string value(kMaxValueBytes, 'x');
  group_.Do(Op::kPut, "k", value);
  std::vector<SessionId> sessions;
  for (int i = 0; i < 5; ++i) sessions.push_back(group_.OpenSession());
  // 16 answers of about a megabyte each: four sessions are under the limit,
  // the fifth passes it.
  const int each = 16;
  for (int i = 0; i < 5; ++i) {
    for (int n = 1; n <= each; ++n) {
      ASSERT_EQ(group_.Do(Make(Op::kPut, value, sessions[i], n, 1)).code,
                ApplyCode::kOk);
    }
  }
  EXPECT_EQ(group_.machine().session_count(), 4u);
  EXPECT_EQ(group_.Do(Make(Op::kPut, "b", sessions[0], 1, 1)).code,
            ApplyCode::kSessionUnknown);
  for (int i = 1; i < 5; ++i) {
    EXPECT_TRUE(group_.Do(Make(Op::kPut, "b", sessions[i], 1, 1)).duplicate);
  }
}

}  // namespace
}  // namespace kv739::kv
