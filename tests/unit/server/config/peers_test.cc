// Clusters that are given by --peers: who this server is, and that all servers
// come to one cluster.
#include "server/config/peers.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/cluster/cluster_map.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

constexpr char kThree[] = "localhost:10001,localhost:10002,localhost:10003";

bool IsThisHost(const std::string& host) {
  return host == "localhost" || host == "127.0.0.1" || host == "container1";
}

std::vector<Peer> PeersOf(const std::string& text) {
  const auto peers = ParsePeers({text, "--peers"});
  EXPECT_TRUE(peers.ok()) << peers.status();
  return peers.value_or(std::vector<Peer>());
}

// An address, or an error.
std::string SelfOf(const std::string& peers, const SelfSaid& said) {
  const auto self = FindSelf(PeersOf(peers), "--peers", said, IsThisHost);
  if (self.ok()) return self->ToString();
  EXPECT_EQ(self.status().code(), absl::StatusCode::kInvalidArgument);
  return std::string(self.status().message());
}

SelfSaid Id(const std::string& id, const std::string& addr = "") {
  SelfSaid said;
  if (!id.empty()) said.id = {id, "--id"};
  if (!addr.empty()) said.addr = {addr, "--addr"};
  return said;
}

// "a:1 metrics=... http=..., ..."
std::string ClusterOf(const std::string& peers, const std::string& self) {
  const kv::Address address = *kv::Address::Parse(self);
  const auto file = ToClusterFile(PeersOf(peers), "--peers", &address);
  if (!file.ok()) return std::string(file.status().message());
  return absl::StrJoin(
      file->servers, ", ", [](std::string* out, const kv::ServerLine& line) {
        absl::StrAppend(out, line.address.ToString(), " ", line.metrics_port,
                        " ", line.http_port);
      });
}

TEST(Peers, AnIdIsAPositionOrAName) {
  EXPECT_EQ(SelfOf(kThree, Id("1")), "localhost:10001");
  EXPECT_EQ(SelfOf(kThree, Id("3")), "localhost:10003");
  EXPECT_EQ(SelfOf("n2@db2:1, n1@db1:1, n3@db3:1", Id("n1")), "db1:1");
  // A name, though it is a number.
  EXPECT_EQ(SelfOf("2@db2:1,1@db1:1,3@db3:1", Id("1")), "db1:1");
  EXPECT_EQ(SelfOf(kThree, Id("4")),
            "--id: 4 is not a server in --peers: --id must be a position in "
            "that list, from 1 to 3. Alternatively, give this server's address "
            "with --addr HOST:PORT");
  EXPECT_THAT(SelfOf(kThree, Id("0")), HasSubstr("0 is not a server"));
  EXPECT_THAT(SelfOf("n1@a:1,n2@b:1", Id("n3")),
              HasSubstr("its servers are n1, n2"));
  EXPECT_THAT(SelfOf(kThree, {}), HasSubstr("add --id"));
}

TEST(Peers, AServerThatItsOwnListLeavesOutSaysWhereItIs) {
  const std::string others = "n2@127.0.0.1:50052,n3@127.0.0.1:50053";
  EXPECT_EQ(SelfOf(others, Id("n1", ":50051")), "127.0.0.1:50051");
  EXPECT_EQ(SelfOf(others, Id("", ":50051")), "127.0.0.1:50051");
  EXPECT_EQ(SelfOf(others, Id("n1", "db1:50051")), "db1:50051");
  EXPECT_EQ(SelfOf("container2@container2:1,container3@container3:1",
                   Id("container1", ":1")),
            "container1:1");
  // Nobody knows what the others call this host.
  for (const char* far :
       {"n2@db2:1,n3@db3:1", "n2@127.0.0.1:1,n3@localhost:2"}) {
    EXPECT_THAT(SelfOf(far, Id("n1", ":50051")),
                HasSubstr("--addr: :50051 has no host name that other servers "
                          "can use to reach this server: use HOST:50051, or "))
        << far;
  }
}

TEST(Peers, TwoThingsThatNameTwoServersAreAnError) {
  EXPECT_EQ(SelfOf(kThree, Id("2", ":10002")), "localhost:10002");
  EXPECT_EQ(SelfOf(kThree, Id("2", ":10001")),
            "--addr: this server has port 10001 here, but is localhost:10002 "
            "according to --id 2 in --peers; use --bind to listen on a "
            "different address");
  SelfSaid said = Id("2");
  said.name = {"localhost:10003", "c.yaml:4:3"};
  EXPECT_EQ(SelfOf(kThree, said),
            "c.yaml:4:3: this server is localhost:10003 here, but "
            "localhost:10002 according to --id 2 in --peers");
}

TEST(Peers, WhatIsNoListIsRefused) {
  for (const auto& [text, what] :
       {std::pair{"", "the list of servers is empty"},
        {" , ", "the list of servers is empty"},
        {"a:1,b", "expected host:port"},
        {"a:1,@b:1", "an id is missing"},
        {"a:1,A:1", "a:1 is listed twice"},
        {"n1@a:1,n1@b:1", "two servers have the id n1"},
        {"n1@a:1,b:1", "give an id (ID@HOST:PORT) to all servers or to none"},
        {"a:1,n2@b:1",
         "give an id (ID@HOST:PORT) to all servers or to none"}}) {
    const auto peers = ParsePeers({text, "--peers"});
    EXPECT_THAT(std::string(peers.status().message()),
                HasSubstr(absl::StrCat("--peers: ", what)))
        << text;
  }
}

TEST(Peers, AllServersComeToOneCluster) {
  // As a cluster file with these lines in this order.
  const auto file = kv::ParseClusterFile(
      "localhost:10002\nlocalhost:10001\nlocalhost:10003\n", "file");
  const kv::Address self = file->servers[1].address;
  const auto cluster =
      ToClusterFile(PeersOf("localhost:10002,localhost:10001,localhost:10003"),
                    "--peers", &self);
  ASSERT_TRUE(cluster.ok()) << cluster.status();
  EXPECT_EQ(kv::InitialClusterMap(*cluster), kv::InitialClusterMap(*file));
  // Each knows the others.
  const std::string one = "db1:1 9090 8080, db2:1 9090 8080, db2:9 9091 8081";
  EXPECT_EQ(ClusterOf("db2:9,db1:1", "db2:1"), one);
  EXPECT_EQ(ClusterOf("db1:1,db2:1", "db2:9"), one);
  EXPECT_EQ(ClusterOf("db2:1,db2:9", "db1:1"), one);
}

TEST(Peers, PortsOfOneHostAreDifferent) {
  EXPECT_EQ(ClusterOf("a:8080,a:8081,a:9091", "a:8080"),
            "a:8080 9090 8082, a:8081 9092 8083, a:9091 9093 8084");
}

TEST(Peers, AClusterHasThreeServersAtLeast) {
  EXPECT_EQ(ClusterOf("a:1", "b:1"),
            "--peers: 2 servers including this one; a cluster needs 3 to 1024");
  EXPECT_EQ(ClusterOf("a:1,b:1", "b:1"),
            "--peers: 2 servers; a cluster needs 3 to 1024");
}

TEST(Peers, AddrSaysWhereToListen) {
  const kv::Address self{"localhost", 7};
  const auto bind = [&](const char* addr) {
    return BindFor({addr, "--addr"}, self).value_or("error");
  };
  EXPECT_EQ(bind("localhost:7"), "");
  EXPECT_EQ(bind(":7"), "::");
  EXPECT_EQ(bind("0.0.0.0:7"), "::");
  EXPECT_EQ(bind("[::]:7"), "::");
  EXPECT_EQ(bind("10.0.0.1:7"), "10.0.0.1");
  EXPECT_EQ(bind(":8"), "[::]:8");
  EXPECT_EQ(bind("10.0.0.1:8"), "10.0.0.1:8");
  EXPECT_EQ(bind("7"), "error");
}

}  // namespace
}  // namespace kv739::server
