// What /readyz, gRPC health and systemd are told when servers come and go.
#include <gmock/gmock.h>

#include <filesystem>
#include <string>

#include "absl/random/random.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grpc/health/v1/health.grpc.pb.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/integration/probes.h"
#include "tests/support/process/notify_socket.h"

namespace kv739::test {
namespace {

class ReadinessProcessTest : public ClusterTest {
 protected:
  bool Ready(int server) {
    return HttpGet(cluster().http_port(server), "/readyz").ok();
  }
  bool GrpcServing(int server) {
    grpc::ClientContext context;
    SetDeadline(context);
    context.set_wait_for_ready(true);
    grpc::health::v1::HealthCheckResponse response;
    // The call fails while the server is joining.
    const grpc::Status status =
        grpc::health::v1::Health::NewStub(cluster().channel(server))
            ->Check(&context, {}, &response);
    return status.ok() &&
           response.status() == grpc::health::v1::HealthCheckResponse::SERVING;
  }
  bool LeaderTolerates(int failures) {
    return Eventually([&] {
      const int leader = cluster().WaitForLeader(0);
      return absl::StrContains(
          HttpGet(cluster().metrics_port(leader), "/metrics").value_or(""),
          absl::StrCat("kv739_group_failures_tolerated{group=\"0\"} ", failures,
                       "\n"));
    });
  }
  void ExpectToServeWhileNotReady(int server) {
    ExpectAliveAndNotReady(cluster(), server, "is stopping");
    EXPECT_TRUE(Eventually([&] { return !GrpcServing(server); }));
    const auto value = HttpGet(cluster().http_port(server), "/v1/kv/k");
    EXPECT_EQ(value.value_or(value.status().ToString()), "v");
    const auto response =
        Exchange(cluster().http_port(server),
                 "GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
    EXPECT_NE(response.value_or("").find("Connection: close"),
              std::string::npos);
  }
};

TEST_F(ReadinessProcessTest, AReplacementIsNotReadyBeforeItHasItsData) {
  const TempDir temp;
  const std::string path = temp.path() + "/notify";
  NotifySocket manager(path);
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.servers = 3,
       .settings = absl::StrCat(kTestSettings,
                                "snapshot: {send_bytes_per_s: 64KiB, entries: "
                                "100, trailing_entries: 10}\n"),
       .places = {{2, {.environment = {"NOTIFY_SOCKET=" + path}}}},
       .failed = ProgramFailed}));
  manager.WaitFor("READY=1\nSTATUS=serving");
  auto client = OpenClient();
  absl::BitGen random;  // incompressible, so that the snapshot takes seconds
  for (int i = 0; i < 300; ++i) {
    std::string value(1000, ' ');
    for (char& c : value) c = static_cast<char>(absl::Uniform(random, 48, 112));
    ASSERT_TRUE(client->Put(absl::StrCat(i), value).ok());
  }
  EXPECT_TRUE(LeaderTolerates(1));
  cluster().KillHard(2);
  EXPECT_TRUE(LeaderTolerates(0));
  std::filesystem::remove_all(cluster().data_dir(2));
  ASSERT_TRUE(cluster().Restart(2).ok());
  ASSERT_TRUE(Eventually([&] { return GrpcServing(2) || Ready(2); }));
  // It is needed for a majority at once.
  cluster().KillHard(0);
  manager.WaitFor("READY=1\nSTATUS=serving");
  EXPECT_TRUE(client->Put("after", "1").ok()) << cluster().LogTails();
}

TEST_F(ReadinessProcessTest, AStoppingServerKeepsServingForTheDelay) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(
      3, absl::StrCat(kTestSettings, "server.stop_delay_ms: 600000\n")));
  ASSERT_TRUE(OpenClient()->Put("k", "v").ok());
  cluster().Terminate(0);
  ExpectToServeWhileNotReady(0);
}

TEST_F(ReadinessProcessTest, AStopDelayMakesGrpcClientsReconnect) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(
      3, absl::StrCat(kTestSettings, "server.stop_delay_ms: 1000\n")));
  ASSERT_TRUE(Eventually([&] { return GrpcServing(0); }));
  EXPECT_TRUE(Eventually([&] {
    return cluster().channel(0)->GetState(false) == GRPC_CHANNEL_IDLE;
  }));
  EXPECT_TRUE(GrpcServing(0));
}

TEST_F(ReadinessProcessTest, ARemovedServerKeepsServingForTheDelay) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(
      4, absl::StrCat(kTestSettings, "server.stop_delay_ms: 600000\n")));
  ASSERT_TRUE(OpenClient()->Put("k", "v").ok());
  ASSERT_TRUE(cluster().RemoveServer(3).ok());
  ExpectToServeWhileNotReady(3);
}

TEST_F(ReadinessProcessTest, ARemovedServerIdlesAlsoAfterARestart) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(
      4, absl::StrCat(kTestSettings, "server.idle_when_removed: true\n")));
  ASSERT_TRUE(cluster().RemoveServer(3).ok());
  for (const bool restart : {false, true}) {
    ASSERT_TRUE(!restart || cluster().Restart(3).ok());
    ExpectAliveAndNotReady(cluster(), 3, "has left the cluster");
    cluster().Terminate(3);
    EXPECT_EQ(cluster().WaitExit(3), 0);
  }
}

}  // namespace
}  // namespace kv739::test
