// Servers that are told of each other by flags or by a file of their own, as
// those of other stores are, and form one cluster.
#include <signal.h>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {
namespace {

class NoClusterFileTest : public ClusterTest {
 protected:
  static std::string Key(int i) { return absl::StrCat("key", i); }
  // What was written through server `writer`.
  void GetThrough(int server, int writer) {
    grpc::ClientContext context;
    SetDeadline(context);
    v1::GetRequest get;
    get.set_forward(true);
    get.set_key(Key(writer));
    v1::GetResponse got;
    const grpc::Status status =
        cluster().KeyValueStub(server)->Get(&context, get, &got);
    EXPECT_TRUE(status.ok()) << server << ": " << status.error_message();
    EXPECT_EQ(got.value(), absl::StrCat("by ", cluster().address(writer)));
  }
  // A write through each server, and reads of all through each.
  void PutAndGetThroughEach() {
    for (int i = 0; i < cluster().size(); ++i) {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::PutRequest put;
      put.set_forward(true);
      put.set_key(Key(i));
      put.set_value(absl::StrCat("by ", cluster().address(i)));
      v1::WriteResponse written;
      const grpc::Status status =
          cluster().KeyValueStub(i)->Put(&context, put, &written);
      EXPECT_TRUE(status.ok()) << i << ": " << status.error_message();
    }
    for (int i = 0; i < cluster().size(); ++i) {
      for (int k = 0; k < cluster().size(); ++k) GetThrough(i, k);
    }
  }
};

std::vector<std::string> PortFlags(const Cluster& cluster, int i) {
  return {"-metrics-port", absl::StrCat(cluster.metrics_port(i)), "-http-port",
          absl::StrCat(cluster.http_port(i))};
}

TEST_F(NoClusterFileTest, FiveServersWithIdsAndPeers) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.tell =
           [](const Cluster& cluster, int i) {
             std::string peers;
             for (int k = 0; k < cluster.size(); ++k) {
               absl::StrAppend(&peers, k == 0 ? "" : ",", cluster.address(k));
             }
             std::vector<std::string> flags = PortFlags(cluster, i);
             flags.insert(flags.end(),
                          {"-id", absl::StrCat(i + 1), "-peers", peers});
             return flags;
           },
       .failed = ProgramFailed}));
  PutAndGetThroughEach();
  const int leader = cluster().WaitForLeader(cluster().only_group());
  ASSERT_GE(leader, 0);
  cluster().KillHard(leader);
  ASSERT_TRUE(cluster().Restart(leader).ok());
  ASSERT_TRUE(Eventually([&] { return cluster().Status(leader).ok(); }));
  PutAndGetThroughEach();
}

// Each names the others alone, in an order of its own.
TEST_F(NoClusterFileTest, ThreeServersWithFilesOfTheirOwn) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.servers = 3,
       .extra = 1,
       .tell =
           [](const Cluster& cluster, int i) {
             const std::string path = absl::StrCat(cluster.dir(), "/own", i);
             std::string text = absl::StrCat(
                 "httpAddr: \"127.0.0.1:", cluster.http_port(i), "\"\n",
                 "metrics: {port: ", cluster.metrics_port(i), "}\n",
                 "raft:\n  nodeID: node", i, "\n  bindAddr: \"",
                 cluster.address(i),
                 "\"\n  logLevel: debug\n  snapshotThreshold: 1024\npeers:\n");
             for (int k = 1; k < cluster.size(); ++k) {
               const int other = (i + k) % cluster.size();
               absl::StrAppend(&text, "  - node", other, "@",
                               cluster.address(other), "\n");
             }
             // The first has a second way in.
             if (i == 0)
               absl::StrAppend(&text, "rpcAddr: ", cluster.address(3), "\n");
             WriteFile(path, text);
             return std::vector<std::string>{"--config", path};
           },
       .failed = ProgramFailed}));
  PutAndGetThroughEach();
  GetThrough(3, 1);
}

}  // namespace
}  // namespace kv739::test
