// Slots move between two groups, page by page, while both are written to,
// restart, crash and get snapshots, and while pages come late or twice.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/slots/slot_checksum.h"
#include "kv/slots/slot_page.h"
#include "kv/slots/slots.h"
#include "kv/snapshot/snapshot.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

using raft::GroupId;

// Neighbours, lonely ones, and both ends.
constexpr Slot kSlots[] = {0, 1, 2, 7, 100, 101, 102, 103, 2000, 4094, 4095};
constexpr size_t kKeysOfSlot = 4;

std::vector<std::string> Keys() {
  std::map<Slot, std::vector<std::string>> keys;
  for (Slot slot : kSlots) keys[slot] = {};
  size_t missing = keys.size() * kKeysOfSlot;
  for (int n = 0; missing > 0; ++n) {
    std::string key = absl::StrCat("k", n);
    const auto slot = keys.find(HashSlotOf(key));
    if (slot == keys.end() || slot->second.size() == kKeysOfSlot) continue;
    slot->second.push_back(std::move(key));
    --missing;
  }
  std::vector<std::string> all;
  for (auto& [slot, some] : keys) {
    all.insert(all.end(), some.begin(), some.end());
  }
  return all;
}

// The step before which a move is cancelled.
enum Step { kStart, kExported, kImporting, kCopied, kFenced, kRead, kTaken };

class SlotMoveTest : public ::testing::TestWithParam<TestEngine::Kind> {
 protected:
  struct Known {
    std::string value;  // empty: none
    Version version = 0;
    ValueType type = ValueType::kBytes;
  };
  struct Done {
    TestGroup* group;
    std::string key;
    std::string value;
    SessionId session;
    Sequence sequence;
    ApplyResult result;
  };

  void SetUp() override {
    std::vector<Slot> odd;
    std::vector<Slot> even;
    for (Slot slot : kSlots) (slot % 2 == 0 ? even : odd).push_back(slot);
    for (TestGroup* group : {&a_, &b_}) {
      group->Do(AdoptSlots{group == &a_ ? even : odd});
      sessions_[group] = group->OpenSession();
      for (Slot slot : group == &a_ ? even : odd) owner_[slot] = group;
    }
  }

  uint64_t Random(uint64_t below) { return random_() % below; }

  // key@version=value of some slots.
  static std::string Contents(TestGroup* group,
                              const std::vector<Slot>& slots) {
    std::string out;
    const auto view = group->engine().NewView();
    for (Slot slot : slots) {
      const absl::Status status = view->Scan(
          SlotBegin(group->id(), slot), SlotBegin(group->id(), slot + 1u),
          [&](absl::string_view key, absl::string_view record) {
            StoredValue value;
            EXPECT_TRUE(DecodeValueRecord(key, record, &value));
            absl::StrAppend(&out, key.substr(11), "@", value.version, "=",
                            value.bytes, " ");
            return true;
          });
      EXPECT_TRUE(status.ok()) << status;
    }
    return out;
  }

  // A write, which the group that serves the key takes and the other does not.
  void Write() {
    const std::string& key = keys_[Random(keys_.size())];
    TestGroup* const group = Random(2) == 0 ? &a_ : &b_;
    const bool owned = owner_[HashSlotOf(key)] == group;
    Known& known = known_[key];
    // Nothing can be appended to a hash.
    const uint64_t what = Random(known.type == ValueType::kHash ? 2 : 4);
    const bool hash = what == 1 && Random(2) == 0;
    const std::string value = absl::StrCat("v", ++writes_, ";");
    ApplyResult r;
    if (what == 0) {
      r = group->Do(Op::kDelete, key);
    } else if (hash) {
      Request put{{Action::kPut, key, value}};
      put.options.Set(Option::kHash);
      r = group->Do(CommandOf(put, 0));
    } else if (what == 1) {
      r = group->Do(Op::kPut, key, value);
    } else {
      const Sequence sequence = ++sequences_[group];
      r = group->Do(Op::kAppend, key, value, sessions_[group], sequence);
      done_.push_back({group, key, value, sessions_[group], sequence, r});
    }
    if (!owned) {
      ASSERT_EQ(r.code, ApplyCode::kNotOwned);
      return;
    }
    ASSERT_EQ(r.code, ApplyCode::kOk);
    ASSERT_GT(r.version, known.version);  // also behind a move
    ASSERT_EQ(r.old_value, known.value);
    ASSERT_EQ(r.type, known.type);
    known.type = hash ? ValueType::kHash : ValueType::kBytes;
    known.version = r.version;
    known.value = what == 0   ? ""
                  : what == 1 ? value
                              : absl::StrCat(known.value, value);
  }

  // Gets the first answer, wherever the slot has gone since.
  void Repeat() {
    if (done_.empty()) return;
    const Done& done = done_[Random(done_.size())];
    ApplyResult first = done.result;
    first.duplicate = true;
    ExpectSame(done.group->Do(Op::kAppend, done.key, done.value, done.session,
                              done.sequence),
               first);
  }

  // The group's own state, as somebody else would get it.
  void Replace(TestGroup* group) {
    const uint64_t hash = group->Hash();
    auto reader = SnapshotReader::Open(&group->engine(), group->id());
    ASSERT_TRUE(reader.ok()) << reader.status();
    auto writer =
        SnapshotWriter::Create(&group->engine(), group->id(), dir_.path());
    ASSERT_TRUE(writer.ok()) << writer.status();
    std::string chunk;
    while (*(*reader)->Next(&chunk)) {
      const absl::Status status = (*writer)->Add(chunk);
      ASSERT_TRUE(status.ok()) << status;
    }
    group->machine().ExpectReload();
    ASSERT_TRUE((*writer)->Commit().ok());
    ASSERT_TRUE(group->machine().Reload().ok());
    ASSERT_EQ(group->Hash(), hash);
  }

  void Disturb() {
    for (uint64_t n = Random(6); n > 0; --n) Write();
    Repeat();
    TestGroup* const group = Random(2) == 0 ? &a_ : &b_;
    switch (Random(16)) {
      case 0:
        LetGo();
        return group->Restart();
      case 1:
        LetGo();
        return group->CrashAndReplay();
      case 2:
        return Replace(group);
      case 3:
        EXPECT_TRUE(group->engine().Flush().ok());
        return;
      default:
        return;
    }
  }

  void CheckAll() {
    for (const std::string& key : keys_) {
      TestGroup* const owner = owner_[HashSlotOf(key)];
      for (TestGroup* group : {&a_, &b_}) {
        const auto value = group->machine().Get(key);
        ASSERT_TRUE(value.ok()) << value.status();
        ASSERT_EQ(value->served, group == owner);
        if (group != owner) continue;
        ASSERT_EQ(value->value, known_[key].value) << key;
        ASSERT_EQ(value->type, known_[key].type) << key;
        if (value->found) {
          ASSERT_EQ(value->version, known_[key].version);
        }
      }
    }
  }

  // Nothing is left of moves, nor of slots that are not the group's.
  void CheckClean(TestGroup* group) {
    const auto table = group->machine().slots();
    EXPECT_TRUE(table->exports.empty() && table->imports.empty());
    const auto view = group->engine().NewView();
    const absl::Status status = view->Scan(
        SpaceBegin(group->id(), Space::kData), GroupBegin(group->id() + 1),
        [&](absl::string_view key, absl::string_view) {
          uint32_t slot = 0;
          absl::string_view user_key;
          EXPECT_TRUE(ParseDataKey(key, &slot, &user_key));
          EXPECT_TRUE(table->served[slot]) << slot;
          return true;
        });
    EXPECT_TRUE(status.ok()) << status;
  }

  // What the leader of `to` asks a member of `from` for. Now and then that one
  // is behind.
  ImportPage Read(TestGroup* from, TestGroup* to, uint64_t move) {
    const SlotImport& import = *to->machine().slots()->FindImport(move);
    if (views_.empty() || Random(3) != 0) {
      views_.push_back(from->engine().NewView());
    }
    const View& view =
        *(Random(8) == 0 ? views_[Random(views_.size())] : views_.back());
    SlotPage page;
    const SlotPageRequest request{move, import.changes, import.cursor,
                                  1 + Random(100)};
    const absl::Status status = ReadSlotPage(view, from->id(), request, &page);
    EXPECT_TRUE(status.ok()) << status;
    ImportPage out;
    out.move = move;
    out.number = import.pages;
    out.source = page.applied;
    out.records = page.records;
    out.changes = page.changes;
    out.cursor = page.cursor;
    out.last_version = page.last_version;
    out.cutover = page.done && page.fenced;
    if (out.cutover || Random(8) == 0) out.sum = Count(from, move);
    drained_ = page.done;
    return out;
  }

  // As a member that has counted all the time has it; and as one that begins.
  SlotSum Count(TestGroup* from, uint64_t move) {
    if (tally_ == nullptr) {
      tally_ = std::make_unique<SlotChecksum>(from->id(), move);
    }
    const auto finish = [from](SlotChecksum* checksum, StepBudget budget) {
      const auto new_view = [from] { return from->engine().NewView(); };
      std::optional<SlotCount> count;
      while (!count) count = checksum->Step(new_view, budget).value();
      return *count;
    };
    const SlotCount count = finish(tally_.get(), {.keys = 3});
    SlotChecksum fresh(from->id(), move);
    EXPECT_EQ(count, finish(&fresh, {}));
    return count.sum;
  }

  void BeginMove() {
    LetGo();
    pages_.clear();
  }
  // Of what holds on to a store.
  void LetGo() {
    views_.clear();
    tally_ = nullptr;
  }

  // True: taken.
  bool Take(TestGroup* to, const ImportPage& page) {
    const SlotImport import = *to->machine().slots()->FindImport(page.move);
    const ApplyResult r = to->Do(page);
    const bool good =
        page.source >= import.source && page.number == import.pages;
    EXPECT_EQ(r.code, good ? ApplyCode::kOk : ApplyCode::kRefused)
        << r.old_value;
    // Late or a second time.
    if (!pages_.empty() && Random(4) == 0) {
      const ImportPage& other = pages_[Random(pages_.size())];
      const SlotImport* now = to->machine().slots()->FindImport(other.move);
      if (now == nullptr || now->pages != other.number) {
        const std::string before = State(to);
        EXPECT_EQ(to->Do(other).code, ApplyCode::kRefused);
        EXPECT_EQ(State(to), before);
      }
    }
    pages_.push_back(page);
    return good;
  }

  // But for the applied position and sessions.
  static std::string State(TestGroup* group) {
    return EncodeSlotTable(*group->machine().slots()) +
           Contents(group, {std::begin(kSlots), std::end(kSlots)});
  }

  // Moves them, or gives it up before `cancel`. kTaken: too late.
  void Move(TestGroup* from, TestGroup* to, const std::vector<Slot>& slots,
            Step cancel, bool cancelled) {
    const uint64_t move = ++moves_;
    const auto at = [&](Step step) {
      Disturb();
      return cancelled && cancel == step;
    };
    BeginMove();
    std::string fenced;
    const auto give_up = [&] {
      const bool taken = to->machine().slots()->served[slots[0]];
      EXPECT_EQ(to->Do(Abandon{move, slots}).code, ApplyCode::kOk);
      // Nothing of it counts any more.
      const std::string before = State(to);
      to->Do(BeginImport{move, from->id(), slots});
      for (const ImportPage& page : pages_) to->Do(page);
      EXPECT_EQ(State(to), before);
      Disturb();
      if (from->machine().slots()->FindExport(move) != nullptr) {
        EXPECT_EQ(from->Do(EndExport{move, taken}).code, ApplyCode::kOk);
      }
      for (Slot slot : slots) owner_[slot] = taken ? to : from;
    };

    if (at(kStart)) return give_up();
    ASSERT_EQ(from->Do(BeginExport{move, to->id(), slots}).code,
              ApplyCode::kOk);
    if (at(kExported)) return give_up();
    ASSERT_EQ(to->Do(BeginImport{move, from->id(), slots}).code,
              ApplyCode::kOk);
    if (at(kImporting)) return give_up();
    do {
      Take(to, Read(from, to, move));
      Disturb();
    } while (!drained_ && Random(200) != 0);
    if (at(kCopied)) return give_up();
    ASSERT_EQ(from->Do(Fence{move}).code, ApplyCode::kOk);
    for (Slot slot : slots) owner_[slot] = nullptr;
    fenced = Contents(from, slots);
    if (at(kFenced)) return give_up();
    ImportPage page;
    while (true) {
      page = Read(from, to, move);
      if (page.cutover &&
          page.source >= to->machine().slots()->FindImport(move)->source) {
        break;
      }
      Take(to, page);
      Disturb();
    }
    if (at(kRead)) {
      pages_.push_back(page);
      return give_up();
    }
    ASSERT_TRUE(Take(to, page));
    ASSERT_EQ(Contents(to, slots), fenced);
    for (Slot slot : slots) owner_[slot] = to;
    if (at(kTaken)) return give_up();
    std::vector<Slot> others;
    std::set_difference(std::begin(kSlots), std::end(kSlots), slots.begin(),
                        slots.end(), std::back_inserter(others));
    const std::string before = Contents(from, others);
    ASSERT_EQ(from->Do(EndExport{move, true}).code, ApplyCode::kOk);
    ASSERT_EQ(Contents(from, others), before);
    ASSERT_EQ(Contents(from, slots), "");
  }

  // Some that `from` serves.
  std::vector<Slot> Some(TestGroup* from) {
    std::vector<Slot> slots;
    for (Slot slot : kSlots) {
      if (owner_[slot] == from && Random(3) != 0) slots.push_back(slot);
    }
    return slots;
  }

  const std::vector<std::string> keys_ = Keys();
  std::mt19937_64 random_{739};
  TempDir dir_;
  TestGroup a_{GetParam(), GroupId(7)};
  TestGroup b_{GetParam(), GroupId(8)};
  std::map<Slot, TestGroup*> owner_;  // null: behind a fence
  std::map<std::string, Known> known_;
  std::map<TestGroup*, SessionId> sessions_;
  std::map<TestGroup*, Sequence> sequences_;
  std::vector<Done> done_;
  uint64_t writes_ = 0;
  uint64_t moves_ = 0;
  std::vector<std::unique_ptr<View>> views_;  // of the source, of this move
  std::unique_ptr<SlotChecksum> tally_;       // the same; null: none
  std::vector<ImportPage> pages_;             // that were proposed
  bool drained_ = false;
};

INSTANTIATE_TEST_SUITE_P(All, SlotMoveTest,
                         ::testing::Values(TestEngine::Kind::kMemory,
                                           TestEngine::Kind::kBuffered,
                                           TestEngine::Kind::kDirect),
                         KindName);

TEST_P(SlotMoveTest, NothingIsLostOrDoneTwice) {
  const int rounds = GetParam() == TestEngine::Kind::kMemory ? 150 : 25;
  int moved = 0;
  for (int round = 0; round < rounds; ++round) {
    SCOPED_TRACE(round);
    TestGroup* const from = Random(2) == 0 ? &a_ : &b_;
    const std::vector<Slot> slots = Some(from);
    if (slots.empty()) continue;
    Move(from, from == &a_ ? &b_ : &a_, slots,
         static_cast<Step>(Random(kTaken + 1)), Random(2) == 0);
    ++moved;
    CheckAll();
    CheckClean(&a_);
    CheckClean(&b_);
    if (HasFatalFailure() || HasNonfatalFailure()) return;
  }
  EXPECT_GT(moved, rounds / 2);
}

// A client asks the group of its session until that says that the slot is not
// its own; then, and with another id, the new one. A late copy of either
// changes nothing, also when the slot has come back.
TEST_P(SlotMoveTest, ARefusalIsRememberedAsAnyAnswer) {
  const auto move = [&](TestGroup* from, TestGroup* to) {
    const uint64_t id = ++moves_;
    BeginMove();
    from->Do(BeginExport{id, to->id(), {100}});
    to->Do(BeginImport{id, from->id(), {100}});
    from->Do(Fence{id});
    ImportPage page;
    do {
      page = Read(from, to, id);
    } while (!Take(to, page) || !page.cutover);
    from->Do(EndExport{id, true});
    BeginMove();
  };
  std::string key;
  for (const std::string& k : keys_) {
    if (HashSlotOf(k) == 100) key = k;
  }
  const auto append = [&](TestGroup* group, const char* value,
                          Sequence sequence) {
    return group->Do(Op::kAppend, key, value, sessions_[group], sequence);
  };
  EXPECT_EQ(append(&a_, "1", 1).code, ApplyCode::kOk);
  move(&a_, &b_);
  EXPECT_TRUE(append(&a_, "1", 1).duplicate);
  EXPECT_EQ(append(&a_, "1", 1).code, ApplyCode::kOk);
  EXPECT_EQ(append(&a_, "2", 2).code, ApplyCode::kNotOwned);
  EXPECT_EQ(append(&b_, "2", 1).code, ApplyCode::kOk);
  EXPECT_EQ(b_.Get(key), "12");
  a_.Restart();
  b_.Restart();
  move(&b_, &a_);
  EXPECT_EQ(append(&a_, "1", 1).code, ApplyCode::kOk);
  for (int n = 0; n < 2; ++n) {
    const ApplyResult late = append(&a_, "2", 2);
    EXPECT_EQ(late.code, ApplyCode::kNotOwned);
    EXPECT_TRUE(late.duplicate);
    Replace(&a_);
  }
  EXPECT_EQ(append(&b_, "2", 1).code, ApplyCode::kOk);
  EXPECT_EQ(a_.Get(key), "12");
  EXPECT_EQ(append(&a_, "3", 3).code, ApplyCode::kOk);
  EXPECT_EQ(a_.Get(key), "123");
}

// A store that overlooks keys on a walk gives pages without them.
TEST_P(SlotMoveTest, ACopyThatLacksAKeyIsGivenUp) {
  std::vector<std::string> keys;
  for (const std::string& key : keys_) {
    if (HashSlotOf(key) == 100) keys.push_back(key);
  }
  ASSERT_GT(keys.size(), 2u);
  for (const std::string& key : keys) a_.Do(Op::kPut, key, "v");
  a_.Do(BeginExport{1, b_.id(), {100}});
  b_.Do(BeginImport{1, a_.id(), {100}});
  a_.Do(Op::kPut, keys[0], "w");
  a_.Do(Op::kDelete, keys[1]);
  a_.Do(Op::kDelete, keys[1]);
  a_.Do(Fence{1});
  ImportPage page;
  bool dropped = false;
  while (true) {
    page = Read(&a_, &b_, 1);
    std::erase_if(page.records, [&](const SlotRecord& record) {
      dropped = dropped || record.key() == keys[2];
      return record.key() == keys[2];
    });
    const raft::Index taken = b_.machine().slots()->FindImport(1)->source;
    if (page.cutover && page.source >= taken) break;
    b_.Do(page);
  }
  EXPECT_TRUE(dropped);
  const ApplyResult result = b_.Do(page);
  EXPECT_EQ(result.code, ApplyCode::kRefused);
  EXPECT_EQ(static_cast<absl::StatusCode>(result.version),
            absl::StatusCode::kDataLoss);
  EXPECT_THAT(result.old_value, ::testing::HasSubstr("copied 2 keys"));
  EXPECT_FALSE(b_.machine().slots()->served[100]);
  EXPECT_EQ(Contents(&b_, {100}), "");
  EXPECT_EQ(b_.Do(page).code, ApplyCode::kRefused);
  a_.Do(EndExport{1, false});
  EXPECT_EQ(a_.Get(keys[2]), "v");
  CheckClean(&a_);
  CheckClean(&b_);
}

// Otherwise new keys could keep the initial copy from ever ending.
TEST_P(SlotMoveTest, TheInitialCopyLeavesChangedKeysToTheChanges) {
  std::vector<std::string> keys;
  for (const std::string& key : keys_) {
    if (HashSlotOf(key) == 100) keys.push_back(key);
  }
  a_.Do(Op::kPut, keys.at(0), "before");
  a_.Do(BeginExport{1, b_.id(), {100}});
  a_.Do(Op::kPut, keys.at(1), "after");
  const auto view = a_.engine().NewView();
  for (const bool changes : {false, true}) {
    SlotPage page;
    ASSERT_TRUE(
        ReadSlotPage(*view, a_.id(), {.move = 1, .changes = changes}, &page)
            .ok());
    ASSERT_EQ(page.records.size(), 1u);
    EXPECT_EQ(page.records[0].value().bytes, changes ? "after" : "before");
  }
}

// A key that is written to all the time is sent once, as it is in the end.
TEST_P(SlotMoveTest, ABusyKeyIsSentOnce) {
  std::string key;
  for (const std::string& k : keys_) {
    if (HashSlotOf(k) == 100) key = k;
  }
  a_.Do(BeginExport{1, b_.id(), {100}});
  for (int n = 0; n < 50; ++n) a_.Do(Op::kPut, key, absl::StrCat(n));
  SlotPage page;
  ASSERT_TRUE(ReadSlotPage(*a_.engine().NewView(), a_.id(),
                           {.move = 1, .changes = true}, &page)
                  .ok());
  ASSERT_EQ(page.records.size(), 1u);
  EXPECT_EQ(page.records[0].value().bytes, "49");
  EXPECT_TRUE(page.done);
  EXPECT_FALSE(page.fenced);
  EXPECT_EQ(page.last_version, a_.machine().last_version());
}

}  // namespace
}  // namespace kv739::kv
