#include "server/membership/room_reports.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using raft::NodeId;
using ::testing::HasSubstr;

constexpr uint64_t kMiB = 1 << 20;

// Groups 0, 1 and 2 of three nodes each.
kv::ClusterMap ThreeGroups() {
  kv::ClusterMap map;
  for (uint64_t id = 1; id <= 9; ++id) {
    kv::NodeInfo node;
    node.id = NodeId(id);
    node.address = {absl::StrCat("h", id), 5000};
    map.nodes.push_back(node);
    if (id % 3 != 0) continue;
    kv::GroupInfo group;
    group.id = GroupId(map.groups.size());
    group.members = {NodeId(id - 2), NodeId(id - 1), NodeId(id)};
    map.groups.push_back(group);
  }
  return map;
}

TEST(RoomReportsTest, ReportsTravelWholeOrNotAtAll) {
  const RoomReport report{1000,
                          {{GroupId(0), 5}, {GroupId(300), 1 << 30}},
                          {{0, 4096}, {7, 4096 * 300}, {4095, 4096}}};
  const std::string bytes = EncodeRoomReport(report);
  EXPECT_EQ(*DecodeRoomReport(bytes), report);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeRoomReport(bytes.substr(0, size)).ok()) << size;
  }
  EXPECT_FALSE(DecodeRoomReport(bytes + "x").ok());
}

TEST(RoomReportsTest, AGroupGoesOnlyWhereTheOthersHaveRoomForIt) {
  const kv::ClusterMap map = ThreeGroups();
  RoomReports rooms;
  EXPECT_TRUE(rooms.CheckDrain(map, GroupId(2)).ok()) << "nothing is known";
  rooms.Said(NodeId(8), {0, {{GroupId(2), 100 * kMiB}}});
  rooms.Said(NodeId(1), {51 * kMiB, {}});
  EXPECT_TRUE(rooms.CheckDrain(map, GroupId(2)).ok());
  rooms.Said(NodeId(5), {49 * kMiB, {}});
  EXPECT_THAT(rooms.CheckDrain(map, GroupId(2)).message(),
              HasSubstr("h5:5000 would receive 50 MiB, but has only 49 MiB"));
  EXPECT_TRUE(rooms.CheckDrain(map, GroupId(1)).ok()) << "it holds nothing";
}

TEST(RoomReportsTest, SizesOfSlotsAreKnownWhenAllGroupsHaveSaidThem) {
  kv::ClusterMap map = ThreeGroups();
  map.slots.assign(kv::kSlotCount, GroupId(0));
  map.slots[7] = GroupId(1);
  map.slots[8] = GroupId(2);
  RoomReports rooms;
  rooms.Said(NodeId(1), {0, {}, {{6, 10}, {7, 99}}});
  rooms.Said(NodeId(2), {0, {}, {{6, 12}}});
  rooms.Said(NodeId(4), {0, {}, {{7, 20}}});
  EXPECT_TRUE(rooms.SlotSizes(map).empty());
  rooms.Said(NodeId(9), {0, {}, {{8, 30}}});
  rooms.Said(NodeId(9), {5, {}, {}});  // without them: the old ones count
  const std::vector<uint64_t> sizes = rooms.SlotSizes(map);
  ASSERT_EQ(sizes.size(), kv::kSlotCount);
  EXPECT_EQ(sizes[6], 12u);
  EXPECT_EQ(sizes[7], 20u) << "what another group said of it does not count";
  EXPECT_EQ(sizes[8], 30u);
}

}  // namespace
}  // namespace kv739::server
