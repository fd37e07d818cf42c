// Slots move between the groups of real servers while clients write.
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {
namespace {

class MovingSlotsTest : public ClusterTest {
 protected:
  // Begins to move all slots that the group does not have.
  ::testing::AssertionResult BeginToMove(uint64_t to) {
    CommandResult last;
    // They agree on being able to a moment after the start.
    const bool begun = Eventually([&] {
      auto result =
          RunCommand({CommandProgram(), "-c", cluster().config(), "move",
                      "0-4095", absl::StrCat(to), "--no-wait"});
      if (!result.ok()) return false;
      last = *std::move(result);
      return last.code == 0;
    });
    if (begun) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << last.code << ": " << last.error;
  }

  bool HasAllSlots(uint64_t group) {
    const auto map = cluster().NewestMap();
    return map.ok() && map->moves().empty() && map->slots_size() == 1 &&
           map->slots(0).group() == group;
  }
};

TEST_F(MovingSlotsTest, AppendsAreThereOnceWhateverLeaderDies) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(10));
  Workload workload(cluster().config(), {.clients = 8,
                                         .keys = 32,
                                         .gets_percent = 10,
                                         .appends = true,
                                         .timeout_ms = 60'000,
                                         .pace = absl::Milliseconds(10)});
  ASSERT_TRUE(workload.Start().ok());
  struct Round {
    uint64_t to;
    uint64_t killed;  // the group whose leader dies
  };
  for (const Round round : {Round{1, 0}, Round{0, 0}, Round{1, 1}}) {
    ASSERT_TRUE(workload.WaitForWrites(100));
    ASSERT_TRUE(BeginToMove(round.to));
    const int leader = cluster().WaitForLeader(round.killed);
    ASSERT_GE(leader, 0);
    cluster().KillHard(leader);
    ASSERT_TRUE(workload.WaitForWrites(100));
    ASSERT_TRUE(cluster().Restart(leader).ok());
    ASSERT_TRUE(Eventually([&] { return HasAllSlots(round.to); }))
        << cluster().LogTails();
  }
  ASSERT_TRUE(workload.WaitForWrites(100));
  workload.Stop();
  PrintTally(workload.operations());
  const Tally writes = Count(workload.operations(), false);
  EXPECT_EQ(writes.unknown + writes.refused, 0);
  auto client = OpenClient();
  for (const std::string& key : workload.keys()) {
    const Answer get = client->Get(key);
    ASSERT_TRUE(get.ok()) << get;
    const auto violation = CheckAppends(workload.operations(), key, get.seen);
    EXPECT_FALSE(violation.has_value()) << violation->text;
  }
  for (const auto& [group, members] : cluster().groups()) {
    EXPECT_TRUE(cluster().WaitForEqualHashes(group).ok());
  }
}

}  // namespace
}  // namespace kv739::test
