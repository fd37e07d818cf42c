#include "server/membership/load_reports.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "kv/cluster/cluster_file.h"

namespace kv739::server {
namespace {

using raft::GroupId;
using ::testing::IsEmpty;
using ::testing::SizeIs;

LoadReport Report(uint64_t group, uint64_t work, kv::Slot slot) {
  return {700, {{GroupId(group), work, {{slot, work / 2}}, work / 4}}};
}

TEST(LoadReportsTest, AreReadAsTheyWereWrittenAndNothingElseIs) {
  LoadReport report = Report(3, 1000, 4095);
  report.groups.push_back({GroupId(9), 0, {}});
  const std::string bytes = EncodeLoadReport(report);
  const auto read = DecodeLoadReport(bytes);
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(*read, report);
  for (size_t n = 0; n < bytes.size(); ++n) {
    EXPECT_FALSE(DecodeLoadReport(bytes.substr(0, n)).ok()) << n;
  }
  EXPECT_FALSE(DecodeLoadReport(bytes + "x").ok());
  report.groups[0].busiest[0].first = kv::kSlotCount;
  EXPECT_FALSE(DecodeLoadReport(EncodeLoadReport(report)).ok());
}

TEST(LoadReportsTest, OldWorkFadesAndAGroupWithOtherSlotsHasToSettle) {
  kv::ClusterMap map = kv::InitialClusterMap(
      *kv::ParseClusterFile("a:1\nb:1\nc:1\nd:1\ne:1\n", "test"));
  LoadReports reports;
  reports.Said(map, Report(7, 1000, 1));
  EXPECT_THAT(reports.Works(map), IsEmpty()) << "there is no such group";
  for (uint64_t i = 0; i < LoadReports::kReports; ++i) {
    ASSERT_TRUE(i == 0 || !reports.Works(map)[0].settled);
    reports.Said(map, Report(0, 1000, 1));
  }
  kv::GroupWork work = reports.Works(map)[0];
  EXPECT_TRUE(work.settled);
  EXPECT_DOUBLE_EQ(work.work, 1000);
  EXPECT_DOUBLE_EQ(work.reads, 250);
  EXPECT_DOUBLE_EQ(work.processors, 0.7);
  ASSERT_THAT(work.busiest, SizeIs(1));
  EXPECT_DOUBLE_EQ(work.busiest[0].second, 500);

  reports.Said(map, Report(0, 0, 2));
  EXPECT_GT(reports.Works(map)[0].work, 900);
  map.slots[5] = GroupId(1);
  reports.Said(map, Report(0, 400, 2));
  work = reports.Works(map)[0];
  EXPECT_FALSE(work.settled);
  EXPECT_DOUBLE_EQ(work.work, 400) << "of the slots that it has now";
  for (uint64_t i = 0; i < 20 * LoadReports::kReports; ++i) {
    reports.Said(map, Report(0, 0, 2));
  }
  work = reports.Works(map)[0];
  EXPECT_TRUE(work.settled);
  EXPECT_LT(work.work, 1);
  EXPECT_THAT(work.busiest, IsEmpty());
}

}  // namespace
}  // namespace kv739::server
