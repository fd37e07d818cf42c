// Five servers more take over half of the data, and give it back when they go;
// under load, without anybody telling the slots to move.
#include <cstdio>
#include <map>
#include <string>
#include <vector>

#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/bulk.h"

namespace kv739::test {
namespace {

constexpr uint32_t kSlots = 4096;

constexpr char kSoonCalm[] = R"(membership:
  calm_s: 2
  retire_after_s: 2
storage:
  wal_segment_bytes: 8MiB
  write_buffer_bytes: 8MiB
  block_cache_bytes: 16MiB
)";

class GrowthTest : public ClusterTest {
 protected:
  // By group, of the newest map; none while a move is open.
  std::map<uint64_t, uint32_t> SlotsAtRest() {
    std::map<uint64_t, uint32_t> slots;
    const auto map = cluster().NewestMap();
    if (!map.ok() || map->moves_size() > 0) return slots;
    for (const v1::SlotRange& range : map->slots()) {
      slots[range.group()] += range.last() - range.first() + 1;
    }
    return slots;
  }
  // Until `groups` groups hold equal numbers of slots.
  bool AwaitBalance(size_t groups) {
    const bool balanced = Eventually(
        [&] {
          const auto slots = SlotsAtRest();
          if (slots.size() != groups) return false;
          const double share = static_cast<double>(kSlots) / groups;
          for (const auto& [group, held] : slots) {
            if (held < 0.95 * share || held > 1.05 * share) return false;
          }
          return true;
        },
        absl::Seconds(200));
    for (const auto& [group, held] : SlotsAtRest()) {
      std::printf("group %lu: %u slots\n", group, held);
    }
    return balanced;
  }
};

TEST_F(GrowthTest, FiveServersMoreTakeTheirShareAndGiveItBack) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith({.servers = 5,
                                            .extra = 5,
                                            .settings = kSoonCalm,
                                            .failed = ProgramFailed}));
  const auto client = OpenClient();
  Bulk bulk(*client, 1000);
  ASSERT_TRUE(bulk.Put(0, 2000, 1).ok());
  Workload workload(cluster().config(),
                    WorkloadOptions{.clients = 4,
                                    .keys = 32,
                                    .appends = true,
                                    .timeout_ms = 60'000,
                                    .pace = absl::Milliseconds(5)});
  ASSERT_TRUE(workload.Start().ok());

  for (int i = 5; i < 10; ++i) ASSERT_TRUE(cluster().StartNew(i).ok());
  EXPECT_TRUE(AwaitBalance(2)) << cluster().LogTails();
  EXPECT_TRUE(workload.WaitForWrites(200));

  // The group can do without two of its servers; the third takes it along.
  for (int i = 5; i < 10; ++i) {
    const absl::Status left = cluster().RemoveServer(i);
    EXPECT_TRUE(left.ok()) << left;
    if (i < 7) {
      EXPECT_EQ(cluster().WaitExit(i), 0) << cluster().LogTails();
    }
  }
  EXPECT_TRUE(AwaitBalance(1)) << cluster().LogTails();
  for (int i = 7; i < 10; ++i) {
    EXPECT_EQ(cluster().WaitExit(i), 0) << cluster().LogTails();
  }
  EXPECT_TRUE(workload.WaitForWrites(200));

  workload.Stop();
  const auto& operations = workload.operations();
  PrintTally(operations);
  EXPECT_EQ(Count(operations, false).refused, 0);
  EXPECT_EQ(Count(operations, false).unknown, 0);
  for (const std::string& key : workload.keys()) {
    const Answer last = client->Get(key, 60'000);
    ASSERT_TRUE(last.ok()) << last;
    const auto violation = CheckAppends(operations, key, last.seen);
    EXPECT_FALSE(violation.has_value()) << violation->text;
  }
  EXPECT_TRUE(bulk.Verify(0, 2000, 1).ok());
  const auto map = cluster().NewestMap();
  ASSERT_TRUE(map.ok());
  EXPECT_EQ(map->groups_size(), 1);
}

// Their group has the cluster map and stays; the other one is dissolved, and
// its servers take the places.
TEST_F(GrowthTest, AllOldServersAreReplacedByOneCommand) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.servers = 10, .settings = kSoonCalm, .failed = ProgramFailed}));
  const auto client = OpenClient();
  Bulk bulk(*client, 1000);
  ASSERT_TRUE(bulk.Put(0, 2000, 1).ok());
  std::vector<std::string> command = {CommandProgram(), "-c",
                                      cluster().config(), "member", "remove"};
  for (int i : cluster().groups().at(0))
    command.push_back(cluster().address(i));
  const auto ran = RunCommand(command, absl::Seconds(200));
  ASSERT_TRUE(ran.ok()) << ran.status();
  EXPECT_EQ(ran->code, 0) << ran->error << cluster().LogTails();
  const auto map = cluster().NewestMap();
  ASSERT_TRUE(map.ok());
  ASSERT_EQ(map->groups_size(), 1);
  EXPECT_EQ(map->groups(0).members_size(), 5);
  EXPECT_TRUE(bulk.Verify(0, 2000, 1).ok());
}

}  // namespace
}  // namespace kv739::test
