// Programs that know one server by its address, and what they can do while most
// servers are away.
#include <ctime>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "tests/integration/cluster/cluster_test.h"

namespace kv739::test {
namespace {

class ConnectingTest : public ClusterTest {
 protected:
  static CommandResult Kv739(const std::string& config,
                             std::vector<std::string> words) {
    words.insert(words.begin(), {CommandProgram(), "-c", config});
    auto result = RunCommand(words, kPatience);
    if (result.ok()) return *result;
    ADD_FAILURE() << result.status().message();
    return {.code = -1000};
  }
};

TEST_F(ConnectingTest, OneAddressInsteadOfAClusterFile) {
  ASSERT_NO_FATAL_FAILURE(StartCluster());
  // The servers call themselves by numbers.
  const std::string name = absl::StrCat("localhost:", cluster().port(1));
  for (const std::string& config : {cluster().address(3), name}) {
    CommandResult result = Kv739(config, {"put", "k", config});
    EXPECT_EQ(result.code, 0) << result.error;
    result = Kv739(config, {"get", "k"});
    EXPECT_EQ(result.output, config + "\n") << result.error;
    result = Kv739(config, {"status", "--json"});
    EXPECT_EQ(result.code, 0) << result.error;
    for (int i = 0; i < cluster().size(); ++i) {
      EXPECT_THAT(result.output, ::testing::HasSubstr(cluster().address(i)));
    }
  }
  EXPECT_EQ(kv739_ping(name.c_str(), 20'000), KV739_OK) << kv739_last_error();

  kv739_options options = {};
  options.struct_size = sizeof options;
  options.timeout_ms = 20'000;
  kv739_client* client = nullptr;
  ASSERT_EQ(kv739_open(name.c_str(), &options, &client), KV739_OK);
  ASSERT_EQ(kv739_client_get(client, "k", 1, 0, nullptr), 0);
  // A follower learns of the last commit only with the next heartbeat.
  ASSERT_TRUE(cluster().WaitForEqualReplicas(0).ok());
  // One server is left: it has no majority, and its state all the same.
  for (int i = 0; i < cluster().size(); ++i) {
    if (i != 1) cluster().KillHard(i);
  }
  EXPECT_LT(kv739_client_get(client, "k", 1, 1000, nullptr), 0);
  kv739_result* result = nullptr;
  EXPECT_EQ(kv739_client_get_stale(client, "k", 1, 0, &result), 0)
      << kv739_last_error();
  EXPECT_EQ(kv739_result_value(result, nullptr), name);
  EXPECT_EQ(kv739_result_server(result), name) << "as it was reached";
  kv739_result_free(result);
  kv739_close(client);
  EXPECT_EQ(kv739_ping(name.c_str(), 1000), KV739_E_TIMEOUT);

  cluster().KillHardAll();
  EXPECT_EQ(kv739_ping(name.c_str(), 0), KV739_E_UNAVAILABLE);
  const CommandResult down = Kv739(name, {"get", "k"});
  EXPECT_EQ(down.code, 3);
  EXPECT_THAT(down.error, ::testing::HasSubstr("within 1000 ms"));
  EXPECT_THAT(down.error, ::testing::HasSubstr(name));
}

// It waits at the sockets, where no answer comes in these cases.
TEST_F(ConnectingTest,
       ACallerAloneGetsCompanyMeetsItsDeadlineAndLosesItsServer) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  const std::unique_ptr<Client> client = OpenClient();
  ASSERT_TRUE(client->Put("k", "v").ok());
  const auto get_alone = [&] {
    for (int i = 0; i < 100; ++i) ASSERT_EQ(client->Get("k").code, 0);
  };
  for (int round = 0; round < 20; ++round) {
    get_alone();
    std::thread company(get_alone);
    get_alone();
    company.join();
  }

  get_alone();
  std::thread::id called_on;
  ASSERT_EQ(kv739_client_get_async(
                client->handle(), "k", 1, 0,
                [](void* context, int, const kv739_result*) {
                  *static_cast<std::thread::id*>(context) =
                      std::this_thread::get_id();
                },
                &called_on),
            KV739_OK);
  get_alone();
  ASSERT_EQ(kv739_flush(client->handle(), 0), KV739_OK);
  EXPECT_NE(called_on, std::thread::id());
  EXPECT_NE(called_on, std::this_thread::get_id());

  for (int i = 0; i < cluster().size(); ++i) cluster().Pause(i);
  const auto work = [] {
    timespec time = {};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return absl::DurationFromTimespec(time);
  };
  const absl::Duration before = work();
  EXPECT_EQ(client->Get("k", 400).code, KV739_E_TIMEOUT);
  EXPECT_LT(work() - before, absl::Milliseconds(100)) << "it does not sleep";
  for (int i = 0; i < cluster().size(); ++i) cluster().Resume(i);
  get_alone();
  cluster().KillHard(cluster().WaitForLeader(cluster().only_group()));
  get_alone();
}

}  // namespace
}  // namespace kv739::test
