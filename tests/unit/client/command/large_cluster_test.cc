// Scans and the status of a large cluster, all in this process.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <future>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/admin/cluster_client.h"
#include "client/command/base/walk.h"
#include "tests/support/fake_kv_server.h"

namespace kv739::command {
namespace {

class LargeClusterTest : public ::testing::Test {
 protected:
  using Reaction = kv739::testing::Reaction;
  static constexpr int kTimeoutMs = 60'000;

  void SetUp() override {
    for (int i = 0; i < 300; ++i) {
      cluster_.SetValue(absl::StrCat("key", i), "v");
      cluster_.SetValue(absl::StrCat("other", i), "v");
    }
    const kv739_options options = {sizeof(options), kTimeoutMs, 0, -1, 0};
    ASSERT_EQ(kv739_open(cluster_.config_file().c_str(), &options, &client_),
              KV739_OK);
  }
  void TearDown() override { kv739_close(client_); }

  // The library does not try it as a range first.
  static kv::Request Scan() {
    return kv::ScanPageRequest({.prefix = "key", .of_one_group = true});
  }
  std::vector<std::string> List(uint64_t limit, bool reads_ahead) {
    kv::KeyWalk walk(kv::KeyWalk::Kind::kList, Scan(), limit);
    client::ScanAhead ahead;
    std::vector<std::string> keys;
    while (!walk.done()) {
      kv::ScanPage page;
      if (AdvanceWalk(client_, kTimeoutMs, &walk, &page,
                      reads_ahead ? &ahead : nullptr) != KV739_OK) {
        ADD_FAILURE() << kv739_last_error();
        break;
      }
      for (const auto& entry : page.entries) keys.push_back(entry.key);
    }
    return keys;
  }

  std::ptrdiff_t UnreachableServers() {
    admin::ClusterClient client(*kv::ReadClusterFile(cluster_.config_file()));
    client.RetrySlowServers();
    return std::ranges::count_if(
        client.Ask(absl::Milliseconds(kTimeoutMs)).servers,
        [](const auto& server) { return !server.status.ok(); });
  }

  kv739::testing::FakeCluster cluster_{20};
  kv739_client* client_ = nullptr;
};

TEST_F(LargeClusterTest, AScanHasManyPagesInFlight) {
  const std::vector<std::string> expected = List(0, /*reads_ahead=*/false);
  ASSERT_EQ(expected.size(), 300u);
  const size_t before = cluster_.seen().size();
  cluster_.SetScript([pages = 0](const auto& /*seen*/) mutable {
    return Reaction{++pages > 1 ? Reaction::kHold : Reaction::kHonest, {}};
  });
  auto keys = std::async([this] { return List(0, /*reads_ahead=*/true); });
  cluster_.AwaitSeen(before + 9);
  cluster_.SetScript([](const auto& /*seen*/) { return Reaction{}; });
  cluster_.Release();
  EXPECT_EQ(keys.get(), expected);
}

TEST_F(LargeClusterTest, ReadingAheadRestartsAfterUnusablePages) {
  // Replies keep their order, so a whole scan awaits all earlier requests.
  const auto requests_after_a_scan = [this] {
    List(0, /*reads_ahead=*/false);
    return cluster_.seen().size();
  };
  const size_t warmup = requests_after_a_scan();  // with redirects to leaders
  const size_t per_scan = requests_after_a_scan() - warmup;
  constexpr size_t kPages = 9;  // one, and the first window

  cluster_.SetScript([pages = 0](const auto& /*seen*/) mutable {
    return ++pages > 1 ? testing::ErrorReaction(v1::INVALID_ARGUMENT)
                       : Reaction{};
  });
  kv::KeyWalk walk(kv::KeyWalk::Kind::kCount, Scan());
  client::ScanAhead ahead;
  ASSERT_EQ(AdvanceWalk(client_, kTimeoutMs, &walk, nullptr, &ahead), KV739_OK);
  cluster_.AwaitSeen(warmup + per_scan + kPages);
  cluster_.SetScript([](const auto& /*seen*/) { return Reaction{}; });
  const size_t before = requests_after_a_scan();

  ASSERT_EQ(AdvanceWalk(client_, kTimeoutMs, &walk, nullptr, &ahead), KV739_OK);
  EXPECT_EQ(requests_after_a_scan() - before - per_scan, kPages);
}

TEST_F(LargeClusterTest, AScanDoesNotReadAheadUnderARateLimit) {
  List(0, /*reads_ahead=*/false);  // with redirects to leaders
  const size_t warmup = cluster_.seen().size();
  const std::vector<std::string> expected = List(0, /*reads_ahead=*/false);
  const size_t per_scan = cluster_.seen().size() - warmup;

  cluster_.SetScript([pages = 0](const auto& /*seen*/) mutable {
    if (++pages > 1) return Reaction{};
    return Reaction{Reaction::kError, kv::Failure(kv::Code::kOverloaded, "",
                                                  kv::Subcode::kOverLimit)};
  });
  kv::KeyWalk walk(kv::KeyWalk::Kind::kCount, Scan());
  client::ScanAhead ahead;
  ASSERT_EQ(AdvanceWalk(client_, kTimeoutMs, &walk, nullptr, &ahead), KV739_OK);
  // Replies keep their order, so a whole scan awaits all earlier requests.
  EXPECT_EQ(List(0, /*reads_ahead=*/false), expected);
  EXPECT_EQ(cluster_.seen().size(), warmup + 2 * per_scan + 2);
}

TEST_F(LargeClusterTest, ReadingAheadKeepsTheLimit) {
  const std::vector<std::string> all = List(60, /*reads_ahead=*/false);
  for (std::ptrdiff_t limit = 1; limit <= 30; ++limit) {
    EXPECT_EQ(List(limit, /*reads_ahead=*/true),
              std::vector(all.begin(), all.begin() + limit));
  }
}

TEST_F(LargeClusterTest, SeveralSlowServersAreAskedAgain) {
  cluster_.TimeOutStatusAt({3, 7, 11, 19});
  EXPECT_EQ(UnreachableServers(), 0);
  // One frozen server must not delay each status.
  cluster_.TimeOutStatusAt({7});
  EXPECT_EQ(UnreachableServers(), 1);
}

TEST_F(LargeClusterTest, TheOtherServersAreAskedAgainAfterTheSlowOnes) {
  cluster_.TimeOutStatusAt({3, 7, 11});
  EXPECT_EQ(UnreachableServers(), 0);
  const std::vector<int> asked = cluster_.status_requests();
  ASSERT_EQ(asked.size(), 40u);
  EXPECT_THAT(std::vector(asked.begin() + 20, asked.begin() + 23),
              ::testing::UnorderedElementsAre(3, 7, 11));
}

}  // namespace
}  // namespace kv739::command
