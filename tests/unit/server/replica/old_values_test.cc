#include "server/replica/old_values.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::server {
namespace {

class OldValuesTest : public ::testing::Test {
 protected:
  using Carried = std::vector<std::string>;

  kv::Command Write(absl::string_view key, absl::string_view value,
                    kv::Op op = kv::Op::kPut) {
    return {.op = op,
            .session = session_,
            .sequence = ++sequence_,
            .key = key,
            .value = value};
  }
  raft::LogPosition End() {
    return {term_, group_.log().entries().back().index};
  }
  // What each carries: "?" for nothing, "-" for a key that is not there.
  Carried Propose(std::vector<kv::Command> commands) {
    const auto values =
        old_.Attach(group_.machine(), End(), absl::MakeSpan(commands));
    Carried carried;
    for (const kv::Command& command : commands) {
      group_.log().Add(command);
      const kv::OldValue old = command.old.value_or(kv::OldValue{true, "?"});
      carried.emplace_back(old.existed ? old.bytes : "-");
    }
    old_.Proposed(End());
    return carried;
  }

  kv::TestGroup group_{kv::TestEngine::Kind::kMemory};
  const kv::SessionId session_ = group_.OpenSession();
  kv::Sequence sequence_ = 0;
  raft::Term term_{1};
  OldValues old_;
};

TEST_F(OldValuesTest, ReplicasAnswerAndRepeatWithoutReading) {
  group_.Do(Write("a", "1"));
  group_.Do(Write("empty", ""));
  const kv::Command put = Write("a", "2");
  EXPECT_EQ(
      Propose({put, Write("b", "1"), Write("empty", "", kv::Op::kDelete)}),
      (Carried{"1", "-", ""}));
  group_.failing().read_error = absl::InternalError("somebody reads");
  const std::vector<kv::ApplyResult> results = group_.ApplyRest();
  ASSERT_EQ(results.size(), 3U);
  EXPECT_EQ(results[0].old_value, "1");
  EXPECT_FALSE(results[1].existed);
  EXPECT_TRUE(results[2].existed);
  group_.failing().read_error = absl::OkStatus();
  EXPECT_EQ(Propose({put}), Carried{"2"});
  EXPECT_EQ(group_.ApplyRest().back().old_value, "1");
}

TEST_F(OldValuesTest, NotOfAKeyThatIsBeingWritten) {
  EXPECT_EQ(Propose({Write("a", "1"), Write("a", "2"),
                     Write("b", "1", kv::Op::kSet)}),
            (Carried{"-", "?", "?"}));
  EXPECT_EQ(Propose({Write("b", "2"), Write("c", "1")}), (Carried{"?", "-"}));
  group_.ApplyRest();
  EXPECT_EQ(Propose({Write("a", "3")}), Carried{"2"});
}

TEST_F(OldValuesTest, NotBehindEntriesOfOthers) {
  group_.log().Add(Write("a", "1"));
  EXPECT_EQ(Propose({Write("b", "1")}), Carried{"?"});
  EXPECT_EQ(Propose({Write("a", "2")}), Carried{"?"});
  group_.ApplyRest();
  EXPECT_EQ(Propose({Write("a", "3")}), Carried{"2"});
  ++term_;  // a log of the same length may be another one
  EXPECT_EQ(Propose({Write("c", "1")}), Carried{"?"});
}

TEST_F(OldValuesTest, ARefusedProposalMakesNoEntryKnown) {
  kv::Command refused = Write("b", "1");
  (void)old_.Attach(group_.machine(), End(), {&refused, 1});
  group_.log().Add(Write("a", "1"));
  EXPECT_EQ(Propose({Write("a", "2")}), Carried{"?"});
}

TEST_F(OldValuesTest, NotALargeOneNorOneThatCannotBeRead) {
  group_.Do(Write("a", std::string(OldValues::kMaxBytes + 1, 'x')));
  EXPECT_EQ(Propose({Write("a", "1")}), Carried{"?"});
  group_.failing().read_error = absl::DataLossError("damaged");
  EXPECT_EQ(Propose({Write("b", "1")}), Carried{"?"});
}

// The state has every answer, since the floor of the session stays.
TEST_F(OldValuesTest, TheStateIsThatOfReplicasWhichRead) {
  kv::TestGroup reading(kv::TestEngine::Kind::kMemory);
  reading.OpenSession();
  std::vector<std::string> words(300);
  for (size_t n = 0; n < words.size(); ++n) words[n] = absl::StrCat(n);
  const std::vector ops = {kv::Op::kPut, kv::Op::kPut, kv::Op::kDelete,
                           kv::Op::kAppend, kv::Op::kSet};
  std::mt19937 random(session_);
  const auto any = [&](const auto& of) -> const auto& {
    return of[random() % of.size()];
  };
  int carried = 0;
  for (int round = 0; round < 100; ++round) {
    std::vector<kv::Command> commands(random() % 100);
    for (kv::Command& command : commands) {
      command = Write(any(words), any(words), any(ops));
      reading.Do(command);
    }
    for (const std::string& old : Propose(commands))
      carried += old != "?" ? 1 : 0;
    if (random() % 3 == 0) group_.ApplyRest();
  }
  group_.ApplyRest();
  EXPECT_GT(carried, 1000);
  EXPECT_EQ(group_.machine().Hash()->hash, reading.machine().Hash()->hash);
}

}  // namespace
}  // namespace kv739::server
