// Which cluster a program means: places where files are looked for, files, and
// addresses in their stead.
#include "kv/cluster/find_cluster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

using ::testing::HasSubstr;

class FindClusterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string path = ::testing::TempDir() + "/find_cluster_test.XXXXXX";
    dir_ = mkdtemp(path.data());
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }

  std::string Write(const std::string& name, const std::string& text) const {
    const std::filesystem::path file = std::filesystem::path(dir_) / name;
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file) << text;
    return file.string();
  }

  std::string dir_;
};

GetEnv Environment(std::map<std::string, std::string> variables) {
  return [variables = std::move(variables)](const char* name) {
    const auto found = variables.find(name);
    return found == variables.end() ? nullptr : found->second.c_str();
  };
}

std::string Addresses(const absl::StatusOr<ClusterFile>& cluster) {
  if (!cluster.ok()) return std::string(cluster.status().message());
  std::string all;
  for (const ServerLine& server : cluster->servers) {
    absl::StrAppend(&all, server.address.ToString(), " ");
  }
  return all;
}

TEST_F(FindClusterTest, PlacesInTheirOrder) {
  const std::string home = Write("home/.config/kv739/config", "x");
  const std::string xdg = Write("xdg/kv739/config", "x");
  std::map<std::string, std::string> variables;
  const auto none = FindCluster("", Environment(variables));
  if (!std::filesystem::exists("/etc/kv739/config") &&
      !std::filesystem::exists("/etc/kv739/cluster.conf")) {
    EXPECT_TRUE(absl::IsNotFound(none.status()));
    EXPECT_THAT(
        std::string(none.status().message()),
        HasSubstr("./config, /etc/kv739/config, /etc/kv739/cluster.conf"));
  }
  variables["HOME"] = dir_ + "/home";
  EXPECT_EQ(*FindCluster("", Environment(variables)), home);
  variables["XDG_CONFIG_HOME"] = dir_ + "/xdg";
  EXPECT_EQ(*FindCluster("", Environment(variables)), xdg);
  variables["KV739_CONFIG"] = "named";
  EXPECT_EQ(*FindCluster("", Environment(variables)), "named");
  EXPECT_EQ(*FindCluster("given", Environment(variables)), "given");
}

TEST_F(FindClusterTest, AddressesInsteadOfAFile) {
  EXPECT_EQ(Addresses(LoadCluster("localhost:50051")), "localhost:50051 ");
  EXPECT_EQ(Addresses(LoadCluster("DB1:1, 10.0.0.2:2,[::1]:3,http://db4:4/")),
            "db1:1 10.0.0.2:2 [::1]:3 db4:4 ");
  EXPECT_EQ(Addresses(LoadCluster("db1:1,db2:1,db1:1")), "db1:1 db2:1 ");
  // The usual port of the metrics is a port as any other.
  EXPECT_EQ(Addresses(LoadCluster("db1:9090")), "db1:9090 ");
  std::string many = "db0:1";
  for (int i = 1; i < 1000; ++i) absl::StrAppend(&many, ",db", i, ":1");
  EXPECT_EQ(LoadCluster(many)->servers.size(), 1000u)
      << "though no file could have such a name";
}

TEST_F(FindClusterTest, AHostWithoutAPortHasTheDefault) {
  EXPECT_EQ(Addresses(LoadCluster("localhost")), "localhost:50051 ");
  EXPECT_EQ(Addresses(LoadCluster("[::1]")), "[::1]:50051 ");
  EXPECT_EQ(Addresses(LoadCluster("db1,db2:7,http://10.0.0.3/")),
            "db1:50051 db2:7 10.0.0.3:50051 ");
}

TEST_F(FindClusterTest, AFileWinsOverAddressesOfTheSameText) {
  const std::string file = Write("db1:50051", "db2:50051\n");
  const std::filesystem::path before = std::filesystem::current_path();
  std::filesystem::current_path(dir_);
  EXPECT_EQ(Addresses(LoadCluster("db1:50051")), "db2:50051 ");
  std::ofstream(file) << "db2";
  EXPECT_EQ(Addresses(LoadCluster("db1:50051")),
            "db1:50051:1:1: expected host:port, found \"db2\"");
  std::filesystem::current_path(before);
}

TEST_F(FindClusterTest, ErrorsNameBothReadings) {
  const auto wrong = LoadCluster("db1:50051,db2:5005x");
  EXPECT_TRUE(absl::IsNotFound(wrong.status()));
  EXPECT_EQ(
      wrong.status().message(),
      "db1:50051,db2:5005x: No such file or directory; it is not a valid list "
      "of server addresses either: port \"5005x\" is not in 1..65535");
  for (const char* bad : {"nobody.conf", "no/file", "50051", "db1:1,", ",",
                          "db1:1 db2:1", "http://db1:1/x", "db1:0", "::1:5"}) {
    EXPECT_THAT(Addresses(LoadCluster(bad)),
                HasSubstr("; it is not a valid list"))
        << bad;
  }
  EXPECT_THAT(Addresses(LoadCluster(dir_)),
              ::testing::Not(HasSubstr("; it is not")))
      << "a folder is there";
}

}  // namespace
}  // namespace kv739::kv
