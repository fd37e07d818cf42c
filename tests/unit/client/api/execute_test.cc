// The general call: its struct may come from any release's header.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <future>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

kv739_request PutRequestFor(const char* key) {
  return {sizeof(kv739_request), KV739_ACTION_PUT, 0, 0, {key, 1}, {"v", 1}};
}

// As a program that is built with a later header has it.
struct LaterRequest {
  kv739_request known;
  uint64_t new_number = 0;
};

TEST_F(HandleTest, ExecuteTakesConditionsAsFields) {
  kv739_request put = PutRequestFor("k");
  put.options = KV739_OPTION_IF_VERSION;
  EXPECT_EQ(kv739_client_execute(client_, &put, 0, nullptr), 0);
  kv739_result* result = nullptr;
  ASSERT_EQ(kv739_client_execute(client_, &put, 0, &result), 1);
  put.if_version = kv739_result_version(result);
  kv739_result_free(result);
  put.value = {"w", 1};
  std::promise<int> code;
  const auto done = [](void* context, int returned, const kv739_result*) {
    static_cast<std::promise<int>*>(context)->set_value(returned);
  };
  ASSERT_EQ(kv739_client_execute_async(client_, &put, 0, done, &code), 0);
  EXPECT_EQ(code.get_future().get(), 0);
  EXPECT_EQ(cluster_.value("k"), "w");
}

TEST_F(HandleTest, ExecuteIgnoresNothingThatIsAskedFor) {
  const auto expect_invalid = [&](auto change, const char* why) {
    kv739_request request = PutRequestFor("k");
    change(request);
    EXPECT_EQ(kv739_client_execute(client_, &request, 0, nullptr),
              KV739_E_INVALID);
    EXPECT_THAT(kv739_last_error(), ::testing::HasSubstr(why));
  };
  expect_invalid([](auto& r) { r.struct_size = 0; }, "struct_size is 0");
  expect_invalid([](auto& r) { r.if_version = 7; }, "if_version is not 0");
  expect_invalid([](auto& r) { r.options = 1ULL << 40; }, "does not support");
  expect_invalid([](auto& r) { r.stale = 1; }, "only reads can be stale");
  expect_invalid([](auto& r) { r.action = KV739_ACTION_GET; },
                 "get does not take a value");
  expect_invalid(
      [](auto& r) {
        r.action = KV739_ACTION_APPEND;
        r.options = KV739_OPTION_BLIND;
      },
      "append does not take blind");
  expect_invalid(
      [](auto& r) {
        r.struct_size = offsetof(kv739_request, delta) + 4;
        r.options = KV739_OPTION_DELTA;
      },
      "struct_size does not cover delta");
  for (const int action : {-1, 0, 5, 6, 7, 8, 11, 12, 13, 14, 15, 99, 258}) {
    expect_invalid([&](auto& r) { r.action = action; }, "unknown action");
  }
  EXPECT_EQ(kv739_client_execute(client_, nullptr, 0, nullptr),
            KV739_E_INVALID);
  EXPECT_THAT(cluster_.seen(), ::testing::IsEmpty());
}

TEST_F(HandleTest, ExecuteTakesLaterStructsThatAskForNothingNew) {
  std::array<LaterRequest, 2> later = {
      {{PutRequestFor("a")}, {PutRequestFor("b")}}};
  for (LaterRequest& request : later)
    request.known.struct_size = sizeof request;
  std::array<int, 2> codes = {};
  const auto run = [&] {
    return kv739_client_execute_batch(client_, &later[0].known, later.size(), 0,
                                      codes.data(), nullptr);
  };
  later[1].new_number = 1;
  EXPECT_EQ(run(), KV739_E_INVALID);
  EXPECT_THAT(codes, ::testing::Each(KV739_E_INVALID));
  EXPECT_EQ(Get("a"), 1);
  later[1].new_number = 0;
  EXPECT_EQ(run(), KV739_OK);
  EXPECT_EQ(cluster_.value("b"), "v");
}

TEST_F(HandleTest, AServerBeforeThePreviousReleaseGetsNoRequest) {
  cluster_.SetServerLevel(kv::kOldestLevel - 1);
  EXPECT_LT(Get("k", nullptr, /*timeout_ms=*/2000), 0);
  EXPECT_THAT(kv739_last_error(),
              ::testing::HasSubstr("too old for this client: upgrade it to"));
  EXPECT_EQ(cluster_.operations(), 0u);
  cluster_.SetServerLevel(kv::kOldestLevel);
  EXPECT_EQ(Get("k"), 1);
}

// The error names whichever server the retry has reached.
TEST_F(HandleTest, AnUnsupportedActionIsRefused) {
  EXPECT_EQ(kv739_client_incr(client_, "k", 1, 1, 0, nullptr), KV739_E_REFUSED);
  EXPECT_THAT(kv739_last_error(),
              ::testing::AllOf(::testing::StartsWith("127.0.0.1:"),
                               ::testing::HasSubstr("lacks this")));
  EXPECT_EQ(Get("k"), 1);
  kv739_stats stats;
  ASSERT_EQ(kv739_client_stats(client_, &stats, sizeof stats), KV739_OK);
  EXPECT_EQ(stats.other.failed, 1u);
}

}  // namespace
}  // namespace kv739
