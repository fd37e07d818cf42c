// How many stored values a batch holds at once.
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/apply/state_machine.h"
#include "kv/format/control.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

// Lends every value, and counts those that were not given back.
class LendingEngine : public FailingEngine {
 public:
  using FailingEngine::FailingEngine;

  absl::StatusOr<bool> Read(const HashedKey& key,
                            PinnableValue* value) const override {
    auto loan = std::make_unique<Loan>();
    absl::StatusOr<bool> found = Get(key.bytes, &loan->record);
    if (!found.value_or(false)) return found;
    loan->bytes = loan->record;
    loan->counted = counter_;
    value->Pin(std::move(loan));
    most_lent = std::max<int64_t>(most_lent, counter_.use_count() - 1);
    return true;
  }

  mutable int64_t most_lent = 0;

 private:
  struct Loan : PinnableValue::Pinned {
    std::string record;
    std::shared_ptr<int> counted;
  };
  const std::shared_ptr<int> counter_ = std::make_shared<int>();
};

class ApplyMemoryTest : public ::testing::Test {
 protected:
  static constexpr size_t kKeys = 40;
  static constexpr size_t kBytes = 500'000;
  static constexpr Millis kTtl = 10;

  ApplyMemoryTest() {
    EXPECT_TRUE(StateMachine::Create(&engine_, kGroup, ThreeVoters()).ok());
    machine_ = *StateMachine::Open(&engine_, kGroup);
    for (size_t n = 0; n < kKeys; ++n) {
      AddWrite({Action::kPut, absl::StrCat(n), std::string(kBytes, 'x')}, kTtl);
    }
    EXPECT_TRUE(machine_->Apply(Rest(), nullptr).ok());
  }

  void AddWrite(kv::Step step, Millis ttl) {
    step.options.Set(Option::kTtl, ttl);
    log_.Add(CommandOf(Request{std::move(step)}, 0));
  }
  void AddControl(const Control& control, Millis now) {
    const Request request{{Action::kControl, "", EncodeControl(control)}};
    Command command = CommandOf(request, 0);
    command.now = now;
    log_.Add(command);
  }
  void AddTouches() {
    for (size_t n = 0; n < kKeys; ++n)
      AddWrite({Action::kTouch, absl::StrCat(n)}, 1000);
  }
  absl::Span<const raft::Entry> Rest() const {
    return absl::MakeConstSpan(log_.entries())
        .subspan(TestLog::Applied(*machine_));
  }

  const std::unique_ptr<Engine> store_ = NewMemoryEngine();
  LendingEngine engine_{store_.get()};
  std::unique_ptr<StateMachine> machine_;
  TestLog log_;
};

TEST_F(ApplyMemoryTest, AnExpireEntryHoldsOneValueAtATime) {
  Expire expire;
  for (size_t n = 0; n < kKeys; ++n) {
    // Every second index record is outdated.
    expire.keys.push_back({absl::StrCat(n), kTtl - n % 2});
  }
  AddControl(expire, kTtl + 1);
  ASSERT_TRUE(machine_->Apply(Rest(), nullptr).ok());
  EXPECT_EQ(engine_.most_lent, 1);
  EXPECT_EQ(machine_->expired_keys(), kKeys / 2);
  EXPECT_EQ(machine_->Get("1")->value.size(), kBytes);
}

TEST_F(ApplyMemoryTest, ASweepChecksOneValueAtATime) {
  AddControl(SweepExpiries{{{{"0", kTtl}, {"1", kTtl}}}}, 0);
  ASSERT_TRUE(machine_->Apply(Rest(), nullptr).ok());
  EXPECT_EQ(engine_.most_lent, 1);
  std::string record;
  EXPECT_TRUE(
      store_->Get(ExpiryKey(kGroup, HashSlotOf("0"), kTtl, "0"), &record)
          .value());
}

TEST_F(ApplyMemoryTest, ABatchEndsWhenItHasReadEnough) {
  AddTouches();
  std::vector<ApplyResult> results;
  for (size_t done = 4; done <= kKeys; done += 4) {
    ASSERT_EQ(machine_->ApplyWithin(3 * kBytes, Rest(), &results).value(),
              4 * kBytes);
    ASSERT_EQ(results.size(), done);
    ASSERT_EQ(Rest().size(), kKeys - done);
  }
  EXPECT_EQ(engine_.most_lent, 4);
  EXPECT_EQ(machine_->Get(absl::StrCat(kKeys - 1))->expiry, 1000U);
}

TEST_F(ApplyMemoryTest, TooManyEventsAreStoredButNotCopied) {
  static_assert(kKeys * kBytes > FeedWriter::kMaxKeptBytes);
  AddControl(Subscribe{"", kMaxTtl}, 0);
  AddTouches();
  machine_->KeepEvents(true);
  ASSERT_TRUE(machine_->Apply(Rest(), nullptr).ok());
  EXPECT_FALSE(machine_->feed().keeps_events());
  EXPECT_TRUE(machine_->TakeEvents().empty());
  EXPECT_GT(machine_->feed().size().bytes, kKeys * kBytes);
}

TEST(SpilledTransaction, KeepsItsValuesInFiles) {
  TestGroup group(TestEngine::Kind::kDirect);
  const auto machine = *StateMachine::Open(&group.engine(), group.id());
  const std::string value(100'000, 'x');
  kv::Step touch{Action::kTouch, "a"};
  touch.options.Set(Option::kTtl, 5);
  for (const std::vector<kv::Step>& steps :
       {std::vector<kv::Step>{{Action::kPut, "a", value},
                              {Action::kPut, "b", value}},
        std::vector<kv::Step>{touch, {Action::kAppend, "b", "y"}}}) {
    ASSERT_TRUE(group.engine().Flush().ok());
    const raft::Entry entry =
        group.log().Add(CommandOf(*TransactionRequest({{}, {steps}}), 0));
    ASSERT_TRUE(machine->Apply({entry}, nullptr).ok());
  }
  EXPECT_EQ(machine->Get("a")->value, value);
  EXPECT_EQ(machine->Get("a")->expiry, 5U);
  EXPECT_EQ(machine->Get("b")->value, value + "y");
  const RecordRef spilled = group.engine().NewBatch()->Spill(value, 1);
  std::ifstream maps("/proc/self/maps");
  const std::string start = absl::StrCat(absl::Hex(spilled.get()), "-");
  std::string line;
  while (std::getline(maps, line) && !line.starts_with(start)) {
  }
  EXPECT_TRUE(line.ends_with("(deleted)")) << line;
}

// Each kind of step meets a sealed value, and so do later entries of the batch.
TEST(SpilledTransaction, SealedValuesGiveTheSameResults) {
  const TempDir dir;
  const std::string large = RandomBytes(50'000);
  kv::Step touch{Action::kTouch, "touched"};
  touch.options.Set(Option::kTtl, 5);
  const std::vector<std::string> keys = {"touched",  "appended", "read",
                                         "replaced", "deleted",  "compared"};
  std::vector<kv::Step> puts;
  std::vector<kv::Step> gets = {{Action::kPut, "other", "a write"}};
  for (const std::string& key : keys) {
    puts.push_back({Action::kPut, key, large + key});
    gets.push_back({Action::kGet, key});
  }
  const Comparison same{.kind = Comparison::Kind::kValue,
                        .key = "compared",
                        .value = large + "compared"};
  const std::vector<kv::Step> steps = {touch,
                                       {Action::kAppend, "appended", "1"},
                                       {Action::kGet, "read"},
                                       {Action::kPut, "replaced", "new"},
                                       {Action::kDelete, "deleted"}};
  TestLog log;
  log.Add(CommandOf(*TransactionRequest({{}, {puts}}), 0));
  for (int round = 0; round < 2; ++round) {
    log.Add(CommandOf(*TransactionRequest({{same}, {steps}}), 0));
    log.Add(CommandOf(Request{{Action::kAppend, "appended", "2"}}, 0));
  }
  log.Add(CommandOf(*TransactionRequest({{}, {gets}}), 0));
  const auto run = [&](bool seals) {
    const auto engine =
        NewBufferedEngine(NewMemoryEngine(), {.spill_bytes = 0,
                                              .spill_directory = dir.path(),
                                              .encrypts_spills = seals});
    EXPECT_TRUE(StateMachine::Create(engine.get(), kGroup, ThreeVoters()).ok());
    const auto machine = *StateMachine::Open(engine.get(), kGroup);
    std::vector<ApplyResult> results;
    EXPECT_TRUE(machine->Apply(log.entries(), &results).ok());
    EXPECT_TRUE(machine->Get("appended")->value == large + "appended1212");
    std::vector<std::string> seen;
    seen.reserve(results.size() + keys.size());
    for (const ApplyResult& result : results) seen.push_back(result.old_value);
    for (const std::string& key : keys)
      seen.push_back(machine->Get(key)->value);
    return seen;
  };
  EXPECT_TRUE(run(true) == run(false));
}

TEST(SpillTest, BatchWithoutRoomWaitsUntilAllOfItFits) {
  uint64_t free_mib = 130;  // the floor is at 128
  SpaceLedger space([&] { return free_mib << 20; }, 256 << 20);
  space.Measure();
  const auto engine =
      NewBufferedEngine(NewMemoryEngine(), {.spill_bytes = 0, .space = &space});
  const auto batch = engine->NewBatch();
  batch->needs_room = true;
  const auto fill = [&] {
    batch->Clear();
    for (int n = 0; n < 10; ++n) {
      batch->Put(absl::StrCat(n), std::string(1 << 20, 'x'));
    }
  };
  const auto set_free = [&](uint64_t mebibytes) {
    free_mib = mebibytes;
    space.Measure();
  };
  fill();
  set_free(140);  // too late for the values that were left out
  EXPECT_TRUE(absl::IsResourceExhausted(engine->Apply(batch.get())));
  batch->Clear();
  set_free(135);
  EXPECT_TRUE(absl::IsResourceExhausted(engine->Apply(batch.get())));
  set_free(140);
  fill();
  ASSERT_TRUE(engine->Apply(batch.get()).ok());
  std::string value;
  EXPECT_TRUE(engine->Get("9", &value).value_or(false));
}

}  // namespace
}  // namespace kv739::kv
