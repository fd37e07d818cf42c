#include "server/membership/own_reports.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_format.h"
#include "kv/cluster/zone_layout.h"

namespace kv739::server {
namespace {

class OwnReportsTest : public ::testing::Test {
 protected:
  OwnReportsTest() {
    for (const char* host : {"a", "b", "c"}) {
      file_.servers.push_back({.address = {host, 50051}});
    }
    file_.servers[0].resp_port = 7000;
    map_ = kv::InitialClusterMap(file_);
    map_.feature_level = kv::kOldestLevel;
  }

  static std::string Id(size_t number) {
    return absl::StrFormat("%016d", number);
  }

  // Applies the reports of the first server, and returns their number.
  size_t Report(const std::vector<std::string>& listed) {
    const auto changes =
        OwnReports(map_, map_.nodes[0].id, file_, listed, machine_);
    for (const kv::DirectoryChange& change : changes) {
      const auto sent =
          kv::DecodeDirectoryChange(kv::EncodeDirectoryChange(change));
      const auto after = kv::ApplyDirectoryChange(&map_, sent.value());
      map_ = kv::DecodeClusterMap(kv::EncodeClusterMap(after.value())).value();
    }
    return changes.size();
  }

  kv::ClusterFile file_;
  kv::ClusterMap map_;
  std::string machine_;
};

TEST_F(OwnReportsTest, ThePortAndTheRevocationsAreStoredOnce) {
  EXPECT_EQ(Report({Id(2)}), 2u);
  EXPECT_EQ(map_.nodes[0].resp_port, 7000);
  EXPECT_EQ(Report({Id(2)}), 0u);
  EXPECT_EQ(Report({Id(1)}), 1u);
  EXPECT_THAT(map_.revocations, ::testing::ElementsAre(Id(1), Id(2)));
}

TEST_F(OwnReportsTest, NamesOnOneMachineAreOneHost) {
  EXPECT_EQ(kv::GroupsAtHostRisk(map_, "b"), 0u);
  machine_ = "b";
  EXPECT_EQ(Report({}), 2u);
  EXPECT_EQ(Report({}), 0u);
  EXPECT_EQ(kv::GroupsAtHostRisk(map_, "b"), 1u);
  machine_.clear();
  Report({});
  EXPECT_EQ(kv::GroupsAtHostRisk(map_, "b"), 0u);
}

TEST_F(OwnReportsTest, AServerThatItsFileLacksKeepsItsPort) {
  Report({});
  file_.servers.erase(file_.servers.begin());
  EXPECT_EQ(Report({}), 0u);
}

TEST_F(OwnReportsTest, NothingIsSentBeforeTheClusterOpens) {
  map_.feature_level = kv::kOldestLevel - 1;
  EXPECT_EQ(Report({Id(1)}), 0u);
}

TEST_F(OwnReportsTest, AListThatDoesNotFitIsNotSent) {
  std::vector<std::string> ids(kv::kMaxRevocations);
  for (size_t i = 0; i < ids.size(); ++i) ids[i] = Id(i);
  EXPECT_EQ(Report(ids), 2u);
  const std::vector<std::string> more = {Id(ids.size())};
  EXPECT_EQ(Report(more), 0u);
  EXPECT_FALSE(kv::ApplyDirectoryChange(&map_, kv::AddRevocations{more}).ok());
}

}  // namespace
}  // namespace kv739::server
