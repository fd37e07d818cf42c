// The records of expiry, transactions and the feed depend on the log alone: not
// on batches, on who asks for results, on failed writes, or on restarts.
#include <gtest/gtest.h>
#include <xxhash.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/apply/state_machine.h"
#include "kv/expiry/expiry_index.h"
#include "kv/feed/feed_page.h"
#include "kv/format/control.h"
#include "kv/format/records.h"
#include "kv/request/hash_value.h"
#include "kv/snapshot/snapshot.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

// Draws a log of all kinds of entries on a few keys, and applies it one entry
// at a time, as a leader does.
class DrawnLog {
 public:
  // With an even seed it also uses the options of feature level 9.
  explicit DrawnLog(uint64_t seed) : random_(seed), typed_(seed % 2 == 0) {
    EXPECT_TRUE(
        StateMachine::Create(engine_.get(), kGroup, ThreeVoters()).ok());
    machine_ = *StateMachine::Open(engine_.get(), kGroup);
    Command open;
    open.op = Op::kOpenSession;
    session_ = Apply(open).session;
    Add(Subscribe{"", kMaxTtl});
    for (int n = 0; n < 600; ++n) Draw();
  }

  const std::vector<raft::Entry>& entries() const { return log_.entries(); }
  StateMachine& machine() { return *machine_; }
  Engine* engine() { return engine_.get(); }
  std::string AnyKey() { return absl::StrCat("k", Below(kKeys)); }
  static constexpr int kKeys = 12;

 private:
  uint64_t Below(uint64_t end) { return random_() % end; }

  kv::Step AnyWrite() {
    constexpr Action kWrites[] = {Action::kPut,       Action::kPut,
                                  Action::kDelete,    Action::kAppend,
                                  Action::kIncrement, Action::kTouch};
    kv::Step step{kWrites[Below(std::size(kWrites))], AnyKey()};
    if (step.row().takes_value) step.value = absl::StrCat(Below(10));
    if (step.action == Action::kPut && Below(2) == 0)
      step.options.Set(Option::kBlind);
    if (step.action != Action::kDelete && Below(2) == 0) {
      step.options.Set(Option::kTtl, 1 + Below(60));
    } else if (step.action == Action::kTouch) {
      step.options.Set(Option::kPersist);
    }
    if (typed_) AddTypedOptions(&step);
    return step;
  }

  void AddTypedOptions(kv::Step* step) {
    Options& options = step->options;
    const bool puts = step->action == Action::kPut;
    if (puts && Below(2) == 0) {
      options.Set(Option::kHash);
      step->value = EncodeHash({{"field", step->value}});
    }
    if (puts && !step->IsBlind() && !options.Has(Option::kTtl)) {
      if (Below(2) == 0) options.Set(Option::kKeepTtl);
    } else if (step->action == Action::kIncrement &&
               options.Has(Option::kTtl)) {
      options.Set(Option::kRenewTtl);
    }
  }

  Transaction AnyTransaction() {
    Transaction transaction;
    do {
      transaction = {
          {{Comparison::Kind::kPresent, AnyKey()}},
          {{{AnyWrite(), AnyWrite()}, {{Action::kGet, AnyKey()}, AnyWrite()}}}};
    } while (!ValidateTransaction(transaction).ok());
    return transaction;
  }

  void Draw() {
    now_ += Below(4);
    const OpenTransactions& open = machine_->transactions();
    const uint64_t kind = Below(12);
    if (kind == 0) {
      Add(Prepare{
          {raft::GroupId(1), raft::Term(1), ++counter_}, {}, AnyTransaction()});
    } else if (kind <= 2 && !open.prepared().empty()) {
      const Prepared& part = *open.prepared().begin()->second;
      Add(Finish{
          part.id, part.index,
          Below(3) == 0 ? std::nullopt : std::optional(kBranches[Below(2)])});
    } else if (kind == 3) {
      Add(DueKeys());
    } else if (kind == 4) {
      Submit(*TransactionRequest(AnyTransaction()));
    } else {
      Submit({AnyWrite()});
    }
  }

  Expire DueKeys() {
    Expire expire;
    const std::unique_ptr<View> view = engine_->NewView();
    for (int n = 0; n < kKeys; ++n) {
      const DueSearch search{HashSlotOf(absl::StrCat("k", n)), 0, now_};
      EXPECT_TRUE(FindDueKeys(*view, kGroup, search, 5, &expire.keys).ok());
    }
    return expire;
  }

  void Add(const Control& control) {
    Request request;
    request.action = Action::kControl;
    request.value = EncodeControl(control);
    Submit(std::move(request));
  }
  void Submit(Request request) {
    if (request.IsWrite() && Below(2) == 0) {
      request.session = session_;
      request.sequence = request.floor = ++counter_;
    }
    Command command = CommandOf(request, 0);
    command.now = now_;
    Apply(command);
  }
  ApplyResult Apply(const Command& command) {
    std::vector<ApplyResult> results;
    EXPECT_TRUE(machine_->Apply({log_.Add(command)}, &results).ok());
    return results.at(0);
  }

  std::mt19937_64 random_;
  const bool typed_;
  const std::unique_ptr<Engine> engine_ = NewMemoryEngine();
  std::unique_ptr<StateMachine> machine_;
  TestLog log_;
  SessionId session_ = 0;
  Millis now_ = 0;
  uint64_t counter_ = 0;
};

TEST(DataModelReplay, AFollowerReachesTheSameState) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    DrawnLog log(seed);
    std::mt19937_64 random(seed);
    TestEngine store(seed % 4 == 0 ? TestEngine::Kind::kBuffered
                                   : TestEngine::Kind::kMemory);
    FailingEngine engine(store.get());
    ASSERT_TRUE(StateMachine::Create(&engine, kGroup, ThreeVoters()).ok());
    const std::unique_ptr<StateMachine> follower =
        *StateMachine::Open(&engine, kGroup);
    for (absl::Span<const raft::Entry> rest = log.entries(); !rest.empty();) {
      engine.write_error = absl::ResourceExhaustedError("full");
      ASSERT_FALSE(
          follower->Apply(rest.subspan(0, 1 + random() % 40), nullptr).ok());
      engine.write_error = absl::OkStatus();
      const auto batch = rest.subspan(0, 1 + random() % 40);
      ASSERT_TRUE(follower->Apply(batch, nullptr).ok());
      rest.remove_prefix(batch.size());
      if (random() % 4 == 0) {
        ASSERT_TRUE(follower->Reload().ok());
      }
    }
    EXPECT_EQ(follower->Hash()->hash, log.machine().Hash()->hash)
        << "seed " << seed;
    EXPECT_GT(log.machine().expired_keys(), 0u);
  }
}

TEST(DataModelReplay, TheEventsRebuildTheKeysAndEveryExpiryIsIndexed) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    DrawnLog log(seed);
    const std::unique_ptr<View> view = log.engine()->NewView();
    const FeedFilter all;
    FeedPage page(&all, 0);
    ASSERT_TRUE(page.ReadFrom(*view, kGroup).ok());
    std::map<std::string, FeedEvent> rebuilt;
    for (Reader in(page.events()); !in.done();) {
      Version serial = 0;
      FeedEvent event;
      ASSERT_TRUE(ReadAnsweredEvent(&in, &serial, &event));
      if (event.kind == FeedEvent::Kind::kPut ||
          event.kind == FeedEvent::Kind::kTouched) {
        rebuilt[std::string(event.key)] = event;
      } else {
        EXPECT_EQ(rebuilt.erase(std::string(event.key)), 1u)
            << "it did not exist";
      }
    }
    for (int n = 0; n < DrawnLog::kKeys; ++n) {
      const std::string key = absl::StrCat("k", n);
      const Value value = *log.machine().Get(key);
      ASSERT_EQ(rebuilt.contains(key), value.found) << "seed " << seed;
      if (!value.found) continue;
      EXPECT_EQ(rebuilt[key].value, value.value);
      EXPECT_EQ(rebuilt[key].version, value.version);
      EXPECT_EQ(rebuilt[key].expiry, value.expiry);
      EXPECT_EQ(rebuilt[key].type, value.type);
      std::string record;
      EXPECT_TRUE(
          value.expiry == 0 ||
          *view->Get(ExpiryKey(kGroup, HashSlotOf(key), value.expiry, key),
                     &record));
    }
  }
}

// Servers of one feature level must agree on every byte.
TEST(DataModelReplay, EntriesAndRecordsKeepTheirFormat) {
  const auto expect = [](uint64_t seed, uint64_t entries, uint64_t records) {
    DrawnLog log(seed);
    std::string bytes;
    for (const raft::Entry& entry : log.entries()) bytes += *entry.data;
    EXPECT_EQ(XXH3_64bits(bytes.data(), bytes.size()), entries);
    EXPECT_EQ(log.machine().Hash()->hash, records);
  };
  expect(1, 12772189128685373u, 16731864229188271580u);
  expect(2, 2926907668430983470u, 5201071533783531050u);
}

TEST(DataModelReplay, ASnapshotCarriesAllRecords) {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    DrawnLog log(seed);
    const std::unique_ptr<Engine> engine = NewMemoryEngine();
    const auto reader = *SnapshotReader::Open(log.engine(), kGroup);
    const auto writer = *SnapshotWriter::Create(engine.get(), kGroup, "");
    for (std::string chunk; *reader->Next(&chunk);)
      ASSERT_TRUE(writer->Add(chunk).ok());
    ASSERT_TRUE(writer->Commit().ok());
    const std::unique_ptr<StateMachine> copy =
        *StateMachine::Open(engine.get(), kGroup);
    EXPECT_EQ(copy->Hash()->hash, log.machine().Hash()->hash);
    EXPECT_EQ(copy->transactions().prepared().size(),
              log.machine().transactions().prepared().size());
    EXPECT_EQ(copy->clock().now, log.machine().clock().now);
  }
}

TEST(FeedTable, OneSubscriptionTooManyWidensToAllKeys) {
  FeedTable table;
  for (size_t n = 0; n < kMaxSubscriptions; ++n)
    table.Add({absl::StrCat("p", n, "/"), 5, 100});
  EXPECT_TRUE(table.Covers("p17/x"));
  EXPECT_FALSE(table.Covers("q"));
  table.Add({"q", 9, 200});
  EXPECT_TRUE(table.Covers("anything"));
  EXPECT_EQ(table.Covering("q")->since, 9u);
  EXPECT_EQ(table.Covering("p17/x")->since, 5u);
  EXPECT_EQ(FeedTable::Decode(table.Encode())->Encode(), table.Encode());
  // A subscription keeps the events that a wider one has collected.
  table.Apply({1000, 1000}, 150, {});
  table.Add({"q", 50, 400});
  table.Apply({1000, 1000}, 300, {});
  EXPECT_FALSE(table.Covers("anything"));
  EXPECT_EQ(table.Covering("q")->since, 9u);
}

TEST(FeedTable, TrimsByAgeOrBySize) {
  FeedTable table;
  const Trim trim{.keep_ms = 100, .keep_bytes = 1000};
  EXPECT_FALSE(table.Apply(trim, 0, {10, 400}));
  EXPECT_FALSE(table.Apply(trim, 50, {20, 800}));
  EXPECT_TRUE(table.Apply(trim, 100, {20, 800}));
  EXPECT_EQ(table.trimmed(), 10u);
  EXPECT_TRUE(table.Apply(trim, 101, {30, 1800}));
  EXPECT_EQ(table.trimmed(), 20u);
  EXPECT_EQ(table.StoredBytes({30, 1800}), 1000u);
}

}  // namespace
}  // namespace kv739::kv
