// Feature level 9: hashes, and writes that keep or renew a time to live.
#include <gtest/gtest.h>

#include <initializer_list>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "kv/base/text_encoding.h"
#include "kv/format/stored_value.h"
#include "kv/request/backup.h"
#include "kv/request/feed.h"
#include "kv/request/frames.h"
#include "kv/request/hash_value.h"
#include "kv/request/transaction.h"
#include "tests/unit/kv/apply/state_support.h"

namespace kv739::kv {
namespace {

std::string OneFieldHash(std::string value = "v") {
  return EncodeHash({{"f", std::move(value)}});
}

Request FlaggedWrite(Action action, std::initializer_list<Option> flags,
                     std::string value = "", Millis ttl = 0) {
  Request request{{action, "k", std::move(value)}};
  for (const Option flag : flags) request.options.Set(flag);
  if (ttl != 0) request.options.Set(Option::kTtl, ttl);
  return request;
}

Request HashPut(Millis ttl = 0) {
  return FlaggedWrite(Action::kPut, {Option::kHash}, OneFieldHash(), ttl);
}

Request AloneInTransaction(const kv::Step& step) {
  Transaction transaction{{{Comparison::Kind::kValue, "other", 0, "v"},
                           {Comparison::Kind::kVersion, "other", 300}}};
  transaction.branches[kElse] = {{Action::kGet, step.key}, step};
  Request request{{Action::kTransaction, "other"}};
  request.SetBody(transaction);
  return request;
}

Result AsReceived(const Result& result) {
  std::string bytes;
  AppendResult(result, &bytes);
  Reader in(bytes);
  Result received;
  EXPECT_TRUE(ReadResult(&in, &received) && in.done());
  return received;
}

TEST(HashValueFormat, KeepsTheOrderAndRejectsAllOtherBytes) {
  const HashFields fields = {{"b", "1"}, {"", ""}, {"a", "22"}};
  const std::string bytes = EncodeHash(fields);
  EXPECT_EQ(absl::BytesToHexString(bytes), "010162013100000161023232");
  EXPECT_EQ(DecodeHash(bytes), fields);
  for (const char* hex : {"", "01", "0201610131", "010161", "0101610231",
                          "010161013101610132", "01ffffffffffffffffff0100"}) {
    EXPECT_FALSE(DecodeHash(*DecodeHex(hex))) << hex;
    EXPECT_FALSE(IsEncodedHash(*DecodeHex(hex))) << hex;
  }
}

TEST(ValueTypeFormat, ChecksumsCoverTheType) {
  const StoredValue hash{7, "bytes", 9, ValueType::kHash};
  std::string record;
  EncodeValueRecord("k", hash, &record);
  StoredValue read;
  ASSERT_TRUE(DecodeValueRecord("k", record, &read));
  EXPECT_EQ(read, hash);
  ASSERT_EQ(record[1], 0x11);
  for (const char flags : {'\x01', '\x21', '\x13'}) {
    record[1] = flags;
    EXPECT_FALSE(DecodeValueRecord("k", record, &read));
  }
  StateChecksum of_bytes;
  StateChecksum of_hash;
  of_bytes.Add("k", {"bytes", 7});
  of_hash.Add("k", {"bytes", 7, 0, 0, ValueType::kHash});
  EXPECT_NE(of_bytes.all, of_hash.all);
  EXPECT_NE(of_bytes.persistent, of_hash.persistent);
}

TEST(ValueTypeRequests, APutStoresTheAttributesOfAnItem) {
  Item item{.value = OneFieldHash(), .version = 7};
  EXPECT_EQ(PutOptions(item), Options());
  item.ttl_ms = 5;
  item.expiry = 9;
  item.type = ValueType::kHash;
  EXPECT_EQ(PutOptions(item.View()),
            FlaggedWrite(Action::kPut, {Option::kHash}, "", 5).options);
}

TEST(ValueTypeRequests, ATimeToLiveIsWithinTheBoundsOfItsRow) {
  Request put = FlaggedWrite(Action::kPut, {});
  for (const Millis ttl : {Millis{0}, Millis{1}, kMaxTtl, kMaxTtl + 1}) {
    put.options.Set(Option::kTtl, ttl);
    EXPECT_EQ(Validate(put).ok(), ttl == 1 || ttl == kMaxTtl) << ttl;
  }
}

TEST(ValueTypeRequests, ContradictionsAreInvalid) {
  for (const Request& request :
       {FlaggedWrite(Action::kPut, {Option::kHash}, "no hash"),
        FlaggedWrite(Action::kAppend, {Option::kHash}, OneFieldHash()),
        FlaggedWrite(Action::kPut, {Option::kKeepTtl}, "", 5),
        FlaggedWrite(Action::kPut, {Option::kKeepTtl, Option::kBlind}),
        FlaggedWrite(Action::kIncrement, {Option::kRenewTtl})}) {
    EXPECT_FALSE(Validate(request).ok());
    EXPECT_FALSE(Validate(AloneInTransaction(request)).ok());
  }
}

TEST(ValueTypeFrames, ResultsCarryTheirTypes) {
  Result get{{.value = "h", .expiry = 3, .type = ValueType::kHash}};
  get.found = true;
  Result scan{.page = std::make_shared<ScanPage>()};
  scan.page->entries = {{{}, "a"}, {{.type = ValueType::kHash}, "b"}};
  scan.page->method = RangeMethod::kIndex;
  Result transaction = ResultOfTransaction(EncodeTransactionAnswer(
      kElse, {.results = {{{.type = ValueType::kHash}, true}}}));
  transaction.label = {Action::kReadTransaction};
  Result watch{.label = {Action::kWatch}};
  std::string record;
  AppendFeedEvent({{.value = "h", .type = ValueType::kHash},
                   FeedEvent::Kind::kPut,
                   /*continues=*/true},
                  &record);
  AppendFeedAnswer({}, &watch.value);
  AppendAnsweredEvent(5, record, &watch.value);

  EXPECT_EQ(AsReceived(get).type, ValueType::kHash);
  const Result page = AsReceived(scan);
  EXPECT_EQ(page.page->entries.at(0).type, ValueType::kBytes);
  EXPECT_EQ(page.page->entries.at(1).type, ValueType::kHash);
  EXPECT_EQ(*ResultOfTransaction(AsReceived(transaction).value).transaction,
            (TransactionResult{false, {{{.type = ValueType::kHash}, true}}}));
  const Result events = AsReceived(watch);
  Reader in(events.value);
  FeedAnswer answer;
  Version serial = 0;
  FeedEvent event;
  ASSERT_TRUE(ReadFeedAnswer(&in, &answer) &&
              ReadAnsweredEvent(&in, &serial, &event));
  EXPECT_TRUE(event.continues && event.value == "h" && serial == 5);
  EXPECT_EQ(event.type, ValueType::kHash);
  EXPECT_EQ(AsReceived(Failure(Code::kWrongType, "why")).code,
            Code::kWrongType);
}

// The parameter says whether writes are part of a transaction.
class ValueTypeTest : public ::testing::TestWithParam<bool> {
 protected:
  ApplyResult Apply(const Request& request) {
    Command command = CommandOf(request, 0);
    command.now = now_;
    return group_.Do(command);
  }
  Code Write(const Request& write) {
    if (!GetParam()) return RejectionOf(Apply(write).code).value_or(Code::kOk);
    return ResultOfTransaction(Apply(AloneInTransaction(write)).old_value).code;
  }
  Value Stored() { return *group_.machine().Get("k"); }

  TestGroup group_{TestEngine::Kind::kMemory};
  Millis now_ = 1000;
};
INSTANTIATE_TEST_SUITE_P(AloneAndInATransaction, ValueTypeTest,
                         ::testing::Bool());

TEST_P(ValueTypeTest, OnlyAPutOrTheEndOfTheKeyChangesTheType) {
  ASSERT_EQ(Write(HashPut()), Code::kOk);
  EXPECT_EQ(Write(FlaggedWrite(Action::kAppend, {}, "x")), Code::kWrongType);
  EXPECT_EQ(Write(FlaggedWrite(Action::kIncrement, {})), Code::kWrongType);
  EXPECT_EQ(Write(FlaggedWrite(Action::kTouch, {}, "", 50)), Code::kOk);
  group_.Restart();
  EXPECT_EQ(Stored().type, ValueType::kHash);
  EXPECT_EQ(Stored().value, OneFieldHash());
  ScanPage page;
  ASSERT_TRUE(group_.machine()
                  .Scan(*group_.machine().NewView(), {.keys_only = true}, &page)
                  .ok());
  EXPECT_EQ(page.entries.at(0).type, ValueType::kHash);

  now_ += 51;
  EXPECT_EQ(Write(FlaggedWrite(Action::kAppend, {}, "x", 50)), Code::kOk);
  EXPECT_EQ(Stored().type, ValueType::kBytes);
  Write(HashPut());
  Write(FlaggedWrite(Action::kPut, {}, OneFieldHash()));
  EXPECT_EQ(Stored().type, ValueType::kBytes);
}

TEST_P(ValueTypeTest, APutKeepsTheExpiryOfALivingKey) {
  const Request keep = FlaggedWrite(Action::kPut, {Option::kKeepTtl}, "1");
  Request with_default = keep;
  with_default.options.Set(Option::kTtl, 500);
  Write(HashPut(50));
  now_ += 20;
  for (const Request& put : {keep, with_default}) {
    Write(put);
    EXPECT_EQ(Stored().value, "1");
    EXPECT_EQ(Stored().expiry, 1050u);
  }
  now_ = 1051;
  Write(with_default);
  EXPECT_EQ(Stored().expiry, 1551u);
  now_ = 1552;
  Write(keep);
  EXPECT_TRUE(Stored().found);
  EXPECT_EQ(Stored().expiry, 0u);
}

TEST_P(ValueTypeTest, AnIncrementRenewsOnlyIfAsked) {
  Write(FlaggedWrite(Action::kIncrement, {}, "", 50));
  Write(FlaggedWrite(Action::kIncrement, {}, "", 70));
  EXPECT_EQ(Stored().expiry, 1050u);
  Write(FlaggedWrite(Action::kIncrement, {Option::kRenewTtl}, "", 70));
  EXPECT_EQ(Stored().expiry, 1070u);
  EXPECT_EQ(Stored().value, "3");
}

TEST(ValueTypeSessions, ARepeatedWriteGetsTheTypeOfTheOldValue) {
  TestGroup group(TestEngine::Kind::kMemory);
  const SessionId session = group.OpenSession();
  Sequence sequence = 0;
  for (const size_t size : {1, 5000}) {
    const std::string hash = OneFieldHash(std::string(size, 'v'));
    for (const Op op : {Op::kPut, Op::kDelete, Op::kCompareAndSwap}) {
      group.Do(CommandOf(FlaggedWrite(Action::kPut, {Option::kHash}, hash), 0));
      ApplyResult first = group.Do(op, "k", "", session, ++sequence);
      EXPECT_EQ(first.type, ValueType::kHash);
      EXPECT_EQ(first.old_value, hash);
      group.Restart();
      first.duplicate = true;
      const ApplyResult again = group.Do(op, "k", "", session, sequence);
      ExpectSame(again, first);
      EXPECT_EQ(again.type, ValueType::kHash);
    }
  }
}

}  // namespace
}  // namespace kv739::kv
