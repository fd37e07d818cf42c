#include "server/membership/room_reports.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "kv/store/space_ledger.h"
#include "server/replica/snapshot/snapshot_space.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using raft::NodeId;
using ::testing::HasSubstr;

constexpr uint64_t kMiB = 1 << 20;

// Groups 0, 1 and 2 of three nodes each, and the spare 10. Group 2 owns the
// slots below 1024, group 0 the others.
kv::ClusterMap ThreeGroups() {
  kv::ClusterMap map;
  for (uint64_t id = 1; id <= 10; ++id) {
    kv::NodeInfo node;
    node.id = NodeId(id);
    node.address = {absl::StrCat("h", id), 5000};
    map.nodes.push_back(node);
    if (id % 3 != 0) continue;
    kv::GroupInfo group;
    group.id = GroupId(map.groups.size());
    group.members = {NodeId(id - 2), NodeId(id - 1), NodeId(id)};
    group.target = group.members;
    map.groups.push_back(group);
  }
  map.epoch = 1;
  map.feature_level = kv::kFeatureLevel;
  map.slots.assign(1024, GroupId(2));
  map.slots.resize(kv::kSlotCount, GroupId(0));
  return map;
}

// In MiB, with a reserve of 100.
RoomReport DiskOf(uint64_t free, GroupId group = GroupId(0), uint64_t held = 0,
                  uint64_t epoch = 1) {
  return {free * kMiB, {{group, held * kMiB}}, {}, epoch, 100 * kMiB};
}

kv::ClusterMap WithMove(kv::ClusterMap map, kv::Slot first, kv::Slot count,
                        GroupId to) {
  kv::SlotMove move{++map.moves_started, map.OwnerOf(first), to, {}};
  for (kv::Slot i = 0; i < count; ++i) move.slots.push_back(first + i);
  map.moves.push_back(move);
  ++map.epoch;
  return map;
}

TEST(RoomReportsTest, ReportsTravelWholeOrNotAtAll) {
  const RoomReport report{1000,
                          {{GroupId(0), 5}, {GroupId(300), 1 << 30}},
                          {{0, 13}, {7, 4096 * 300}, {4095, 4096}},
                          9,
                          2000,
                          350,
                          -7};
  const std::string bytes = EncodeRoomReport(report);
  EXPECT_EQ(*DecodeRoomReport(bytes), report);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(DecodeRoomReport(bytes.substr(0, size)).ok()) << size;
  }
  EXPECT_FALSE(DecodeRoomReport(bytes + "x").ok());
}

TEST(RoomReportsTest, WhatFitsLeavesTheServerFarFromShort) {
  for (const int64_t free : {1, 60, 300, 5000, 900'000}) {
    for (const int64_t data : {0, 100, 400'000}) {
      const ServerSpace server{free << 20, 100 << 20, data << 20};
      const int64_t bytes = SlotCapacity(server);
      if (bytes < 0) continue;
      const int64_t logged = std::min<int64_t>(bytes, 512 << 20);
      EXPECT_LE(ExcessBytes({server.free - bytes - logged, server.reserve,
                             server.data + bytes}),
                0)
          << free << " " << data;
    }
  }
  EXPECT_LT(SlotCapacity({0, 0, 0}), 0);
}

TEST(RoomReportsTest, AMoveMustFitOnEveryServerOfTheDestination) {
  kv::ClusterMap map = ThreeGroups();
  RoomReports rooms;
  const auto check = [&](kv::Slot count) {
    return rooms.CheckPlan(map, WithMove(map, 500, count, GroupId(1)));
  };
  EXPECT_TRUE(check(128).ok()) << "nothing is known";
  rooms.Said(NodeId(8), DiskOf(5000, GroupId(2), 1024));  // 1 MiB a slot
  rooms.Said(NodeId(4), DiskOf(5000));
  rooms.Said(NodeId(6), DiskOf(325));
  EXPECT_TRUE(check(100).ok());
  EXPECT_THAT(check(101).message(),
              HasSubstr("hold 101.0 MiB, but the group can receive only 100.0 "
                        "MiB (h6:5000 has 325.0 MiB free"));

  map = WithMove(map, 0, 60, GroupId(1));
  EXPECT_TRUE(check(40).ok());
  EXPECT_FALSE(check(41).ok()) << "an open move counts";

  // So does a finished one, until the server has reported since.
  rooms.Observe(map);
  std::fill_n(map.slots.begin(), 60, GroupId(1));
  map.moves.clear();
  ++map.epoch;
  rooms.Observe(map);
  rooms.Said(NodeId(8), DiskOf(5000, GroupId(2), 964, map.epoch));
  EXPECT_TRUE(check(40).ok());
  EXPECT_FALSE(check(41).ok());
  rooms.Said(NodeId(6), DiskOf(340, GroupId(1), 60, map.epoch));
  EXPECT_TRUE(check(100).ok());

  rooms.Said(NodeId(10), DiskOf(50));
  map.groups[1].target.push_back(NodeId(10));
  EXPECT_THAT(check(1).message(), HasSubstr("h10:5000")) << "it is joining";
}

TEST(RoomReportsTest, CompressedDataCountsAsItIsOnDisk) {
  const kv::ClusterMap map = ThreeGroups();
  RoomReports rooms;
  RoomReport report = DiskOf(300, GroupId(2), 10'240);
  report.stored_permille = 100;
  rooms.Said(NodeId(8), report);
  EXPECT_EQ(rooms.GroupBytes(GroupId(2)), 1024 * kMiB);
  EXPECT_EQ(rooms.Space(map).slots[0], int64_t{kMiB});
  EXPECT_FALSE(rooms.ShortMember(map.groups[2]));
  rooms.Said(NodeId(9), DiskOf(300, GroupId(2), 10'240));
  EXPECT_EQ(rooms.ShortMember(map.groups[2]), NodeId(9));
  rooms.ForgetUnreachable([](NodeId node) { return node != NodeId(9); });
  EXPECT_FALSE(rooms.ShortMember(map.groups[2]));
}

absl::Status CheckDrain(const RoomReports& rooms, const kv::ClusterMap& map,
                        GroupId group) {
  kv::ClusterMap after = map;
  after.groups[group.value()].state = kv::GroupState::kDraining;
  return rooms.CheckPlan(map, after);
}

TEST(RoomReportsTest, AGroupGoesOnlyWhereTheOthersHaveRoomForIt) {
  kv::ClusterMap map = ThreeGroups();
  RoomReports rooms;
  EXPECT_TRUE(CheckDrain(rooms, map, GroupId(2)).ok()) << "nothing is known";
  rooms.Said(NodeId(8), DiskOf(0, GroupId(2), 100));
  rooms.Said(NodeId(1), DiskOf(280));  // can receive 80
  rooms.Said(NodeId(5), DiskOf(100));  // 22
  EXPECT_TRUE(CheckDrain(rooms, map, GroupId(2)).ok()) << "unequal shares fit";
  rooms.Said(NodeId(5), DiskOf(68));  // 8
  EXPECT_THAT(CheckDrain(rooms, map, GroupId(2)).message(),
              HasSubstr("100.0 MiB must move, but the other groups can receive "
                        "only 88.0 MiB (h5:5000"));
  EXPECT_TRUE(CheckDrain(rooms, map, GroupId(1)).ok()) << "it holds nothing";

  // Each of two drains fits, but not both.
  std::fill_n(map.slots.begin(), 512, GroupId(1));
  rooms.Said(NodeId(5), DiskOf(0, GroupId(1), 50));
  rooms.Said(NodeId(8), DiskOf(0, GroupId(2), 50));
  EXPECT_TRUE(CheckDrain(rooms, map, GroupId(1)).ok());
  EXPECT_TRUE(CheckDrain(rooms, map, GroupId(2)).ok());
  map.groups[1].state = kv::GroupState::kDraining;
  EXPECT_THAT(CheckDrain(rooms, map, GroupId(2)).message(),
              HasSubstr("groups 1, 2"));
}

TEST(RoomReportsTest, AServerOfTwoGroupsReceivesTheSharesOfBoth) {
  kv::ClusterMap map = ThreeGroups();
  map.groups[1].members = map.groups[1].target = map.groups[0].members;
  RoomReports rooms;
  rooms.Said(NodeId(8), DiskOf(0, GroupId(2), 100));
  rooms.Said(NodeId(1), DiskOf(280));
  EXPECT_THAT(CheckDrain(rooms, map, GroupId(2)).message(),
              HasSubstr("only 80.0 MiB"));
}

TEST(RoomReportsTest, ANewMemberMustHoldTheWholeReplica) {
  const kv::ClusterMap map = ThreeGroups();
  RoomReports rooms;
  rooms.Said(NodeId(1), DiskOf(9000, GroupId(0), 500));
  rooms.Said(NodeId(10), DiskOf(549));
  kv::ClusterMap after = map;
  after.groups[0].target.push_back(NodeId(10));
  EXPECT_THAT(rooms.CheckPlan(map, after).message(),
              HasSubstr("it needs 500.0 MiB, but only 499.0 MiB can go"));
  EXPECT_TRUE(rooms.CheckPlan(after, after).ok()) << "it adds nothing";
  EXPECT_FALSE(
      SpaceBudget(map, rooms.Space(map)).ReplicaFits(GroupId(0), NodeId(10)));
  rooms.Said(NodeId(10), DiskOf(550));
  EXPECT_TRUE(rooms.CheckPlan(map, after).ok());
  EXPECT_TRUE(
      SpaceBudget(map, rooms.Space(map)).ReplicaFits(GroupId(0), NodeId(10)));

  // A planned member first loses the replica of its drained group.
  after = map;
  after.groups[0].planned = {NodeId(1), NodeId(2), NodeId(8)};
  after.groups[2].state = kv::GroupState::kDraining;
  rooms.Said(NodeId(8), DiskOf(300, GroupId(2), 400));
  EXPECT_TRUE(rooms.CheckPlan(map, after).ok());
  rooms.Said(NodeId(8), DiskOf(100, GroupId(2), 400));
  EXPECT_FALSE(rooms.CheckPlan(map, after).ok());
}

TEST(RoomReportsTest, ASnapshotIsAdmittedOnlyIfItFits) {
  uint64_t free = 400 * kMiB;
  kv::SpaceLedger disk([&free] { return std::optional(free); }, 100 * kMiB);
  disk.Check();
  RoomReports rooms;
  SnapshotSpace space(NodeId(1), &disk, &rooms);
  EXPECT_THAT(space.Admit(GroupId(1), 251 * kMiB).message(),
              HasSubstr("snapshot of 251.0 MiB: 400.0 MiB are free"));
  EXPECT_TRUE(space.Admit(GroupId(1), 250 * kMiB).ok());
  EXPECT_FALSE(space.Admit(GroupId(2), 100 * kMiB).ok()) << "it is promised";
  EXPECT_TRUE(space.MayContinue(GroupId(1)).ok());
  free = 99 * kMiB;
  disk.Check();
  EXPECT_TRUE(absl::IsResourceExhausted(space.MayContinue(GroupId(1))));
  space.Release(GroupId(1));

  // A repair borrows the reserve, which deleting the old copy pays back.
  EXPECT_FALSE(space.Admit(GroupId(1), 45 * kMiB).ok());
  rooms.Said(NodeId(1), DiskOf(0, GroupId(1), 70));
  EXPECT_FALSE(space.Admit(GroupId(1), 50 * kMiB).ok()) << "not the floor";
  EXPECT_TRUE(space.Admit(GroupId(1), 45 * kMiB).ok());
  EXPECT_TRUE(space.MayContinue(GroupId(1)).ok());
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
  // Without them: the old ones count.
  rooms.Said(NodeId(9), {5, {{GroupId(2), 2 * kMiB}}, {}});
  const std::vector<uint64_t> sizes = rooms.SlotSizes(map);
  ASSERT_EQ(sizes.size(), kv::kSlotCount);
  EXPECT_EQ(sizes[6], 12u);
  EXPECT_EQ(sizes[7], 20u) << "what another group said of it does not count";
  EXPECT_EQ(sizes[8], 30u);
}

TEST(RoomReportsTest, NoVoterLeavesInFavorOfAJoinerWithoutSpace) {
  kv::ClusterMap map = ThreeGroups();
  map.groups[2].target.emplace_back(10);
  RoomReports rooms;
  rooms.Said(NodeId(7), DiskOf(10'000, GroupId(2), 500));
  rooms.Said(NodeId(10), DiskOf(200));
  EXPECT_TRUE(rooms.CheckPlan(map, map).ok());
  kv::ClusterMap after = map;
  std::erase(after.groups[2].target, NodeId(7));
  EXPECT_THAT(rooms.CheckPlan(map, after).message(), HasSubstr("h10:5000"));
}

}  // namespace
}  // namespace kv739::server
