// The table of a group's slots: its rules and its forms; and what it means for
// reads, writes and scans.
#include "kv/slots/slots.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <iterator>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "kv/slots/slot_page.h"
#include "kv/snapshot/snapshot.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

using raft::GroupId;
using ::testing::HasSubstr;

constexpr GroupId kOther(9);

SlotTable Adopted(const std::vector<Slot>& slots) {
  return *ApplySlotChange(nullptr, AdoptSlots{slots});
}

// Applies them all; each must be taken.
SlotTable After(SlotTable table, const std::vector<SlotChange>& changes) {
  for (const SlotChange& change : changes) {
    auto after = ApplySlotChange(&table, change);
    EXPECT_TRUE(after.ok()) << after.status();
    if (after.ok()) table = *std::move(after);
  }
  return table;
}

std::string Refusal(const SlotTable& table, const SlotChange& change) {
  const auto after = ApplySlotChange(&table, change);
  EXPECT_EQ(after.status().code(), absl::StatusCode::kFailedPrecondition);
  return std::string(after.status().message());
}

void ExpectNothing(const SlotTable& table, const SlotChange& change) {
  const auto after = ApplySlotChange(&table, change);
  ASSERT_TRUE(after.ok()) << after.status();
  EXPECT_EQ(*after, table);
}

std::string KeyOf(Slot slot, int number = 0) {
  for (int n = 0;; ++n) {
    std::string key = absl::StrCat("key", n);
    if (HashSlotOf(key) == slot && number-- == 0) return key;
  }
}

ImportPage Page(uint64_t move, uint64_t number, uint64_t source,
                bool changes = false) {
  ImportPage page;
  page.move = move;
  page.number = number;
  page.source = raft::Index(source);
  page.changes = changes;
  return page;
}

ImportPage LastPage(uint64_t move, uint64_t number, uint64_t source) {
  ImportPage page = Page(move, number, source, true);
  page.cutover = true;
  return page;
}

// ---- rules ----

TEST(Slots, AGroupServesWhatItAdopts) {
  const SlotTable table = Adopted({0, 5, 4095});
  EXPECT_TRUE(table.served[0]);
  EXPECT_FALSE(table.served[1]);
  EXPECT_TRUE(table.served[4095]);
  ExpectNothing(table, AdoptSlots{{1, 2}});
  const auto none = ApplySlotChange(nullptr, Fence{1});
  EXPECT_EQ(none.status().code(), absl::StatusCode::kFailedPrecondition);
}

TEST(Slots, TheSourceOfAMove) {
  const SlotTable begin = Adopted({1, 2, 3});
  EXPECT_THAT(Refusal(begin, BeginExport{4, kOther, {3, 4}}),
              HasSubstr("slot 4 is not served"));
  EXPECT_THAT(Refusal(begin, BeginExport{4, kOther, {}}),
              HasSubstr("no slots"));
  EXPECT_THAT(Refusal(begin, Fence{4}), HasSubstr("move 4"));
  EXPECT_THAT(Refusal(begin, EndExport{4, false}), HasSubstr("move 4"));

  const SlotTable going = After(begin, {BeginExport{4, kOther, {1, 2}}});
  EXPECT_TRUE(going.served[1]);
  ExpectNothing(going, BeginExport{4, kOther, {1, 2}});
  EXPECT_THAT(Refusal(going, BeginExport{5, kOther, {2, 3}}),
              HasSubstr("slot 2 is already part of move 4"));
  EXPECT_THAT(Refusal(going, EndExport{4, true}),
              HasSubstr("are still served"));

  const SlotTable fenced = After(going, {Fence{4}});
  EXPECT_FALSE(fenced.served[1]);
  EXPECT_TRUE(fenced.served[3]);
  ExpectNothing(fenced, Fence{4});

  const SlotTable gone = After(fenced, {EndExport{4, true}});
  EXPECT_FALSE(gone.served[1]);
  EXPECT_TRUE(gone.exports.empty());
  const SlotTable stayed = After(fenced, {EndExport{4, false}});
  EXPECT_TRUE(stayed.served[1]);
  for (const SlotTable& ended : {gone, stayed}) {
    ExpectNothing(ended, EndExport{4, true});
    EXPECT_THAT(Refusal(ended, Fence{4}), HasSubstr("move 4"));
    EXPECT_THAT(Refusal(ended, BeginExport{4, kOther, {1}}),
                HasSubstr("move 4 has already ended"));
    EXPECT_THAT(Refusal(ended, BeginExport{3, kOther, {1}}),
                HasSubstr("move 4 has already ended"));
  }
  // Other slots have not seen it.
  After(gone, {BeginExport{3, kOther, {3}}});
}

TEST(Slots, TheDestinationOfAMove) {
  const SlotTable begin = Adopted({1});
  EXPECT_THAT(Refusal(begin, BeginImport{4, kOther, {1, 2}}),
              HasSubstr("slot 1 is served"));
  EXPECT_THAT(Refusal(begin, Page(4, 0, 9)), HasSubstr("move 4"));
  const SlotTable coming = After(begin, {BeginImport{4, kOther, {2, 3}}});
  EXPECT_FALSE(coming.served[2]);
  ExpectNothing(coming, BeginImport{4, kOther, {2, 3}});
  EXPECT_THAT(Refusal(coming, BeginImport{5, kOther, {3, 4}}),
              HasSubstr("slot 3 is already part of move 4"));

  EXPECT_THAT(Refusal(coming, Page(4, 1, 9)), HasSubstr("expected page 0"));
  EXPECT_THAT(Refusal(coming, LastPage(4, 0, 9)), HasSubstr("out of sequence"));
  ImportPage first = Page(4, 0, 9);
  first.cursor = "here";
  const SlotTable one = After(coming, {first});
  EXPECT_EQ(one.FindImport(4)->pages, 1u);
  EXPECT_EQ(one.FindImport(4)->cursor, "here");
  EXPECT_EQ(one.FindImport(4)->source, raft::Index(9));
  EXPECT_THAT(Refusal(one, first), HasSubstr("got page 0"));
  EXPECT_THAT(Refusal(one, Page(4, 1, 8)), HasSubstr("was read at index 8"));

  const SlotTable all = After(one, {Page(4, 1, 9, true)});
  EXPECT_THAT(Refusal(all, Page(4, 2, 9, false)), HasSubstr("out of sequence"));
  const SlotTable taken = After(all, {LastPage(4, 2, 12)});
  EXPECT_TRUE(taken.served[2]);
  EXPECT_TRUE(taken.imports.empty());
  // It has decided: what is abandoned now is nothing.
  ExpectNothing(taken, Abandon{4, {2, 3}});
  EXPECT_THAT(Refusal(taken, LastPage(4, 2, 12)), HasSubstr("move 4"));

  const SlotTable given_up = After(all, {Abandon{4, {}}});
  EXPECT_FALSE(given_up.served[2]);
  ExpectNothing(given_up, Abandon{4, {2, 3}});
  EXPECT_THAT(Refusal(given_up, LastPage(4, 2, 12)), HasSubstr("move 4"));
  EXPECT_THAT(Refusal(given_up, BeginImport{4, kOther, {2, 3}}),
              HasSubstr("move 4 has already ended"));
  // Nor does it go on in the next one.
  const SlotTable again = After(given_up, {BeginImport{5, kOther, {2, 3}}});
  EXPECT_THAT(Refusal(again, Page(4, 0, 9)), HasSubstr("move 4"));
}

// Or a late BeginImport would begin what the directory has been told to be
// over.
TEST(Slots, AMoveCanBeGivenUpBeforeItBegins) {
  const SlotTable begin = Adopted({1});
  EXPECT_THAT(Refusal(begin, Abandon{4, {}}), HasSubstr("no slots"));
  const SlotTable over = After(begin, {Abandon{4, {2, 3}}});
  EXPECT_THAT(Refusal(over, BeginImport{4, kOther, {2, 3}}),
              HasSubstr("move 4 has already ended"));
  After(over, {BeginImport{5, kOther, {2, 3}}});
}

TEST(SlotsDeathTest, ASlotIsNeverServedWhileItIsImported) {
  SlotTable table = After(Adopted({1}), {BeginImport{4, kOther, {2}}});
  table.served[2] = true;
  EXPECT_DEATH(After(table, {Page(4, 0, 9)}), "served against the state");
}

TEST(Slots, APageBringsWhatBelongsToTheMove) {
  const SlotTable coming = After(Adopted({}), {BeginImport{4, kOther, {2}}});
  const auto with = [](SlotRecord record) {
    ImportPage page = Page(4, 0, 9);
    page.records = {std::move(record)};
    return page;
  };
  After(coming, {with({KeyOf(2), {5, "v"}})});
  After(coming, {with({KeyOf(2), {0, ""}})});
  EXPECT_THAT(Refusal(coming, with({KeyOf(3), {5, "v"}})),
              HasSubstr("a key of slot 3"));
  EXPECT_THAT(Refusal(coming, with({KeyOf(2), {kMaxForeignVersion + 1, ""}})),
              HasSubstr("exceeds the size limits"));
  EXPECT_THAT(
      Refusal(coming,
              with({KeyOf(2), {5, std::string(kMaxValueBytes + 1, 'x')}})),
      HasSubstr("exceeds the size limits"));
  ImportPage page = Page(4, 0, 9);
  page.last_version = kMaxForeignVersion + 1;
  EXPECT_THAT(Refusal(coming, page), HasSubstr("exceeds the limits"));
  page = Page(4, 0, 9);
  page.cursor = std::string(2 * kMaxStoredKeyBytes, 'x');
  EXPECT_THAT(Refusal(coming, page), HasSubstr("exceeds the limits"));
}

// ---- forms ----

std::vector<SlotChange> SomeChanges() {
  ImportPage page = Page(300, 7, 1000, true);
  page.cursor = "cursor";
  page.cutover = true;
  page.last_version = 77;
  page.sum = {5, 88};
  page.records = {{"a", {5, "1"}}, {"gone", {0, ""}}, {"", {6, ""}}};
  return {AdoptSlots{{}},
          AdoptSlots{{0, 1, 2, 9, 4095}, SlotFunction::kTag},
          BeginExport{1, GroupId(300), {7, 8}},
          Fence{2},
          EndExport{3, true},
          EndExport{3, false},
          BeginImport{4, GroupId(0), {4095}},
          page,
          Page(5, 0, 0),
          Abandon{6, {}},
          Abandon{6, {1, 3}}};
}

TEST(Slots, ChangesComeBackAsTheyWere) {
  for (const SlotChange& change : SomeChanges()) {
    const std::string bytes = EncodeSlotChange(change);
    const auto back = DecodeSlotChange(bytes);
    ASSERT_TRUE(back.ok()) << back.status();
    EXPECT_EQ(back->index(), change.index());
    EXPECT_EQ(EncodeSlotChange(*back), bytes);
    for (size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_EQ(DecodeSlotChange(bytes.substr(0, size)).status().code(),
                absl::StatusCode::kInvalidArgument);
    }
    EXPECT_FALSE(DecodeSlotChange(bytes + '\0').ok());
  }
  const auto back = DecodeSlotChange(EncodeSlotChange(SomeChanges()[7]));
  const ImportPage& page = std::get<ImportPage>(*back);
  EXPECT_EQ(page.records, std::get<ImportPage>(SomeChanges()[7]).records);
  EXPECT_TRUE(page.changes && page.cutover);
  EXPECT_EQ(page.last_version, 77u);
  EXPECT_EQ(page.sum, (SlotSum{5, 88}));
  EXPECT_EQ(page.source, raft::Index(1000));
}

// The bytes are in logs and stores: they may not change.
TEST(Slots, FormsAreFixed) {
  EXPECT_EQ(EncodeSlotChange(BeginExport{1, GroupId(300), {7, 8, 10}}),
            std::string("\x01\x02\x01\xac\x02\x02\x07\x02\x01\x01", 10));
  const SlotTable table =
      After(Adopted({1, 2}), {BeginExport{3, GroupId(4), {2}}});
  const std::string bytes = EncodeSlotTable(table);
  EXPECT_EQ(bytes.substr(0, bytes.size() - 8),
            std::string("\x01\x00\x01\x01\x02\x80\x20\x00"
                        "\x01\x03\x04\x00\x01\x02\x01\x00",
                        16));
  EXPECT_EQ(EncodeSlotChange(AdoptSlots{{1, 2}, SlotFunction::kTag}),
            std::string("\x01\x01\x01\x01\x01\x02", 6));
}

TEST(Slots, SlotsOutOfOrderDoNotDecode) {
  for (const std::vector<Slot>& slots :
       {std::vector<Slot>{2, 1}, {1, 1}, {4096}, {4095, 4096}}) {
    EXPECT_FALSE(DecodeSlotChange(EncodeSlotChange(AdoptSlots{slots})).ok());
  }
}

TEST(Slots, RandomAndDamagedChangesDecodeToThemselvesOrNotAtAll) {
  std::mt19937_64 random(739);
  const std::vector<SlotChange> changes = SomeChanges();
  int decoded = 0;
  for (int round = 0; round < 100'000; ++round) {
    std::string bytes;
    if (round % 2 == 0) {
      bytes.resize(random() % 30);
      for (char& c : bytes) c = static_cast<char>(random() % 8);
      if (!bytes.empty()) bytes[0] = 1;
    } else {
      bytes = EncodeSlotChange(changes[random() % changes.size()]);
      bytes[random() % bytes.size()] = static_cast<char>(random());
    }
    const auto change = DecodeSlotChange(bytes);
    if (!change.ok()) continue;
    ++decoded;
    ASSERT_EQ(EncodeSlotChange(*change), bytes);
  }
  EXPECT_GT(decoded, 1000);
}

// Whatever happens to a table, it can be read again, and no damage passes.
TEST(Slots, EveryTableComesBackAsItWas) {
  std::mt19937_64 random(739);
  int taken = 0;
  for (int round = 0; round < 30; ++round) {
    SlotTable table = Adopted({0, 1, 2, 3, 4095});
    for (int n = 0; n < 200; ++n) {
      std::vector<Slot> slots;
      for (Slot slot : {0, 1, 2, 3, 4, 5, 6, 4094, 4095}) {
        if (random() % 4 == 0) slots.push_back(slot);
      }
      const uint64_t move = 1 + n / 20 + random() % 3;
      const SlotImport* import = table.FindImport(move);
      ImportPage page = Page(move, import == nullptr ? 0 : import->pages,
                             random() % 3 + n, random() % 2 == 0);
      page.cutover = random() % 4 == 0;
      const SlotChange choices[] = {BeginExport{move, kOther, slots},
                                    Fence{move},
                                    EndExport{move, random() % 2 == 0},
                                    BeginImport{move, kOther, slots},
                                    page,
                                    Abandon{move, slots}};
      auto after =
          ApplySlotChange(&table, choices[random() % std::size(choices)]);
      if (!after.ok()) continue;
      ++taken;
      table = *std::move(after);
      const std::string bytes = EncodeSlotTable(table);
      const auto back = DecodeSlotTable(bytes);
      ASSERT_TRUE(back.ok()) << back.status();
      ASSERT_EQ(*back, table);
      std::string damaged = bytes;
      damaged[random() % bytes.size()] ^= static_cast<char>(1 + random() % 255);
      ASSERT_TRUE(absl::IsDataLoss(DecodeSlotTable(damaged).status()));
      ASSERT_FALSE(
          DecodeSlotTable(bytes.substr(0, random() % bytes.size())).ok());
    }
  }
  EXPECT_GT(taken, 500);
}

// Whoever has written the checksum.
TEST(Slots, ATableThatBreaksARuleIsDataLoss) {
  const SlotTable sound =
      After(Adopted({1, 2, 3}),
            {BeginExport{4, kOther, {1}}, BeginExport{5, kOther, {2}}, Fence{5},
             BeginImport{6, kOther, {7}}});
  ASSERT_TRUE(DecodeSlotTable(EncodeSlotTable(sound)).ok());
  const auto breaks = [&](auto change) {
    SlotTable table = sound;
    change(&table);
    EXPECT_TRUE(
        absl::IsDataLoss(DecodeSlotTable(EncodeSlotTable(table)).status()));
  };
  breaks([](SlotTable* t) { t->served[1] = false; });
  breaks([](SlotTable* t) { t->served[2] = true; });
  breaks([](SlotTable* t) { t->served[7] = true; });
  breaks([](SlotTable* t) { t->ended[7] = 6; });
  breaks([](SlotTable* t) { t->imports[0].slots = {2}; });
  breaks([](SlotTable* t) { t->imports[0].slots = {}; });
  breaks([](SlotTable* t) { std::swap(t->exports[0], t->exports[1]); });
}

TEST(Slots, ServedSlotsShowATable) {
  ServedSlots served;
  EXPECT_EQ(served.generation(), 0u);
  EXPECT_TRUE(served.Has(0) && served.Has(4095));
  const SlotTable table = Adopted({0, 63, 64, 4095});
  served.Set(&table);
  for (uint32_t slot = 0; slot < kSlotCount; ++slot) {
    EXPECT_EQ(served.Has(static_cast<Slot>(slot)), table.served[slot]) << slot;
  }
  EXPECT_EQ(served.generation(), 2u);
  served.Unsettle();
  served.Unsettle();
  EXPECT_EQ(served.generation(), 3u);
  served.Set(nullptr);
  EXPECT_EQ(served.generation(), 4u);
  EXPECT_TRUE(served.Has(1));
}

// ---- in a state machine ----

class SlotStateTest : public ::testing::TestWithParam<TestEngine::Kind> {
 protected:
  // Key 0 of slot 5 and key 0 of slot 6; serves slot 5 alone.
  void Begin() {
    ASSERT_EQ(group_.Do(Op::kPut, five_, "5").code, ApplyCode::kOk);
    ASSERT_EQ(group_.Do(Op::kPut, six_, "6").code, ApplyCode::kOk);
    ASSERT_EQ(group_.Do(AdoptSlots{{5}}).code, ApplyCode::kOk);
  }
  uint64_t Records(Space space) {
    uint64_t count = 0;
    const std::string begin = SpaceBegin(group_.id(), space);
    std::string end = begin;
    ++end.back();
    EXPECT_TRUE(group_.engine()
                    .NewView()
                    ->Scan(begin, end,
                           [&](absl::string_view, absl::string_view) {
                             ++count;
                             return true;
                           })
                    .ok());
    return count;
  }
  void GoAway(uint64_t move) {  // slot 5
    group_.Do(BeginExport{move, kOther, {5}});
    group_.Do(Fence{move});
    group_.Do(EndExport{move, true});
  }
  std::vector<std::string> Chunks() {
    auto reader = SnapshotReader::Open(&group_.engine(), group_.id());
    EXPECT_TRUE(reader.ok()) << reader.status();
    std::vector<std::string> chunks;
    std::string chunk;
    while (*(*reader)->Next(&chunk)) chunks.push_back(chunk);
    return chunks;
  }

  const std::string five_ = KeyOf(5);
  const std::string six_ = KeyOf(6);
  TempDir dir_;
  TestGroup group_{GetParam()};
};

INSTANTIATE_TEST_SUITE_P(All, SlotStateTest,
                         ::testing::Values(TestEngine::Kind::kMemory,
                                           TestEngine::Kind::kRocks,
                                           TestEngine::Kind::kBuffered,
                                           TestEngine::Kind::kDirect),
                         KindName);

TEST_P(SlotStateTest, WithoutATableAGroupServesAll) {
  group_.Do(Op::kPut, six_, "6");
  EXPECT_EQ(group_.machine().slots(), nullptr);
  EXPECT_TRUE(group_.machine().Get(six_)->served);
  const ApplyResult r = group_.Do(Fence{1});
  EXPECT_EQ(r.code, ApplyCode::kRefused);
  EXPECT_EQ(r.version,
            static_cast<Version>(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(r.old_value, HasSubstr("no slot table"));
  const ApplyResult rubbish = group_.Do(Op::kSlots, "", "rubbish");
  EXPECT_EQ(rubbish.code, ApplyCode::kRefused);
  EXPECT_EQ(rubbish.version,
            static_cast<Version>(absl::StatusCode::kInvalidArgument));
  EXPECT_EQ(Records(Space::kMeta), 2u);
}

TEST_P(SlotStateTest, WhatIsNotServedIsNeitherReadNorWritten) {
  Begin();
  const uint64_t records = Records(Space::kData);
  for (int restart = 0; restart < 2; ++restart) {
    const Version version = group_.machine().last_version();
    for (Op op : {Op::kPut, Op::kDelete, Op::kAppend, Op::kCompareAndSwap}) {
      const ApplyResult r = group_.Do(op, six_, "x");
      EXPECT_EQ(r.code, ApplyCode::kNotOwned);
      EXPECT_FALSE(r.existed);
      EXPECT_EQ(r.version, 0u);
      EXPECT_EQ(r.old_value, "");
    }
    EXPECT_EQ(group_.machine().last_version(), version);
    EXPECT_EQ(Records(Space::kData), records);
    EXPECT_FALSE(group_.machine().Get(six_)->served);
    EXPECT_FALSE(group_.machine().Get(six_)->found);
    EXPECT_TRUE(group_.machine().Get(five_)->served);
    EXPECT_EQ(group_.Get(five_), "5");
    EXPECT_EQ(group_.Do(Op::kAppend, five_, "").code, ApplyCode::kOk);
    group_.Restart();
  }
}

TEST_P(SlotStateTest, AScanEndsWhereServedSlotsEnd) {
  const std::vector<Slot> served = {5, 6, 8};
  for (Slot slot = 4; slot < 10; ++slot) {
    group_.Do(Op::kPut, KeyOf(slot), absl::StrCat(slot));
  }
  group_.Do(AdoptSlots{served});
  const auto view = group_.engine().NewView();
  const auto scan = [&](uint32_t slot, uint32_t end = kSlotCount) {
    ScanRequest request;
    request.slot = slot;
    request.end_slot = end;
    ScanPage page;
    EXPECT_TRUE(group_.machine().Scan(*view, request, &page).ok());
    std::string found;
    for (const ScanPage::Entry& entry : page.entries) found += entry.value;
    return absl::StrCat(found, page.served ? "" : " not served",
                        page.more ? " next " : " end ", page.next_slot);
  };
  EXPECT_EQ(scan(5), "56 next 7");
  EXPECT_EQ(scan(5, 6), "5 next 6");
  EXPECT_EQ(scan(6), "6 next 7");
  EXPECT_EQ(scan(7), " not served next 7");
  EXPECT_EQ(scan(8), "8 next 9");
  EXPECT_EQ(scan(4095), " not served next 4095");
}

TEST_P(SlotStateTest, WritesToSlotsThatGoLeaveChangeRecords) {
  Begin();
  group_.Do(Op::kPut, five_, "before");
  const uint64_t hash = group_.Hash();
  group_.Do(BeginExport{1, kOther, {5}});
  EXPECT_NE(group_.Hash(), hash);
  EXPECT_EQ(Records(Space::kChanges), 0u);
  group_.log().Add(Command{.op = Op::kPut, .key = five_, .value = "1"});
  group_.log().Add(Command{.op = Op::kAppend, .key = five_, .value = "2"});
  group_.log().Add(Command{.op = Op::kDelete, .key = five_});
  group_.ApplyRest();
  EXPECT_EQ(Records(Space::kChanges), 3u);
  // What changes nothing leaves none.
  EXPECT_EQ(
      group_.Do(Command{.op = Op::kCompareAndSwap, .expected = 9, .key = five_})
          .code,
      ApplyCode::kCompareFailed);
  EXPECT_EQ(Records(Space::kChanges), 3u);
  group_.CrashAndReplay();
  EXPECT_EQ(Records(Space::kChanges), 3u);
  group_.Do(EndExport{1, false});
  EXPECT_EQ(Records(Space::kChanges), 0u);
  EXPECT_EQ(group_.Do(Op::kPut, five_, "1").code, ApplyCode::kOk);
  EXPECT_EQ(Records(Space::kChanges), 0u);
}

TEST_P(SlotStateTest, AFailedWriteLeavesTheTableAsItWas) {
  Begin();
  group_.Do(BeginExport{1, kOther, {5}});
  const auto table = group_.machine().slots();
  group_.failing().write_error = absl::ResourceExhaustedError("full");
  const std::string fence = EncodeSlotChange(Fence{1});
  group_.log().Add(Command{.op = Op::kSlots, .value = fence});
  std::vector<ApplyResult> results;
  EXPECT_FALSE(
      group_.machine().Apply({group_.log().entries().back()}, &results).ok());
  EXPECT_EQ(group_.machine().slots(), table);
  EXPECT_EQ(group_.Get(five_), "5");
  group_.failing().write_error = absl::OkStatus();
  group_.ApplyRest();
  EXPECT_NE(group_.machine().slots(), table);
  EXPECT_FALSE(group_.machine().Get(five_)->served);
  const auto fenced = group_.machine().slots();
  group_.Do(Fence{1});
  EXPECT_EQ(group_.machine().slots(), fenced);
}

TEST_P(SlotStateTest, ADamagedTableIsDataLoss) {
  Begin();
  const auto batch = group_.engine().NewBatch();
  batch->Put(SlotTableKey(group_.id()), "rubbish");
  ASSERT_TRUE(group_.engine().Apply(batch.get()).ok());
  EXPECT_TRUE(absl::IsDataLoss(group_.machine().Reload()));
  EXPECT_EQ(group_.Get(five_), "5");
  ScanPage page;
  EXPECT_TRUE(absl::IsDataLoss(
      group_.machine().Scan(*group_.engine().NewView(), {}, &page)));
}

TEST_P(SlotStateTest, PagesRefuseWhatIsNoCursorOrNoMove) {
  Begin();
  group_.Do(BeginExport{1, kOther, {5}});
  const auto view = group_.engine().NewView();
  SlotPage page;
  EXPECT_TRUE(
      absl::IsNotFound(ReadSlotPage(*view, kOther, {.move = 1}, &page)));
  EXPECT_TRUE(
      absl::IsNotFound(ReadSlotPage(*view, group_.id(), {.move = 2}, &page)));
  for (const char* cursor : {"x", "xyz", "zzzzzzzzz"}) {
    for (bool changes : {false, true}) {
      EXPECT_TRUE(absl::IsInvalidArgument(ReadSlotPage(
          *view, group_.id(), {.move = 1, .changes = changes, .cursor = cursor},
          &page)));
    }
  }
}

// The slot goes and comes; a read sees it with its key, or that it is not
// served.
TEST_P(SlotStateTest, ReadersBesideMovesSeeTheKeyOrNoSlot) {
  Begin();
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> found{0};
  std::atomic<uint64_t> refused{0};
  std::thread reader([&] {
    while (!stop) {
      const auto value = group_.machine().Get(five_);
      ASSERT_TRUE(value.ok()) << value.status();
      ASSERT_EQ(value->found, value->served);
      ++(value->served ? found : refused);
    }
  });
  uint64_t move = 0;
  while (found < 200 || refused < 200) {
    GoAway(++move);
    const uint64_t back = ++move;
    group_.Do(BeginImport{back, kOther, {5}});
    group_.Do(Page(back, 0, 1, true));
    ImportPage last = LastPage(back, 1, 1);
    last.records = {{five_, {3, "5"}}};
    last.sum.Add(five_, {3, "5"});
    ASSERT_EQ(group_.Do(last).code, ApplyCode::kOk);
  }
  stop = true;
  reader.join();
}

TEST_P(SlotStateTest, AReadThatASlotLeavesIsDoneAgain) {
  Begin();
  group_.failing().before_get = [&] { GoAway(1); };
  EXPECT_FALSE(group_.machine().Get(five_)->served);
}

// The engine has the snapshot's state, the machine does not know it yet.
TEST_P(SlotStateTest, AReadBesideASnapshotAsksTheEngineForTheSlot) {
  Begin();
  const std::vector<std::string> there = Chunks();
  GoAway(1);
  const std::vector<std::string> gone = Chunks();
  const auto install = [&](const std::vector<std::string>& chunks) {
    auto writer =
        SnapshotWriter::Create(&group_.engine(), group_.id(), dir_.path());
    ASSERT_TRUE(writer.ok()) << writer.status();
    for (const std::string& chunk : chunks) {
      ASSERT_TRUE((*writer)->Add(chunk).ok());
    }
    group_.machine().ExpectReload();
    ASSERT_TRUE((*writer)->Commit(true).ok());
  };
  for (int round = 0; round < 2; ++round) {
    install(there);
    EXPECT_EQ(group_.Get(five_), "5");
    ASSERT_TRUE(group_.machine().Reload().ok());
    EXPECT_EQ(group_.Get(five_), "5");
    // Also where the read had begun.
    if (round == 1) {
      group_.failing().before_get = [&] { install(gone); };
    } else {
      install(gone);
    }
    EXPECT_FALSE(group_.machine().Get(five_)->served);
    ASSERT_TRUE(group_.machine().Reload().ok());
    EXPECT_FALSE(group_.machine().Get(five_)->served);
  }
}

// Of slots that go, those between stay where they are served or on their way.
TEST_P(SlotStateTest, NothingGoesWithASlotThatTheGroupNeeds) {
  const std::vector<Slot> slots = {3, 4, 5, 6, 7, 8, 9, 10, 11};
  for (Slot slot : slots) group_.Do(Op::kPut, KeyOf(slot), absl::StrCat(slot));
  group_.Do(AdoptSlots{{3, 5, 6, 7, 9, 11}});
  group_.Do(BeginExport{1, kOther, {6}});
  group_.Do(Fence{1});
  group_.Do(BeginImport{2, kOther, {8}});
  group_.Do(Page(2, 0, 1));
  ImportPage page = Page(2, 1, 1);
  page.records = {{KeyOf(8), {3, "new"}}};
  group_.Do(page);
  group_.Do(BeginExport{3, kOther, {3, 5, 9, 11}});
  group_.Do(Fence{3});
  ASSERT_EQ(group_.Do(EndExport{3, true}).code, ApplyCode::kOk);
  std::string left;
  ASSERT_TRUE(group_.engine()
                  .NewView()
                  ->Scan(SpaceBegin(group_.id(), Space::kData),
                         SpaceBegin(group_.id(), Space::kChanges),
                         [&](absl::string_view key, absl::string_view) {
                           uint32_t slot = 0;
                           absl::string_view user_key;
                           EXPECT_TRUE(ParseDataKey(key, &slot, &user_key));
                           absl::StrAppend(&left, slot, " ");
                           return true;
                         })
                  .ok());
  EXPECT_EQ(left, "6 7 8 ");
}

// A group that had no table may have keys of anybody's slots.
TEST_P(SlotStateTest, WhatIsLeftOfASlotGoesBeforeItComes) {
  Begin();
  group_.Do(BeginImport{1, kOther, {6}});
  EXPECT_EQ(Records(Space::kData), 1u);
  group_.Do(Page(1, 0, 1, true));
  group_.Do(LastPage(1, 1, 1));
  EXPECT_TRUE(group_.machine().Get(six_)->served);
  EXPECT_FALSE(group_.machine().Get(six_)->found);
}

// Nothing came of the snapshot: the state goes on.
TEST_P(SlotStateTest, AnApplyEndsTheWaitForAReload) {
  group_.Do(Op::kPut, five_, "5");
  group_.machine().ExpectReload();
  EXPECT_EQ(group_.Get(five_), "5");
  group_.Do(Op::kPut, five_, "6");
  EXPECT_EQ(group_.Get(five_), "6");
  group_.Do(AdoptSlots{{6}});
  group_.machine().ExpectReload();
  EXPECT_FALSE(group_.machine().Get(five_)->served);
  group_.Do(Op::kPut, six_, "6");
  EXPECT_FALSE(group_.machine().Get(five_)->served);
  EXPECT_EQ(group_.Get(six_), "6");
}

using SlotStateDeathTest = SlotStateTest;

INSTANTIATE_TEST_SUITE_P(All, SlotStateDeathTest,
                         ::testing::Values(TestEngine::Kind::kMemory),
                         KindName);

TEST_P(SlotStateDeathTest, AChangeOfSlotsIsAloneInItsBatch) {
  const std::string adopt = EncodeSlotChange(AdoptSlots{{5}});
  group_.log().Add(Command{.op = Op::kSlots, .value = adopt});
  group_.log().Add(Command{.op = Op::kPut, .key = five_, .value = "1"});
  std::vector<ApplyResult> results;
  EXPECT_DEATH(
      group_.machine().Apply(group_.log().entries(), &results).IgnoreError(),
      "is not alone");
}

}  // namespace
}  // namespace kv739::kv
