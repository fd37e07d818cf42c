// kv739.hpp against a cluster.
#include <stdlib.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <map>
#include <ranges>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "client/kv739.hpp"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/paths.h"

namespace kv739::test {
namespace {

using namespace std::chrono_literals;  // NOLINT: 200ms
using Op = kv739::Operation;

static_assert(std::ranges::input_range<Entries>);
static_assert(!std::is_copy_constructible_v<kv739::Client>);
static_assert(std::is_nothrow_move_constructible_v<kv739::Client>);
static_assert(std::is_nothrow_move_assignable_v<kv739::Client>);

class CppClientTest : public SharedClusterTest {
 protected:
  kv739::Client client_{cluster().config(), {.timeout = 20s}};
};

TEST_F(CppClientTest, ValuesComeBackWithTheirVersions) {
  EXPECT_EQ(client_.Get("a"), std::nullopt);
  const kv739::Answer none = client_.Read("a");
  EXPECT_FALSE(none.done);
  EXPECT_EQ(none.version, 0u);

  const kv739::Answer first = client_.Put("a", "1");
  EXPECT_TRUE(first.done);
  EXPECT_EQ(first.value, std::nullopt);
  EXPECT_EQ(client_.Put("a", "2").value, "1");
  EXPECT_EQ(client_.Append("a", "3").value, "2");
  EXPECT_EQ(client_.Get("a"), "23");
  const kv739::Answer read = client_.Read("a");
  EXPECT_TRUE(read.done);
  EXPECT_GT(read.version, first.version);

  EXPECT_EQ(client_.Delete("a").value, "23");
  EXPECT_FALSE(client_.Delete("a").done);
  EXPECT_TRUE(client_.Append("a", "made").done);
  EXPECT_EQ(client_.Get("a"), "made");
}

TEST_F(CppClientTest, AnyBytesAndAnyLengthGoThrough) {
  const std::string key("\0k\xff", 3);
  const std::string value(KV739_MAX_VALUE, '\0');
  client_.Put(key, value);
  EXPECT_TRUE(client_.Get(key) == value);
  client_.Put(key, "");
  EXPECT_EQ(client_.Get(key), "");
  client_.Put(key, std::string_view());
  EXPECT_EQ(client_.Get(key), "");
}

TEST_F(CppClientTest, ASwapSaysWhatIsThere) {
  const kv739::Answer made = client_.CompareAndSwap("swapped", 0, "1");
  ASSERT_TRUE(made.done);
  const kv739::Answer refused = client_.CompareAndSwap("swapped", 0, "2");
  EXPECT_FALSE(refused.done);
  EXPECT_EQ(refused.value, "1");
  EXPECT_EQ(refused.version, made.version);
  EXPECT_TRUE(client_.CompareAndSwap("swapped", refused.version, "2").done);

  const kv739::Answer kept = client_.DeleteIf("swapped", made.version);
  EXPECT_FALSE(kept.done);
  EXPECT_EQ(kept.value, "2");
  EXPECT_TRUE(client_.DeleteIf("swapped", kept.version).done);
  EXPECT_EQ(client_.Get("swapped"), std::nullopt);
}

TEST_F(CppClientTest, IncrementsWithinBounds) {
  // A new cluster rejects increments until it has raised its feature level.
  ASSERT_TRUE(
      Eventually([&] { return client_.Try(Op::Increment("level")).ok(); }));
  EXPECT_EQ(client_.Increment("count"), 1);
  EXPECT_EQ(client_.Increment("count", -6, {.min = -5}), -5);
  EXPECT_EQ(client_.Future(Op::Increment("count", 0)).get().value, "-5");
  client_.Set("text", "five");
  const auto all = client_.Batch(
      {Op::Increment("new", INT64_MAX), Op::Increment("new"),
       Op::Increment("count", 1, {.min = 0}),
       Op::Increment("count", 6, {.max = 0}), Op::Increment("text")});
  EXPECT_TRUE(all[0].value().done);
  EXPECT_EQ(all[0].value().value, "9223372036854775807");
  for (size_t i = 1; i < all.size(); ++i) {
    ASSERT_FALSE(all[i].ok()) << i;
    EXPECT_EQ(all[i].error().code(), KV739_E_REFUSED) << i;
  }
  EXPECT_EQ(client_.Get("count"), "-5");
}

TEST_F(CppClientTest, RunsAGeneralRequest) {
  kv739_request request = {};
  request.action = KV739_ACTION_PUT;
  request.key = request.value = {"general", 7};
  EXPECT_TRUE(client_.Try(Op(request)).value().done);
  EXPECT_EQ(client_.Get("general"), "general");
  request.action = 99;
  const auto unknown = client_.Try(Op(request));
  ASSERT_FALSE(unknown.ok());
  EXPECT_EQ(unknown.error().code(), KV739_E_INVALID);
}

TEST_F(CppClientTest, ALoopGoesOverAllPages) {
  constexpr int kKeys = 2500;  // of which a page has 1000
  std::map<std::string, std::string> expected;
  std::vector<std::future<kv739::Answer>> written;
  for (int i = 0; i < kKeys; ++i) {
    const auto [at, added] =
        expected.emplace("scan/" + std::to_string(i), std::to_string(i));
    written.push_back(client_.Future(Op::Put(at->first, at->second)));
  }
  for (auto& answer : written) EXPECT_TRUE(answer.get().done);

  std::map<std::string, std::string> found;
  for (const Entry& entry : client_.Scan("scan/")) {
    EXPECT_NE(entry.version, 0u);
    EXPECT_TRUE(found.emplace(entry.key, entry.value).second) << entry.key;
  }
  EXPECT_EQ(found, expected);

  int keys = 0;
  for (const Entry& entry : client_.Scan("scan/", KV739_SCAN_KEYS_ONLY)) {
    keys += entry.value.empty() ? 1 : 0;
  }
  EXPECT_EQ(keys, kKeys);
  Entries range = client_.Scan("scan/");
  EXPECT_EQ(std::ranges::distance(range), kKeys);
  for (const Entry& entry : client_.Scan("nothing/")) {
    ADD_FAILURE() << entry.key;
  }

  kv739_scan_cursor cursor = {};
  const Page page =
      client_.ScanPage("scan/", cursor, KV739_SCAN_KEYS_ONLY, 3).value();
  EXPECT_LE(page.size(), 3u);
  EXPECT_TRUE(page.more());
}

TEST_F(CppClientTest, CallbacksTakeWhatMayOnlyBeMoved) {
  std::promise<std::string> promise;
  std::future<std::string> future = promise.get_future();
  client_.Put("called", "back");
  const kv739::Status started = client_.Submit(
      Op::Get("called"),
      [promise = std::move(promise)](kv739::Result<kv739::Answer> got) mutable {
        promise.set_value(got.value().value.value());
      });
  ASSERT_TRUE(started.ok());
  EXPECT_EQ(future.get(), "back");
}

TEST_F(CppClientTest, ABatchHasAnOutcomeForEach) {
  const auto written =
      client_.Batch({Op::Put("batch/1", "1"), Op::Get(""),
                     Op::Append("batch/2", "2"), Op::Delete("batch/3")});
  ASSERT_EQ(written.size(), 4u);
  EXPECT_TRUE(written[0].value().done);
  ASSERT_FALSE(written[1].ok());
  EXPECT_EQ(written[1].error().code(), KV739_E_INVALID);
  EXPECT_STREQ(written[1].error().what(),
               "item 1: the key is empty; it must have 1 to 256 bytes");
  EXPECT_TRUE(written[2].value().done);
  EXPECT_FALSE(written[3].value().done);
  EXPECT_EQ(client_.Batch({Op::Get("batch/2")})[0].value().value, "2");
  EXPECT_TRUE(client_.Batch({}).empty());
  const auto refused = client_.Batch({Op::Get("a"), Op::Get("b")}, 25h);
  EXPECT_EQ(refused[1].error().code(), KV739_E_INVALID);
}

TEST_F(CppClientTest, CountersAndFlush) {
  const int keys = 100;
  std::atomic<int> done = 0;
  for (int i = 0; i < keys; ++i) {
    const auto count = [&](const kv739::Result<kv739::Answer>& answer) {
      done += answer.ok() ? 1 : 0;
    };
    ASSERT_TRUE(client_.Submit(Op::Put("flushed", ""), count).ok());
  }
  client_.Flush();
  EXPECT_EQ(done, keys);
  EXPECT_EQ(client_.Stats().put.done, static_cast<uint64_t>(keys));
}

TEST_F(CppClientTest, AnAddressOrTheUsualPlaceIsEnough) {
  kv739::Client client(cluster().address(0));
  client.Put("addressed", "1");
  EXPECT_TRUE(Eventually([&] { return client.GetStale("addressed") == "1"; }));
  setenv("KV739_CONFIG", cluster().config().c_str(), 1);
  EXPECT_EQ(kv739::Client().Get("addressed"), "1");
  unsetenv("KV739_CONFIG");
}

TEST_F(CppClientTest, EachOperationRunsInEachWay) {
  const auto version = [&] { return client_.Read("way").version; };
  const auto check = [&](const auto& run) {
    EXPECT_FALSE(run(Op::Get("way")).done);
    EXPECT_TRUE(run(Op::Put("way", "1")).done);
    EXPECT_TRUE(run(Op::Append("way", "2")).done);
    EXPECT_EQ(run(Op::Get("way")).value, "12");
    run(Op::GetStale("way"));
    EXPECT_TRUE(run(Op::CompareAndSwap("way", version(), "3")).done);
    EXPECT_FALSE(run(Op::DeleteIf("way", 1)).done);
    EXPECT_TRUE(run(Op::DeleteIf("way", version())).done);
    EXPECT_FALSE(run(Op::Delete("way")).done);
  };
  check([&](const Op& operation) { return client_.Try(operation).value(); });
  check([&](const Op& operation) { return client_.Future(operation).get(); });
  check([&](const Op& operation) {
    return client_.Batch({operation})[0].value();
  });
}

// The code of the error that a call ends with; KV739_OK when there is none.
template <class Call>
int CodeOf(Call call) {
  try {
    call();
  } catch (const kv739::Error& error) {
    EXPECT_STRNE(error.what(), "");
    EXPECT_EQ(error.maybe_applied(), error.code() == KV739_E_UNKNOWN);
    return error.code();
  }
  return KV739_OK;
}

TEST_F(CppClientTest, ErrorsAreThrownOrGiven) {
  EXPECT_EQ(CodeOf([&] { client_.Get(""); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.Get({}); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.Future(Op::Get("")); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.DeleteIf("a", 0); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.Get("a", 25h); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.Scan(std::string(300, 'x')).begin(); }),
            KV739_E_INVALID);
  EXPECT_EQ(CodeOf([&] { client_.Die("nobody:1", true); }), KV739_E_INVALID);
  EXPECT_EQ(CodeOf([] { kv739::Client("/no/such/file"); }), KV739_E_CONFIG);

  const auto refused = client_.Try(Op::Put("a", std::string(2'000'000, 'x')));
  ASSERT_FALSE(refused.ok());
  EXPECT_EQ(refused.error().code(), KV739_E_INVALID);
  EXPECT_FALSE(refused.error().retryable());
  EXPECT_FALSE(client_.Submit(Op::Get(""), [](const auto&) { FAIL(); }).ok());
  EXPECT_FALSE(kv739::Client::Open("/no/such/file").ok());
  const auto no_ca = kv739::Client::Open(cluster().config(), {.ca = "/no/ca"});
  ASSERT_FALSE(no_ca.ok());
  EXPECT_EQ(no_ca.error().code(), KV739_E_CONFIG);
  EXPECT_THAT(no_ca.error().what(), ::testing::HasSubstr("/no/ca"));
}

TEST_F(CppClientTest, AClientMovesAndEndsWhatWaits) {
  kv739::Client first(cluster().config());
  kv739::Client second = std::move(first);
  EXPECT_EQ(CodeOf([&] { second.Get("a"); }), KV739_OK);
  EXPECT_EQ(CodeOf([&] { first.Get("a"); }), KV739_E_INVALID);  // NOLINT: moved

  std::vector<std::future<kv739::Answer>> answers;
  answers.reserve(100);
  for (int i = 0; i < 100; ++i) {
    answers.push_back(second.Future(Op::Get("a")));
  }
  second = kv739::Client(cluster().config());
  for (auto& answer : answers) {
    const int code = CodeOf([&] { answer.get(); });
    EXPECT_TRUE(code == KV739_OK || code == KV739_E_CLOSED) << code;
  }
}

TEST_F(CppClientTest, TheExampleRuns) {
  ASSERT_TRUE(
      Eventually([&] { return client_.Try(Op::Persist("level")).ok(); }));
  const auto ran = RunCommand(
      {BuildPath("tests/integration/example_hpp"), cluster().config()});
  ASSERT_TRUE(ran.ok()) << ran.status().message();
  EXPECT_EQ(ran->code, 0) << ran->error;
  EXPECT_EQ(ran->output,
            "visitor 1\n1000 pages of 100000 bytes\nbob has 110\nwritten\n");
}

TEST_F(CppClientTest, AWriteWithoutAnAnswerIsUnknown) {
  client_.Put("paused", "1");
  for (int i = 0; i < cluster().size(); ++i) cluster().Pause(i);
  const auto write = client_.Try(Op::Put("paused", "2"), 200ms);
  const auto read = client_.Try(Op::Get("paused"), 200ms);
  const auto late = client_.Try(Op::Get("paused"), 0s);
  for (int i = 0; i < cluster().size(); ++i) cluster().Resume(i);

  ASSERT_FALSE(write.ok());
  EXPECT_EQ(write.error().code(), KV739_E_UNKNOWN) << write.error().what();
  EXPECT_TRUE(write.error().maybe_applied());
  EXPECT_TRUE(write.error().retryable());
  ASSERT_FALSE(read.ok());
  EXPECT_EQ(read.error().code(), KV739_E_TIMEOUT) << read.error().what();
  EXPECT_FALSE(late.ok());
  EXPECT_GE(cluster().WaitForLeader(cluster().only_group()), 0);
  EXPECT_NE(client_.Get("paused"), std::nullopt);
}

}  // namespace
}  // namespace kv739::test
