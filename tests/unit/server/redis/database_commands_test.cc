// SCAN, KEYS, DBSIZE, FLUSHDB and FLUSHALL.
#include <gmock/gmock.h>

#include <array>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "tests/support/security/certificates.h"
#include "tests/unit/server/redis/slot_fixture.h"

namespace kv739::redis {
namespace {

class DatabaseCommandsTest : public SlotFixture {
 protected:
  using Keys = std::vector<std::string>;

  static Keys Sorted(Keys keys) {
    std::sort(keys.begin(), keys.end());
    return keys;
  }

  // Its bulk strings, none of which may contain a line break.
  static Keys StringsIn(const std::string& reply) {
    EXPECT_EQ(reply[0], '*') << reply;
    const Keys lines = absl::StrSplit(reply, "\r\n");
    Keys strings;
    for (size_t n = 0; n < lines.size(); ++n) {
      if (lines[n][0] == '$') strings.push_back(lines[++n]);
    }
    return strings;
  }

  std::string Stored(uint8_t database, absl::string_view key) const {
    return StoredKey({database, client_.database.prefix}, key);
  }

  Keys Fill(const std::string& prefix, int count, uint8_t database = 0) {
    Keys keys;
    keys.reserve(count);
    for (int n = 0; n < count; ++n) {
      backend_.Put(
          Stored(database, keys.emplace_back(absl::StrCat(prefix, n))));
    }
    return Sorted(keys);
  }

  Keys ScanOnce(const Arguments& options) {
    Arguments arguments = {"scan", cursor_};
    arguments.insert(arguments.end(), options.begin(), options.end());
    Keys page = StringsIn(Call(arguments));
    cursor_ = page.at(0);
    EXPECT_LT(std::stoull(cursor_), uint64_t{1} << 53);
    page.erase(page.begin());
    return page;
  }

  // Each call goes to the next of three servers.
  Keys ScanAll(const Arguments& options = {}) {
    Keys keys;
    calls_ = 0;
    do {
      services_.scan_positions = &servers_[calls_++ % servers_.size()];
      const Keys page = ScanOnce(options);
      keys.insert(keys.end(), page.begin(), page.end());
    } while (cursor_ != "0" && calls_ < 5000);
    EXPECT_EQ(cursor_, "0");
    return Sorted(keys);
  }

  std::array<ScanPositions, 3> servers_;
  std::string cursor_ = "0";
  size_t calls_ = 0;
};

TEST_F(DatabaseCommandsTest, ASmallDatabaseTakesOneCallAndFewRequests) {
  Fill("other", 2000, 1);
  EXPECT_EQ(ScanAll(), Keys());
  const Keys keys = Fill("k", 50);
  backend_.requests = 0;
  EXPECT_EQ(ScanAll(), keys);
  EXPECT_EQ(calls_, 1u);
  EXPECT_EQ(Sorted(StringsIn(Call({"keys", "*"}))), keys);
  EXPECT_EQ(Call({"dbsize"}), ":50\r\n");
  // Two ranges each, and a count that this backend does not answer.
  EXPECT_EQ(backend_.requests, 7u);
}

TEST_F(DatabaseCommandsTest, ScanReturnsEachKeyOnceAndFilters) {
  client_.database.number = 3;
  Fill("k", 10);
  const Keys keys = Fill("k", 1500, 3);
  backend_.Put(Stored(3, "k77"), kv::ValueType::kHash);
  EXPECT_EQ(ScanAll({"COUNT", "100"}), keys);
  EXPECT_NEAR(static_cast<double>(calls_), 15, 1);
  EXPECT_EQ(ScanAll({"match", "k14[1-2]"}), Keys({"k141", "k142"}));
  EXPECT_EQ(ScanAll({"type", "HASH", "count", "5000"}), Keys({"k77"}));
  EXPECT_EQ(ScanAll({"match", std::string(300, 'k')}), Keys());
  EXPECT_EQ(Sorted(StringsIn(Call({"keys", "?*"}))), keys);
}

TEST_F(DatabaseCommandsTest, KeysDrawsOnTheBudgetOfReads) {
  const Keys keys = Fill("k", 3000);
  ReadBudget& budget = *services_.budget;
  std::array<ReadBudget::Reservation, 5> others;
  for (auto& other : others) {
    ASSERT_TRUE(budget.TryReserve(&other, EngineOptions().read_memory / 4));
  }
  EXPECT_THAT(Call({"keys", "*"}), testing::HasSubstr("other large reads"));
  budget.Release(&others.back());
  for (int n = 0; n < 2; ++n) {
    EXPECT_EQ(Sorted(StringsIn(Call({"keys", "*"}))), keys);
  }
}

TEST_F(DatabaseCommandsTest, RejectsBadArguments) {
  for (const char* cursor : {"x", " 1", "99999999999999999999"}) {
    EXPECT_EQ(Call({"scan", cursor}), "-ERR invalid cursor\r\n");
  }
  EXPECT_EQ(Call({"scan", "0", "count", "x"}), EncodeError(kNotAnInteger));
  EXPECT_EQ(Call({"scan", "0", "count", "0"}), EncodeError(kSyntaxError));
  EXPECT_EQ(Call({"scan", "0", "match"}), EncodeError(kSyntaxError));
  EXPECT_EQ(Call({"flushdb", "now"}), EncodeError(kSyntaxError));
  EXPECT_THAT(Call({"keys", std::string(5000, '*')}),
              testing::HasSubstr("the limit is"));
}

TEST_F(DatabaseCommandsTest, DatabaseZeroSkipsTheOthers) {
  client_.database.prefix = kv::RedisPrefix::kShort;
  for (const auto function :
       {kv::SlotFunction::kHash, kv::SlotFunction::kTag}) {
    backend_.function = function;
    backend_.keys.clear();
    backend_.keys_read = 0;
    backend_.fails = [](const kv::Request& request) {
      return request.IsRange()
                 ? std::optional(kv::Failure(kv::Code::kTimeout, "slow"))
                 : std::nullopt;
    };
    const std::string tag = "{t}";
    const Keys keys = {"a" + tag, "\xff", "\xff\x10" + tag};
    for (const std::string& key : keys) backend_.Put(key);
    // All of these are in the slot of the last key.
    const uint32_t slot = backend_.PlaceOf(keys.back()).first;
    for (int n = 0; n < 3000; ++n) {
      backend_.keys[{slot, Stored(1, absl::StrCat(tag, n))}] = {};
    }
    EXPECT_EQ(ScanAll(), keys);
    EXPECT_LT(backend_.keys_read, 100u);
    backend_.fails = nullptr;
    EXPECT_EQ(ScanAll(), keys);
    EXPECT_EQ(ScanAll({"match", "\xff*"}), Keys({keys[1], keys[2]}));
    EXPECT_EQ(ScanAll({"match", "\xff\x01*"}), Keys());
  }
}

TEST_F(DatabaseCommandsTest, AHugeSlotEndsBehindABalancer) {
  backend_.function = kv::SlotFunction::kTag;
  const Keys keys = Fill("{t}", 15'000);
  EXPECT_EQ(ScanAll(), keys);
  EXPECT_GE(calls_, 3u);
  // Now no server can search the slot in one call.
  servers_ = {};
  backend_.request_time = absl::Milliseconds(60);
  cursor_ = absl::StrCat(kv::TagSlotOf("{t}"));
  EXPECT_EQ(ScanAll(), keys);
}

TEST_F(DatabaseCommandsTest, ASlotBeginsAgainIfItsPositionIsLost) {
  backend_.function = kv::SlotFunction::kTag;
  Keys keys = Fill("{t}", 6000);
  const size_t returned = ScanOnce({}).size();
  const std::string next = keys.at(returned);
  EXPECT_EQ(positions_.Find(std::stoull(cursor_), ""), next);
  EXPECT_EQ(positions_.Find(std::stoull(cursor_), "{"), "");
  backend_.keys.erase(backend_.PlaceOf(next));
  std::erase(keys, next);
  EXPECT_EQ(ScanAll(), keys);
}

TEST_F(DatabaseCommandsTest, PositionsAreBounded) {
  for (size_t n = 0; n <= ScanPositions::kCapacity; ++n) {
    positions_.Set(n, "", "k");
  }
  EXPECT_EQ(positions_.Find(0, ""), "");
  EXPECT_EQ(positions_.Find(1, ""), "k");
}

TEST_F(DatabaseCommandsTest, SizeIsExactForManyKeys) {
  const auto fill = [this](uint32_t slot, int count) {
    for (int n = 0; n < count; ++n) {
      backend_.keys.try_emplace(backend_.keys.end(),
                                {slot, absl::StrCat(100'000 + n)});
    }
  };
  for (uint32_t slot = 0; slot < 100; ++slot) fill(slot, 1000);
  EXPECT_EQ(Call({"dbsize"}), ":100000\r\n");
  fill(100, 1000);
  EXPECT_EQ(Call({"dbsize"}), ":101000\r\n");
}

TEST_F(DatabaseCommandsTest, FlushNeedsTheSettingAndKeepsWhatIsNotItsOwn) {
  Fill("k", 1200);
  Fill("k", 2500, 1);
  Fill("k", 5, 2);
  backend_.Put(absl::StrCat(ReservedPrefix(client_.database.prefix, 0), "sha"));
  EXPECT_THAT(Call({"flushdb"}), testing::HasSubstr("redis.allow_flush"));
  client_.database.number = 1;
  EXPECT_THAT(Call({"flushall"}), testing::HasSubstr("redis.allow_flush"));
  EXPECT_EQ(Call({"flushdb", "ASYNC"}), "+OK\r\n");
  EXPECT_EQ(backend_.keys.size(), 1206u);
  services_.allow_flush = true;
  client_.database.number = 0;
  EXPECT_EQ(Call({"flushdb"}), "+OK\r\n");
  EXPECT_EQ(backend_.keys.size(), 6u);
  Fill("k", 5);
  EXPECT_EQ(Call({"flushall", "sync"}), "+OK\r\n");
  EXPECT_EQ(backend_.keys.size(), 1u);
}

TEST_F(DatabaseCommandsTest, FlushDeletesNothingThatMayBeAnotherProgramsKey) {
  client_.database = {1, kv::RedisPrefix::kShort};
  const std::string binary = Stored(1, "\xac\xed");
  backend_.Put(binary);
  EXPECT_EQ(Call({"flushdb"}), "+OK\r\n");
  backend_.Put("\xff\x99");
  Fill("k", 2500, 1);
  EXPECT_EQ(Call({"flushdb"}), "+OK\r\n");
  EXPECT_EQ(backend_.keys.size(), 1u);
  Fill("k", 2500, 1);
  backend_.Put(binary);
  EXPECT_THAT(Call({"flushdb"}), testing::HasSubstr("ff01aced"));
  EXPECT_EQ(backend_.keys.size(), 2502u);
}

TEST_F(DatabaseCommandsTest, TheLongPrefixLeavesBinaryKeysToDatabaseZero) {
  const Keys keys = {"\xff\x01\xac\xed", "\xff\x99"};
  for (const std::string& key : keys) backend_.Put(key);
  Fill("\xac", 2500, 1);
  EXPECT_EQ(ScanAll(), keys);
  client_.database.number = 1;
  EXPECT_EQ(Call({"dbsize"}), ":2500\r\n");
  EXPECT_EQ(Call({"flushdb"}), "+OK\r\n");
  EXPECT_EQ(backend_.keys.size(), keys.size());
}

TEST_F(DatabaseCommandsTest, FlushSplitsLargeBatchesAndReportsAPartialEnd) {
  client_.database.number = 1;
  Fill("k", 400, 1);
  backend_.fails =
      [this](const kv::Request& request) -> std::optional<kv::Result> {
    if (!request.IsTransaction()) return std::nullopt;
    if (request.payload().size() > 1500) {
      return kv::Failure(kv::Code::kValueTooLarge, "too much data");
    }
    if (backend_.keys.size() > 200) return std::nullopt;
    return kv::Failure(kv::Code::kUnavailable, "no leader");
  };
  EXPECT_THAT(Call({"flushdb"}),
              testing::StartsWith("-UNKNOWN the flush stopped after 224 keys"));
  EXPECT_THAT(Call({"flushdb"}), testing::StartsWith("-UNAVAILABLE"));
}

// The values of several pages could keep a group from sending its heartbeats.
TEST_F(DatabaseCommandsTest, FlushDeletesEachPageSeparately) {
  client_.database.number = 1;
  Fill("k", 2500, 1);
  size_t most_keys = 0;
  backend_.fails = [&](const kv::Request& request) {
    if (const auto* deletes = request.As<kv::Transaction>()) {
      most_keys = std::max(most_keys, deletes->branches[kv::kThen].size());
    }
    return std::optional<kv::Result>();
  };
  EXPECT_EQ(Call({"flushdb"}), "+OK\r\n");
  EXPECT_TRUE(backend_.keys.empty());
  EXPECT_LT(most_keys, 10u);  // no slot has more
}

TEST_F(DatabaseCommandsTest, AFailedFlushCountsTheDeletionsInFlight) {
  client_.database.number = 1;
  for (const bool scan_fails : {false, true}) {
    Fill("k", 2500, 1);
    backend_.fails =
        [scan_fails, seen = 0](
            const kv::Request& request) mutable -> std::optional<kv::Result> {
      if (request.IsScan() != scan_fails || ++seen != 500) return std::nullopt;
      return kv::Failure(kv::Code::kUnavailable, "no leader");
    };
    const std::string reply = Call({"flushdb"});
    EXPECT_THAT(reply,
                testing::HasSubstr(absl::StrCat(
                    "stopped after ", 2500 - backend_.keys.size(), " keys")));
    EXPECT_GT(backend_.keys.size(), 1000u);
  }
}

TEST_F(DatabaseCommandsTest, ARoleWithAPrefixScansBelowIt) {
  const test::TestCa ca;
  backend_.SetAccess(std::make_shared<server::Access>(
      server::TlsMode::kRequire, TlsContext::Make(ca.Make("server")).value(),
      [] {
        auto map = std::make_shared<kv::ClusterMap>();
        map->tokens.push_back({.name = "app", .hash = "hash"});
        return map;
      }));
  Connect(
      1,
      std::make_shared<const Principal>(Principal{
          .name = "app", .grants = {{Role::kWriter, "a:"}}, .token = "hash"}),
      &client_);
  const Keys keys = Fill("a:", 150);
  Fill("b:", 10);
  services_.allow_flush = true;
  EXPECT_EQ(ScanAll({"match", "a:*"}), keys);
  EXPECT_EQ(Sorted(StringsIn(Call({"keys", "a:*"}))), keys);
  for (const Arguments& denied : std::vector<Arguments>{{"scan", "0"},
                                                        {"keys", "a*"},
                                                        {"dbsize"},
                                                        {"flushdb"},
                                                        {"flushall"}}) {
    EXPECT_THAT(Call(denied), testing::StartsWith("-NOPERM"));
  }
}

}  // namespace
}  // namespace kv739::redis
