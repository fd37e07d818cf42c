// Removal plans, from the planner through the directory to their end state.
#include "server/membership/removal_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <numeric>
#include <random>
#include <set>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/membership/disk_space.h"

namespace kv739::server {
namespace {

// Server n is h:n, counted from 1.
class RemovalPlanTest : public ::testing::Test {
 protected:
  using Numbers = std::vector<uint64_t>;
  using Layout = std::vector<Numbers>;

  static Numbers Range(uint64_t first, uint64_t last) {
    Numbers numbers(last + 1 - first);
    std::iota(numbers.begin(), numbers.end(), first);
    return numbers;
  }
  static std::vector<raft::NodeId> IdsOf(const Numbers& numbers) {
    std::vector<raft::NodeId> ids;
    ids.reserve(numbers.size());
    for (uint64_t n : numbers) ids.emplace_back(n);
    return ids;
  }
  static kv::NodeInfo NodeAt(uint64_t id, uint64_t port) {
    return {raft::NodeId(id), {"h", static_cast<uint16_t>(port)}};
  }

  void Make(uint64_t servers, const Layout& groups, uint32_t per_five) {
    map_ = {};
    away_.clear();
    map_.cluster_id = map_.epoch = 1;
    map_.feature_level = kv::kFeatureLevel;
    map_.groups_per_five = per_five;
    for (uint64_t n : Range(1, servers)) map_.nodes.push_back(NodeAt(n, n));
    for (const Numbers& voters : groups) {
      kv::GroupInfo& group = map_.groups.emplace_back();
      group.id = raft::GroupId(map_.groups.size() - 1);
      group.members = group.target = IdsOf(voters);
    }
    for (size_t slot = 0; slot < kv::kSlotCount; ++slot) {
      map_.slots.emplace_back(slot * groups.size() / kv::kSlotCount);
    }
  }
  void MakeFives(uint64_t fives, uint64_t spares, uint32_t per_five = 1) {
    Layout groups;
    for (uint64_t i = 0; i < fives; ++i) {
      groups.insert(groups.end(), per_five, Range(5 * i + 1, 5 * i + 5));
    }
    Make(5 * fives + spares, groups, per_five);
  }

  // As it comes out of the log.
  absl::Status Apply(const kv::DirectoryChange& change) {
    auto after = kv::ApplyDirectoryChange(
        &map_, *kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(change)));
    if (!after.ok()) return after.status();
    map_ = *std::move(after);
    const auto read = kv::DecodeClusterMap(kv::EncodeClusterMap(map_));
    EXPECT_TRUE(read.ok() && *read == map_) << read.status();
    for (const auto& [id, places] : map_.Places()) {
      EXPECT_LE(places, map_.groups_per_five) << id.value();
    }
    return absl::OkStatus();
  }
  // The directory accepts every plan, and ignores a retry.
  absl::Status Record(
      const absl::StatusOr<std::vector<kv::DirectoryChange>>& plan) {
    if (!plan.ok()) return plan.status();
    for (const kv::DirectoryChange& change : *plan) {
      EXPECT_EQ(Apply(change), absl::OkStatus());
      const auto again = kv::ApplyDirectoryChange(&map_, change);
      EXPECT_TRUE(again.ok() ? *again == map_
                             : absl::IsNotFound(again.status()));
    }
    return absl::OkStatus();
  }
  absl::Status Remove(const Numbers& servers) {
    return Record(PlanRemoval(map_, IdsOf(servers), is_there_, options_));
  }
  absl::Status Undo(const Numbers& servers) {
    return Record(PlanRemovalUndo(map_, IdsOf(servers), is_there_));
  }
  absl::Status SetVoters(uint64_t group, const Numbers& voters) {
    const kv::GroupInfo& info = *map_.FindGroup(raft::GroupId(group));
    return Apply(kv::SetTarget{{info.id, info.target, IdsOf(voters)}});
  }

  void Empty(raft::GroupId group) {
    absl::c_replace(map_.slots, group, kv::kDirectoryGroup);
  }
  void Close(raft::GroupId group) {
    Empty(group);
    EXPECT_EQ(Apply(kv::CloseGroup{group}), absl::OkStatus());
  }
  void Settle() {
    for (const kv::GroupInfo& group : std::vector(map_.groups)) {
      if (!group.changing()) continue;
      EXPECT_EQ(Apply(kv::GroupSettled{group.id, group.settled + 1,
                                       group.target, group.withdrawn_at}),
                absl::OkStatus());
    }
  }
  // Does what the servers would do, and returns the voters of each group.
  Layout Complete() {
    for (const kv::GroupInfo& group : std::vector(map_.groups)) {
      if (group.state == kv::GroupState::kDraining) Close(group.id);
    }
    Settle();
    Settle();  // of groups that waited for a place that the first round freed
    for (const kv::NodeInfo& node : map_.nodes) {
      EXPECT_NE(node.state, kv::NodeState::kLeaving) << node.id.value();
    }
    Layout layout;
    for (const kv::GroupInfo& group : map_.groups) {
      EXPECT_TRUE(group.planned.empty() && !group.changing());
      Numbers& voters = layout.emplace_back();
      for (raft::NodeId id : group.members) voters.push_back(id.value());
    }
    return layout;
  }
  Layout After(const Numbers& leaving) {
    EXPECT_EQ(Remove(leaving), absl::OkStatus());
    return Complete();
  }

  kv::ClusterMap map_;
  std::set<uint64_t> away_;
  std::function<bool(raft::NodeId)> is_there_ = [this](raft::NodeId id) {
    return !away_.contains(id.value());
  };
  RemovalOptions options_;
};

TEST_F(RemovalPlanTest, SparesReplaceAndOtherGroupsStayAsTheyAre) {
  MakeFives(2, 2, 2);
  const Numbers replaced = {3, 4, 5, 11, 12};
  EXPECT_EQ(After({1, 2}),
            (Layout{replaced, replaced, Range(6, 10), Range(6, 10)}));
}

TEST_F(RemovalPlanTest, WithoutSparesAGroupShrinksDownToThree) {
  MakeFives(2, 0);
  EXPECT_EQ(After({1, 2}), (Layout{{3, 4, 5}, Range(6, 10)}));
  MakeFives(1, 0);
  EXPECT_THAT(Remove({1, 2, 3}).message(),
              ::testing::HasSubstr("group 0 would be left with 2 voters"));
  EXPECT_EQ(map_.epoch, 1u);
}

TEST_F(RemovalPlanTest, TenServersShrinkToGroupsOfFive) {
  for (const uint32_t per_five : {1u, 2u, 5u}) {
    for (uint64_t first = 1; first <= 6; ++first) {
      MakeFives(2, 0, per_five);
      const Numbers leaving = Range(first, first + 4);
      Numbers rest = Range(1, 10);
      std::erase_if(rest,
                    [&](uint64_t n) { return n >= first && n < first + 5; });
      EXPECT_EQ(After(leaving), Layout(per_five, rest))
          << per_five << " groups per five, from " << first;
    }
  }
}

TEST_F(RemovalPlanTest, OnlyAsManySiblingsCloseAsGroupZeroNeeds) {
  Make(10, {Range(1, 5), Range(6, 10), Range(6, 10)}, 2);
  EXPECT_EQ(After(Range(1, 5)), Layout(2, Range(6, 10)));
}

TEST_F(RemovalPlanTest, TwoGroupsThatAreTooSmallBecomeOne) {
  MakeFives(3, 0);
  EXPECT_EQ(After({6, 7, 8, 11, 12, 13}),
            (Layout{Range(1, 5), {9, 10, 14, 15}}));
}

TEST_F(RemovalPlanTest, SparesWithDiskSpaceComeFirst) {
  options_.fits = [](raft::GroupId, raft::NodeId id) {
    return id != raft::NodeId(6);
  };
  MakeFives(1, 2);
  EXPECT_EQ(After({1, 2}), (Layout{{3, 4, 5, 7}}));
}

TEST_F(RemovalPlanTest, ALostGroupCanGoOnlyIfItHasNoSlots) {
  MakeFives(2, 0);
  away_ = {6, 7, 8, 9, 10};
  EXPECT_THAT(Remove(Range(6, 10)).message(),
              ::testing::HasSubstr("without a live majority"));
  Empty(raft::GroupId(1));
  EXPECT_EQ(After(Range(6, 10)), Layout{Range(1, 5)});
}

TEST_F(RemovalPlanTest, AThousandServersAreHalved) {
  MakeFives(204, 4, 5);
  const auto plan = PlanRemoval(map_, IdsOf(Range(1, 512)), is_there_);
  ASSERT_EQ(Record(plan), absl::OkStatus());
  EXPECT_EQ(absl::c_count_if(map_.groups,
                             [](const kv::GroupInfo& group) {
                               return group.state == kv::GroupState::kServing;
                             }),
            5 * 103);
}

// Group 0 waits for the servers of group 1.
class WaitingRemovalTest : public RemovalPlanTest {
 protected:
  void SetUp() override {
    MakeFives(2, 0);
    ASSERT_EQ(Remove({1, 2, 3, 6, 7}), absl::OkStatus());
    ASSERT_EQ(map_.groups[0].target, IdsOf(Range(1, 5)));
    ASSERT_EQ(map_.groups[0].planned, IdsOf({4, 5, 8, 9, 10}));
  }
};

TEST_F(WaitingRemovalTest, FreedServersAreNeverSpares) {
  Close(raft::GroupId(1));
  EXPECT_TRUE(map_.Spares().empty());
  EXPECT_EQ(map_.groups[0].target, IdsOf({4, 5, 8, 9, 10}));
}

TEST_F(WaitingRemovalTest, ANewDiskInheritsThePlannedPlace) {
  ASSERT_EQ(Apply(kv::AddNode{NodeAt(18, 8)}), absl::OkStatus());
  ASSERT_EQ(Apply(kv::AddNode{NodeAt(14, 4)}), absl::OkStatus());
  EXPECT_EQ(Complete(), (Layout{{5, 9, 10, 14, 18}}));
}

TEST_F(WaitingRemovalTest, ReplacementsCarryOverToThePlan) {
  ASSERT_EQ(Apply(kv::AddNode{NodeAt(11, 11)}), absl::OkStatus());
  ASSERT_EQ(Apply(kv::AddNode{NodeAt(12, 12)}), absl::OkStatus());
  ASSERT_EQ(SetVoters(0, {1, 2, 3, 5, 11}), absl::OkStatus());
  ASSERT_EQ(SetVoters(0, {2, 3, 5, 11, 12}), absl::OkStatus());
  EXPECT_EQ(Complete(), (Layout{{5, 8, 9, 11, 12}}));
}

TEST_F(WaitingRemovalTest, ASecondRemovalRevisesThePlan) {
  EXPECT_TRUE(absl::IsAborted(
      Apply(kv::RemoveNode{raft::NodeId(8), {}, {raft::GroupId(1)}})));
  const auto outdated = PlanRemoval(map_, IdsOf({4}), is_there_);
  ASSERT_EQ(Remove({8}), absl::OkStatus());
  EXPECT_TRUE(absl::IsAborted(Apply(outdated->front())));
  EXPECT_TRUE(absl::IsFailedPrecondition(Remove({4, 9})));
  EXPECT_EQ(After({4}), (Layout{{5, 9, 10}}));
}

TEST_F(WaitingRemovalTest, UndoRestoresTheCluster) {
  ASSERT_EQ(Undo({1, 2, 3, 6, 7}), absl::OkStatus());
  EXPECT_EQ(Complete(), (Layout{Range(1, 5), Range(6, 10)}));
}

TEST_F(WaitingRemovalTest, APartialUndoPlansTheRestAgain) {
  ASSERT_EQ(Undo({3}), absl::OkStatus());
  EXPECT_EQ(Complete(), (Layout{{3, 4, 5}, {8, 9, 10}}));
  EXPECT_THAT(Undo({1}).message(), ::testing::HasSubstr("already left"));
}

TEST_F(RemovalPlanTest, UndoTakesBackAReplacement) {
  MakeFives(1, 1);
  ASSERT_EQ(Remove({1, 2}), absl::OkStatus());
  ASSERT_EQ(Undo({1, 2}), absl::OkStatus());
  EXPECT_EQ(Complete(), Layout{Range(1, 5)});
}

TEST_F(RemovalPlanTest, AGroupThatAnotherWaitsForCannotBeKept) {
  MakeFives(2, 0);
  ASSERT_EQ(Remove(Range(1, 5)), absl::OkStatus());
  EXPECT_THAT(Apply(kv::DrainGroup{raft::GroupId(1), true}).message(),
              ::testing::HasSubstr("member remove --undo"));
}

// Small random clusters. Sets of servers are bit masks.
class RandomRemovalTest : public RemovalPlanTest {
 protected:
  using Mask = uint32_t;
  enum class MayClose : uint8_t { kNone, kTouched, kAll };

  static Mask MaskOf(const std::vector<raft::NodeId>& ids) {
    Mask mask = 0;
    for (raft::NodeId id : ids) mask |= 1u << id.value();
    return mask;
  }
  bool HasLiveMajority(Mask voters) const {
    return 2 * std::popcount(voters & live_) > std::popcount(voters);
  }
  Numbers Some(uint32_t one_in) {
    Numbers some;
    for (const kv::NodeInfo& node : map_.nodes) {
      if (random_() % one_in == 0) some.push_back(node.id.value());
    }
    return some;
  }

  void MakeRandom() {
    const uint64_t servers = 5 + random_() % 7;
    const uint32_t per_five = 1 + random_() % 2;
    std::vector<uint32_t> places(servers + 1);
    Layout groups;
    while (groups.size() < 4) {
      Numbers voters = Range(1, servers);
      std::erase_if(voters, [&](uint64_t n) { return places[n] == per_five; });
      std::shuffle(voters.begin(), voters.end(), random_);
      voters.resize(std::min<size_t>(voters.size(), 3 + random_() % 3));
      absl::c_sort(voters);
      if (voters.size() < 3) break;
      for (uint64_t n : voters) ++places[n];
      groups.push_back(voters);
      if (random_() % 6 == 0) break;
    }
    Make(servers, groups, per_five);
    if (random_() % 4 == 0) Empty(map_.groups.back().id);
  }

  // The active, connected servers that have a free place.
  Mask FreeServers(const std::vector<Mask>& groups) const {
    Mask free = 0;
    for (const kv::NodeInfo& node : map_.nodes) {
      const Mask bit = MaskOf({node.id});
      const size_t places =
          absl::c_count_if(groups, [&](Mask m) { return (m & bit) != 0; });
      if (places < map_.groups_per_five) free |= bit;
    }
    return free & live_ & ~leaving_;
  }
  // Tries every set of additional voters for the groups from `next` on.
  bool CanStaff(std::vector<Mask> end, const std::vector<size_t>& changed,
                size_t next) const {
    if (next == changed.size()) return true;
    const Mask base = end[changed[next]];
    const Mask free = FreeServers(end) & ~base;
    for (Mask added = 0;; added = (added - free) & free) {
      const Mask voters = end[changed[next]] = base | added;
      if (std::popcount(voters) >= 3 && std::popcount(voters) <= 9 &&
          std::popcount(added) <= 3 && HasLiveMajority(voters) &&
          CanStaff(end, changed, next + 1)) {
        return true;
      }
      if (added == free) return false;
    }
  }
  // Tries every set of groups to close.
  bool PlanExists(MayClose may_close) const {
    std::vector<Mask> now;
    now.reserve(map_.groups.size());
    for (const auto& group : map_.groups) now.push_back(MaskOf(group.members));
    const auto has_slots = [&](size_t g) {
      return absl::c_linear_search(map_.slots, raft::GroupId(g));
    };
    for (size_t g = 0; g < now.size(); ++g) {
      std::vector<Mask> shrunk = now;
      shrunk[g] &= ~leaving_;
      if (shrunk[g] != now[g] && std::popcount(shrunk[g]) >= 3 &&
          has_slots(g) && !CanStaff(shrunk, {g}, 0)) {
        return false;  // for servers that are only unreachable
      }
    }
    for (Mask closed = 0; closed < 1u << now.size(); closed += 2) {
      std::vector<Mask> end(now.size());
      std::vector<size_t> changed;
      bool allowed = true;
      for (size_t g = 0; g < now.size(); ++g) {
        const bool touched = (now[g] & leaving_) != 0;
        if (closed >> g & 1) {
          allowed &=
              may_close >= (touched ? MayClose::kTouched : MayClose::kAll);
          allowed &= HasLiveMajority(now[g]) || !has_slots(g);
          continue;
        }
        end[g] = now[g] & ~leaving_;
        if (!touched) continue;
        allowed &= HasLiveMajority(now[g]);
        changed.push_back(g);
      }
      if (allowed && CanStaff(end, changed, 0)) return true;
    }
    return false;
  }

  std::mt19937 random_{739};
  Mask live_ = 0;
  Mask leaving_ = 0;
};

TEST_F(RandomRemovalTest, FindsAPlanWheneverABruteForceSearchDoes) {
  int plans = 0;
  constexpr int kRounds = 1000;
  for (int round = 0; round < kRounds && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    MakeRandom();
    const Numbers away = Some(7);
    const Numbers leaving = Some(2 + random_() % 3);
    away_ = {away.begin(), away.end()};
    live_ = ~MaskOf(IdsOf(away));
    leaving_ = MaskOf(IdsOf(leaving));
    const bool exists = PlanExists(MayClose::kAll);
    const bool spares_bystanders = PlanExists(MayClose::kTouched);
    const bool spares_all = PlanExists(MayClose::kNone);
    const kv::ClusterMap before = map_;
    const absl::Status status = Remove(leaving);
    ASSERT_EQ(status.ok(), exists) << status;
    if (!exists) continue;
    ++plans;
    Complete();
    for (const kv::GroupInfo& old : before.groups) {
      const Mask was = MaskOf(old.members);
      const kv::GroupInfo* group = map_.FindGroup(old.id);
      if (group == nullptr) {
        EXPECT_TRUE((was & leaving_) != 0 || !spares_bystanders);
        // With several groups per server, keeping siblings together may cost
        // a group that another distribution would save.
        EXPECT_TRUE(!spares_all || before.groups_per_five > 1);
        continue;
      }
      const Mask is = MaskOf(group->members);
      EXPECT_EQ(was & ~is, was & leaving_);
      EXPECT_EQ(is & (leaving_ | (~was & ~live_)), 0u);
      EXPECT_GE(std::popcount(is), 3);
      EXPECT_TRUE((was & leaving_) == 0 ? is == was : HasLiveMajority(is));
    }
  }
  EXPECT_GT(plans, kRounds / 4);
  EXPECT_LT(plans, kRounds - kRounds / 10);
}

TEST_F(RandomRemovalTest, EveryRemovalEndsWhateverHappensMeanwhile) {
  for (int round = 0; round < 200 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    MakeRandom();
    for (uint64_t step = 0; step < 10; ++step) {
      const kv::GroupInfo group = map_.groups[random_() % map_.groups.size()];
      switch (random_() % 8) {
        case 0:
          Undo(Some(2)).IgnoreError();
          break;
        case 1:  // a new server, or a new disk
          Apply(kv::AddNode{NodeAt(20 + step, 1 + random_() % 14)})
              .IgnoreError();
          break;
        case 2:
          Apply(kv::DrainGroup{group.id, random_() % 3 > 0}).IgnoreError();
          break;
        case 3:
          if (group.state == kv::GroupState::kDraining) Close(group.id);
          break;
        case 4: {
          std::vector<raft::NodeId> target = group.target;
          target[random_() % target.size()] =
              map_.nodes[random_() % map_.nodes.size()].id;
          absl::c_sort(target);
          Apply(kv::SetTarget{{group.id, group.target, target}}).IgnoreError();
          break;
        }
        case 5:
          Settle();
          break;
        default:
          Remove(Some(4)).IgnoreError();
      }
    }
    for (const Numbers& voters : Complete()) EXPECT_GE(voters.size(), 3u);
  }
}

TEST_F(RemovalPlanTest, ReplacementsJoinFirstIfTheLeavingDisksAreTooSmall) {
  constexpr int64_t kGiB = int64_t{1} << 30;
  MakeFives(2, 0);
  ClusterSpace space;
  space.slots.assign(kv::kSlotCount, 20 * kGiB / kv::kSlotCount);
  const auto fit = [&](int64_t free_of_old, int64_t free_of_new) {
    for (uint64_t n : Range(1, 10)) {
      const raft::GroupId group(n <= 5 ? 0 : 1);
      ClusterSpace::Server& server = space.servers[raft::NodeId(n)];
      server.disk = {(n <= 5 ? free_of_old : free_of_new) * kGiB, kGiB,
                     10 * kGiB};
      server.replicas[group] = space.groups[group] = 10 * kGiB;
    }
    auto plan = *PlanRemoval(map_, IdsOf(Range(1, 5)), is_there_);
    auto after = FitRemoval(map_, &plan, [&](const kv::ClusterMap& next) {
      return CheckSpace(map_, next, space);
    });
    if (!after.ok()) return after;
    return kv::ApplyDirectoryChange(
        &map_, *kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(plan[0])));
  };
  EXPECT_EQ(fit(100, 100).value().groups[0].planned, IdsOf(Range(6, 10)));
  EXPECT_FALSE(fit(4, 4).ok());
  map_ = fit(4, 100).value();
  EXPECT_EQ(map_.groups[0].target, IdsOf(Range(6, 10)));
  EXPECT_EQ(map_.groups[1].state, kv::GroupState::kDraining);

  // The groups can still change, but the servers cannot stay in both.
  const kv::GroupInfo& first = map_.groups[0];
  EXPECT_TRUE(
      kv::ApplyDirectoryChange(
          &map_, kv::SetTarget{{first.id, first.target, IdsOf(Range(6, 9))}})
          .ok());
  EXPECT_FALSE(
      kv::ApplyDirectoryChange(&map_, kv::DrainGroup{raft::GroupId(1), true})
          .ok());
}

}  // namespace
}  // namespace kv739::server
