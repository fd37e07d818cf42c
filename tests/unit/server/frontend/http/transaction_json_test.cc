// Transactions, times to live and events, as users write and read them.
#include "kv/text/transaction_json.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace kv739::admin {
namespace {

TEST(TtlText, NeedsAUnitAndIsNeverRoundedDown) {
  const std::vector<std::pair<const char*, kv::Millis>> valid = {
      {"1ms", 1},           {"1.2ms", 2},          {"30s", 30'000},
      {"1.5h", 5'400'000},  {"7d", 604'800'000},   {"0.5d", 43'200'000},
      {"1d1m", 86'460'000}, {"3653d", kv::kMaxTtl}};
  for (const auto& [text, ms] : valid) {
    EXPECT_EQ(ParseTtl(text).value_or(0), ms) << text;
  }
  for (const char* text :
       {"", "30", "0", "0s", "-1s", "+1s", "999us", "inf", "d", "1d5", "1h1d",
        "1d-1h", "3654d", "99999999999999999999d", " 1s", "1 s", "off"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(ParseTtl(text).status())) << text;
  }
}

TEST(TransactionJson, HasEveryKindOfComparison) {
  using Kind = kv::Comparison::Kind;
  const auto parsed = ParseTransaction(R"({"if": [
      {"key": "a", "version": "18446744073709551615"},
      {"key": "a", "expiry": 9007199254740993},
      {"key": {"base64": "/w=="}, "value": ""},
      {"key": "a", "exists": true}, {"key": "b", "exists": false}],
    "then": [{"op": "set", "key": "a", "value": "1", "ttl": "2s"}],
    "else": [{"op": "touch", "key": "a", "ttl": "off"}]})");
  ASSERT_TRUE(parsed.ok()) << parsed.status();
  const std::vector<kv::Comparison> expected = {
      {Kind::kVersion, "a", UINT64_MAX},
      {Kind::kExpiry, "a", 9007199254740993},
      {Kind::kValue, "\xff"},
      {Kind::kPresent, "a"},
      {Kind::kAbsent, "b"}};
  EXPECT_EQ(parsed->comparisons, expected);
  EXPECT_EQ(parsed->branches[kv::kThen].at(0).options.Get(kv::Option::kTtl),
            2000u);
  EXPECT_TRUE(
      parsed->branches[kv::kElse].at(0).options.Has(kv::Option::kPersist));
}

TEST(TransactionJson, ErrorsNameThePart) {
  const std::vector<std::pair<const char*, const char*>> cases = {
      {R"({"if": [{"key": "a:", "exists": true}], "if": []})", "field twice"},
      {R"({"when": []})", "unknown field 'when'"},
      {R"({"then": {}})", "'then' must be a list"},
      {R"({"if": [{"key": "a"}]})", "if[0]: a comparison needs exactly one"},
      {R"({"if": [{"key": "a", "version": 1, "exists": true}]})",
       "exactly one"},
      {R"({"if": [{"key": "a", "version": 1.5e18}]})", "'version' must be"},
      {R"({"if": [{"key": "a", "exists": "no"}]})", "true or false"},
      {R"({"else": [{"op": "get", "key": "a"}, {"op": "get", "key": "a", "x": 1}]})",
       "else[1]: unknown field 'x'"},
      {R"({"then": [{"op": "delete", "key": "a", "ttl": "1s"}]})",
       "delete does not take a time to live"},
      {R"({"then": [{"op": "incr", "key": "a", "ttl": "off"}]})", "only touch"},
      {R"({"then": [{"op": "incr", "key": "a", "ttl": "1s", "ttl_ms": 1}]})",
       "given twice"},
      {R"({"then": [{"op": "touch", "key": "a"}]})", "touch needs 'ttl'"}};
  for (const auto& [text, message] : cases) {
    EXPECT_THAT(std::string(ParseTransaction(text).status().message()),
                ::testing::HasSubstr(message));
  }
}

TEST(WatchEventJson, ACollectionKeepsTheTypeOfItsEvent) {
  kv::WatchEvent event{{"", 7}, kv::WatchEvent::Kind::kPut, false, "k"};
  event.type = kv::ValueType::kList;
  EXPECT_EQ(WatchEventJson(event).dump(),
            R"({"type":"put","key":"k","value":"","version":"7",)"
            R"("value_type":"list"})");
}

TEST(WatchEventJson, HasOnlyTheFieldsOfItsType) {
  using Kind = kv::WatchEvent::Kind;
  EXPECT_EQ(
      WatchEventJson({{"\xff", 7, 5, 9}, Kind::kPut, true, "k"}).dump(),
      R"({"type":"put","key":"k","value":{"base64":"/w=="},"version":"7",)"
      R"("ttl_ms":5,"expiry":"9","listed":true})");
  EXPECT_EQ(WatchEventJson({{"", 8}, Kind::kExpired, false, "k"}).dump(),
            R"({"type":"expired","key":"k","version":"8"})");
  EXPECT_EQ(WatchEventJson({.kind = Kind::kSynced}).dump(),
            R"({"type":"synced"})");
}

}  // namespace
}  // namespace kv739::admin
