// A session serves only its owner, and a retry only the key of its first
// attempt: also after a restart, and for sessions from below feature level 2.
#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "absl/strings/escaping.h"
#include "kv/apply/session_table.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

class SessionOwnerTest : public ::testing::Test {
 protected:
  using Caller = std::optional<SessionCaller>;  // nullopt: below level 2
  static constexpr SessionCaller kAdmin{.id = 11};
  static constexpr SessionCaller kPrefixWriter{.id = 13, .restricted = true};

  SessionId Open(Caller caller, uint64_t from = 0) {
    return group_
        .Do(Command{
            .op = Op::kOpenSession, .caller = caller, .sessions_from = from})
        .session;
  }
  ApplyResult Put(Caller caller, SessionId session, Sequence sequence,
                  const std::string& key, const std::string& value = "v") {
    return group_.Do(Command{.session = session,
                             .sequence = sequence,
                             .floor = sequence,
                             .key = key,
                             .value = value,
                             .caller = caller});
  }
  std::string Stored(const std::string& key) {
    return group_.machine().Get(key)->value;
  }
  void Reload() { ASSERT_TRUE(group_.machine().Reload().ok()); }

  TestGroup group_{TestEngine::Kind::kMemory};
};

TEST_F(SessionOwnerTest, AnotherCallerReadsNothingAndChangesNothing) {
  group_.Do(Op::kPut, "pay/card", "secret");
  const SessionId session = Open(kAdmin);
  const ApplyResult first = Put(kAdmin, session, 1, "pay/card");
  Reload();
  for (const Sequence sequence : {1, 2, 9}) {
    const ApplyResult other = Put(kPrefixWriter, session, sequence, "orders/1");
    EXPECT_EQ(other.code, ApplyCode::kSessionUnknown);
    EXPECT_EQ(other.old_value, "");
  }
  EXPECT_EQ(Stored("orders/1"), "");
  EXPECT_EQ(Put(kAdmin, session, 1, "pay/card").version, first.version);
  EXPECT_EQ(Put(kAdmin, session, 2, "pay/card", "new").code, ApplyCode::kOk);
  EXPECT_EQ(Stored("pay/card"), "new");
}

TEST_F(SessionOwnerTest, ARetryWithAnotherKeyIsRejected) {
  const SessionId session = Open(SessionCaller());
  const ApplyResult first = Put(SessionCaller(), session, 1, "a");
  Reload();
  EXPECT_EQ(Put(SessionCaller(), session, 1, "b").code,
            ApplyCode::kSequenceReused);
  EXPECT_EQ(Stored("b"), "");
  const Command removal{.op = Op::kDelete,
                        .session = session,
                        .sequence = 1,
                        .key = "a",
                        .caller = SessionCaller()};
  EXPECT_EQ(group_.Do(removal).code, ApplyCode::kSequenceReused);
  EXPECT_EQ(Put(SessionCaller(), session, 1, "a").version, first.version);
}

TEST_F(SessionOwnerTest, AnOlderSessionGoesToItsFirstAuthenticatedWriter) {
  group_.Do(Op::kPut, "pay/card", "secret");
  const SessionId session = Open(std::nullopt);
  Put(std::nullopt, session, 1, "pay/card");
  // The records of the releases: format 1, floor, last index, one answer.
  std::string record;
  ASSERT_TRUE(*group_.engine().Get(SessionKey(group_.id(), session), &record));
  EXPECT_EQ(absl::BytesToHexString(record),
            "0101040101800200000000000000"
            "06736563726574");
  Reload();

  const ApplyResult probe = Put(kPrefixWriter, session, 1, "orders/1");
  EXPECT_EQ(probe.code, ApplyCode::kSequenceReused);
  EXPECT_EQ(probe.old_value, "");
  const ApplyResult retry = Put(kAdmin, session, 1, "pay/card");
  EXPECT_TRUE(retry.duplicate);
  EXPECT_EQ(retry.old_value, "secret");
  Reload();
  EXPECT_EQ(Put(kPrefixWriter, session, 2, "orders/1").code,
            ApplyCode::kSessionUnknown);
}

TEST_F(SessionOwnerTest, ACallerThatOpensManyEvictsOnlyItsOwn) {
  const SessionId kept = Open(kAdmin);
  const SessionId evicted = Open(kPrefixWriter);
  for (uint32_t i = 0; i < kMaxSessions; ++i) {
    group_.log().Add(Command{.op = Op::kOpenSession, .caller = kPrefixWriter});
  }
  group_.ApplyRest();
  EXPECT_EQ(group_.machine().session_count(), kMaxSessions);
  EXPECT_EQ(Put(kAdmin, kept, 1, "a").code, ApplyCode::kOk);
  EXPECT_EQ(Put(kPrefixWriter, evicted, 1, "a").code,
            ApplyCode::kSessionUnknown);
}

TEST_F(SessionOwnerTest, NumbersBeginWhereTheEntrySaysAndNeverGoBack) {
  const SessionId base = group_.id().value() << 40;
  EXPECT_EQ(Open(kAdmin, 1000), base + 1001);
  EXPECT_EQ(Open(kAdmin, 10), base + 1002);
  EXPECT_EQ(Open(kAdmin, ~uint64_t{0}), base + kMaxSessionsFrom + 1);
}

// The bytes are in logs: they may not change.
TEST(SessionOwnerCommand, FormIsFixed) {
  const Command open{
      .op = Op::kOpenSession, .caller = SessionCaller(), .sessions_from = 300};
  const Command put{.session = 5,
                    .sequence = 2,
                    .floor = 1,
                    .key = "k",
                    .value = "v",
                    .old = kv::OldValue{.existed = true, .bytes = "o"},
                    .caller = SessionCaller{.id = 7, .restricted = true}};
  EXPECT_EQ(absl::BytesToHexString(EncodeCommand(open)),
            "03050000000000000000"
            "00ac02");
  EXPECT_EQ(absl::BytesToHexString(EncodeCommand(put)),
            "03010000000000000000"
            "050201016b0176"
            "070700000000000000"
            "01016f");
  for (const Command& command : {open, put}) {
    const std::string bytes = EncodeCommand(command);
    const auto decoded = DecodeCommand(bytes);
    ASSERT_TRUE(decoded.ok());
    EXPECT_EQ(decoded->caller, command.caller);
    EXPECT_EQ(EncodeCommand(*decoded), bytes);
    for (size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_FALSE(DecodeCommand(bytes.substr(0, size)).ok()) << size;
    }
  }
}

}  // namespace
}  // namespace kv739::kv
