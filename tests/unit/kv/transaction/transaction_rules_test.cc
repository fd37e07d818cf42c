// Rules of transactions that random schedules hardly ever reach.
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kv/apply/state_machine.h"
#include "kv/format/control.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

class TransactionRulesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(
        StateMachine::Create(engine_.get(), kGroup, ThreeVoters()).ok());
    machine_ = *StateMachine::Open(engine_.get(), kGroup);
  }

  ApplyResult Apply(const Command& command, raft::Term term = raft::Term(1)) {
    raft::Entry entry = log_.Add(command);
    entry.term = term;
    std::vector<ApplyResult> results;
    EXPECT_TRUE(machine_->Apply({entry}, &results).ok());
    return results.at(0);
  }

  void Touch(Option option, uint64_t number) {
    Request touch{{Action::kTouch, "k"}};
    touch.options.Set(option, number);
    ASSERT_TRUE(Apply(CommandOf(touch, 0)).existed);
  }

  uint64_t Witness() const {
    Transaction read;
    read.branches[kThen] = {{Action::kGet, "k"}};
    return machine_->Read(read, {})->digest;
  }

  const std::unique_ptr<Engine> engine_ = NewMemoryEngine();
  std::unique_ptr<StateMachine> machine_;
  TestLog log_;
};

// A leader in between may have told the participants that it was aborted.
TEST_F(TransactionRulesTest, ADecisionCountsOnlyInTheTermOfItsAttempt) {
  Decide decide{1, {kGroup, raft::Term(1), 1}};
  decide.own.branches[kThen] = {{Action::kPut, "k", "v"}};
  decide.positions[kThen] = {0};
  decide.writers[kThen] = {{kGroup + 1, raft::Index(7)}};
  const auto apply_in_term_3 = [&] {
    const Request request{{Action::kDecide, "", EncodeDecide(decide)}};
    return Apply(CommandOf(request, 0), raft::Term(3)).code;
  };
  EXPECT_EQ(apply_in_term_3(), ApplyCode::kBusy);
  EXPECT_FALSE(machine_->Get("k")->found);
  EXPECT_TRUE(machine_->transactions().decisions().empty());

  decide.id.term = raft::Term(3);
  EXPECT_EQ(apply_in_term_3(), ApplyCode::kOk);
  EXPECT_EQ(machine_->Get("k")->value, "v");
  EXPECT_EQ(machine_->transactions().decisions().size(), 1u);
}

// Home has no part in the `else` branch of a transaction that is outdated.
TEST_F(TransactionRulesTest, AGroupWithoutSlotsDecidesNothing) {
  const std::string no_slots = EncodeSlotChange(AdoptSlots());
  ASSERT_EQ(Apply({.op = Op::kSlots, .value = no_slots}).code, ApplyCode::kOk);
  Decide decide{1, {kGroup, raft::Term(1), 1}};
  decide.others.holds = false;
  decide.writers[kElse] = {{kGroup + 1, raft::Index(7)}};
  const Request request{{Action::kDecide, "", EncodeDecide(decide)}};
  EXPECT_EQ(Apply(CommandOf(request, 0)).code, ApplyCode::kNotOwned);
  EXPECT_TRUE(machine_->transactions().decisions().empty());
}

TEST_F(TransactionRulesTest, TwoReadsDifferIfAnExpiryChangedAndCameBack) {
  const Request put{{Action::kPut, "k", "v"}};
  Apply(CommandOf(put, 0));
  const uint64_t before = Witness();
  EXPECT_EQ(Witness(), before);
  Touch(Option::kTtl, 1000);
  Touch(Option::kPersist, 0);
  EXPECT_NE(Witness(), before);
}

// Otherwise a read across busy groups would always need a two-phase commit.
TEST_F(TransactionRulesTest, TwoReadsOfAMissingKeyAgreeAcrossOtherWrites) {
  const uint64_t before = Witness();
  const Request put{{Action::kPut, "other", "v"}};
  Apply(CommandOf(put, 0));
  EXPECT_EQ(Witness(), before);
}

TEST_F(TransactionRulesTest, TwoReadsDifferIfAKeyCameAndWent) {
  std::set<uint64_t> seen = {Witness()};
  const auto is_new = [&] { return seen.insert(Witness()).second; };
  const auto control = [this](const Control& what, Millis now) {
    const Request request{{Action::kControl, "", EncodeControl(what)}};
    Command command = CommandOf(request, 0);
    command.now = now;
    Apply(command);
  };
  const Request put{{Action::kPut, "k", "v"}};
  const Request remove{{Action::kDelete, "k"}};
  Apply(CommandOf(put, 0));
  Apply(CommandOf(remove, 0));
  EXPECT_TRUE(is_new()) << "deleted";

  Apply(CommandOf(put, 0));
  Apply(CommandOf(remove, 0));
  machine_.reset();
  machine_ = *StateMachine::Open(engine_.get(), kGroup);
  EXPECT_TRUE(is_new()) << "deleted before a restart";

  Request brief = put;
  brief.options.Set(Option::kTtl, 1);
  Apply(CommandOf(brief, 0));
  const Millis expiry = machine_->Get("k")->expiry;
  control(Tick(), expiry + 1);
  EXPECT_TRUE(is_new()) << "expired";
  control(Expire{{{"k", expiry}}}, expiry + 1);
  ASSERT_EQ(machine_->expired_keys(), 1u);
  EXPECT_TRUE(is_new()) << "expired and removed";

  // As when a slot returns from a group in which that has happened.
  control(RaiseFloor{machine_->last_version() + 2}, expiry + 1);
  EXPECT_TRUE(is_new()) << "versions of another group";
}

}  // namespace
}  // namespace kv739::kv
