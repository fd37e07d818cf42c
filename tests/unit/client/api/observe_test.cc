// What a client tells of itself, and reads that any server may answer.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <condition_variable>
#include <cstring>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "tests/unit/client/api/handle_fixture.h"

namespace kv739 {
namespace {

using testing::Seen;
using ::testing::SizeIs;

TEST_F(HandleTest, StaleReadsAreSpreadOverTheServers) {
  ASSERT_EQ(Put("k", "v"), 1);
  const size_t before = cluster_.seen().size();
  for (int i = 0; i < 10; ++i) {
    kv739_result* result = nullptr;
    ASSERT_EQ(kv739_client_get_stale(client_, "k", 1, 0, &result), 0)
        << kv739_last_error();
    EXPECT_STREQ(kv739_result_value(result, nullptr), "v");
    kv739_result_free(result);
  }
  std::set<int> servers;
  const std::vector<Seen> all = cluster_.seen();
  for (size_t i = before; i < all.size(); ++i) servers.insert(all[i].server);
  EXPECT_THAT(servers, SizeIs(5));
  kv739_scan_cursor cursor = {};
  EXPECT_EQ(kv739_client_scan(client_, nullptr, 0, 0, KV739_SCAN_STALE, &cursor,
                              0, nullptr),
            KV739_OK);
}

TEST_F(HandleTest, StaleReadsNeedNoLeader) {
  ASSERT_EQ(Put("k", "v"), 1);
  cluster_.SetLeader(raft::GroupId(0), -1);
  for (int i = 0; i < 3; ++i) cluster_.Stop(i);
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(kv739_client_get_stale(client_, "k", 1, 0, nullptr), 0)
        << kv739_last_error();
  }
  EXPECT_LT(Get("k", nullptr, 200), 0);
}

TEST_F(HandleTest, Counters) {
  ASSERT_EQ(Put("key", "value"), 1);
  ASSERT_EQ(Get("key"), 0);
  EXPECT_EQ(Get("key", nullptr, -1), KV739_E_INVALID);
  struct {
    kv739_stats stats;
    uint64_t later;
  } all;
  memset(&all, 0xff, sizeof(all));
  ASSERT_EQ(kv739_client_stats(client_, &all.stats, sizeof(all)), KV739_OK);
  EXPECT_EQ(all.stats.put.done, 1u);
  EXPECT_EQ(all.stats.get.done, 1u);
  EXPECT_EQ(all.stats.get.failed, 0u);
  EXPECT_EQ(all.stats.in_flight, 0u);
  EXPECT_GE(all.stats.connects, 1u);
  EXPECT_EQ(all.stats.bytes_received, 5u);
  EXPECT_GE(all.stats.bytes_sent, 11u);
  EXPECT_EQ(all.later, 0u);
  // As a program has it whose header ends there.
  all.stats.get.failed = 9;
  ASSERT_EQ(kv739_client_stats(client_, &all.stats, sizeof(uint64_t)), 0);
  EXPECT_EQ(all.stats.get.failed, 9u);
  EXPECT_EQ(kv739_client_stats(client_, nullptr, 8), KV739_E_INVALID);
}

struct Lines {
  std::mutex mutex;
  std::condition_variable more;
  std::vector<std::string> all;
  int waits = 0;
  kv739_client* client = nullptr;

  static void Add(void* context, int level, const char* sentence) {
    auto* lines = static_cast<Lines*>(context);
    // No lock is held: other calls are allowed as in all callbacks.
    kv739_stats stats;
    kv739_client_stats(lines->client, &stats, sizeof(stats));
    const std::lock_guard lock(lines->mutex);
    lines->all.push_back(std::to_string(level) + " " + sentence);
    lines->more.notify_all();
  }
  void Await(const std::string& text) {
    std::unique_lock lock(mutex);
    more.wait(lock, [&] {
      for (const std::string& line : all) {
        if (line.find(text) != std::string::npos) return true;
      }
      return false;
    });
  }
};

TEST_F(HandleTest, TheLogTellsOfServersThatGoAndCome) {
  Lines lines;
  lines.client = client_;
  ASSERT_EQ(kv739_client_log(client_, KV739_LOG_INFO, Lines::Add, &lines),
            KV739_OK);
  ASSERT_EQ(Put("k", "v"), 1);
  lines.Await(cluster_.address(0) + " is connected");
  cluster_.Stop(0);
  lines.Await("1 " + cluster_.address(0) + ": connection lost");
  cluster_.Start(0);
  EXPECT_EQ(Put("k", "w"), 0) << kv739_last_error();
  lines.Await("2 " + cluster_.address(0) + " is connected again");
  ASSERT_EQ(kv739_client_log(client_, 0, nullptr, nullptr), KV739_OK);
  kv739_close(client_);
  client_ = nullptr;
  EXPECT_THAT(lines.all, SizeIs(::testing::Le(8u))) << "not each try is told";
}

}  // namespace
}  // namespace kv739
