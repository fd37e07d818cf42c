// `kv739 export` and `kv739 import` between clusters of real servers.
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/integration/security/tls_cluster.h"

namespace kv739::test {
namespace {

class TransferTest : public ClusterTest {
 protected:
  using Data = std::map<std::string, std::string>;

  // Every byte, and what shells, CSV and JSON treat specially.
  static Data AwkwardData() {
    Data data = {{"-", "-"},
                 {"--", ""},
                 {"key", "value"},
                 {" a,b;\"c\"\t", "\r\n\n\r"},
                 {"\ufeffé😀", "\\n\\x00"},
                 {"base64", R"({"base64":"YQ=="})"},
                 {std::string(KV739_MAX_KEY, 'k'),
                  std::string(KV739_MAX_VALUE, '\xff')}};
    for (int byte = 0; byte < 256; ++byte) {
      const std::string one(1, static_cast<char>(byte));
      data["byte/" + one] = one;
      data["all"] += one;
    }
    return data;
  }
  static CommandResult Kv739(const std::string& config,
                             std::vector<std::string> words) {
    words.insert(words.begin(), {CommandProgram(), "-c", config,
                                 "--connect-timeout", "20000"});
    absl::StatusOr<CommandResult> result = RunCommand(words, kPatience);
    EXPECT_TRUE(result.ok()) << result.status();
    return result.value_or(CommandResult{-1});
  }
  static void Store(const std::string& config, const Data& data) {
    const auto client = Client::Open(config, 20'000);
    ASSERT_TRUE(client.ok()) << client.status();
    for (const auto& [key, value] : data) {
      ASSERT_TRUE((*client)->Put(key, value).ok());
    }
  }
  // Imports `text` into the running cluster, checks it, and deletes it again.
  void ExpectImported(const std::string& text, const Data& data) {
    const std::string path = cluster().dir() + "/import";
    WriteFile(path, text);
    const CommandResult result = Kv739(cluster().config(), {"import", path});
    EXPECT_EQ(result.code, kOk);
    EXPECT_EQ(result.error, absl::StrCat("imported ", data.size(), " keys\n"));
    const std::unique_ptr<Client> client = OpenClient();
    for (const auto& [key, value] : data) {
      ASSERT_TRUE(client->Delete(key).seen == Stored(value)) << key;
    }
  }
};

TEST_F(TransferTest, AnExportIsImportedByteForByte) {
  ASSERT_NO_FATAL_FAILURE(StartClusterWith(
      {.servers = 3, .groups_per_five = 2, .failed = ProgramFailed}));
  const Data data = AwkwardData();
  ASSERT_NO_FATAL_FAILURE(Store(cluster().config(), data));
  std::vector<std::string> files;
  for (const std::vector<std::string>& words :
       {std::vector<std::string>{"export"},
        {"export", "--format", "csv", "--base64"},
        {"--json", "scan"}}) {
    const CommandResult result = Kv739(cluster().config(), words);
    ASSERT_EQ(result.code, kOk) << result.error;
    files.push_back(result.output);
  }
  EXPECT_EQ(
      Kv739(cluster().config(), {"export", "--prefix", "ke", "--format", "csv"})
          .output,
      "key,value,ttl_ms,expires_unix_ms\r\n\"key\",\"value\",\"\",\"\"\r\n");

  cluster().KillHardAll();
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  for (const std::string& file : files) ExpectImported(file, data);
}

TEST_F(TransferTest, EveryFormatKeepsTheTimeToLive) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  const std::string config = cluster().config();
  ASSERT_TRUE(Eventually([&] {
    return Kv739(config, {"set", "brief", "1", "--ttl", "1h"}).code == kOk;
  }));
  ASSERT_EQ(Kv739(config, {"set", "lasting", "2"}).code, kOk);
  ASSERT_TRUE(cluster().WaitForEqualReplicas(cluster().only_group()).ok());

  const std::string path = cluster().dir() + "/import";
  for (const std::vector<std::string>& words :
       {std::vector<std::string>{"export"},
        {"export", "--format", "csv"},
        {"export", "--stale", "--server",
         cluster().address(cluster().WaitForLeader(cluster().only_group()))},
        {"--json", "scan"}}) {
    WriteFile(path, Kv739(config, words).output);
    ASSERT_EQ(Kv739(config, {"del", "--all", "--yes"}).code, kOk);
    std::vector<std::string> load = {"import", path};
    if (words.size() == 1) load.emplace_back("--if-absent");
    EXPECT_EQ(Kv739(config, load).error, "imported 2 keys\n");
    EXPECT_THAT(Kv739(config, {"ttl", "brief"}).output,
                ::testing::MatchesRegex("(1h|5[0-9]m.*)\n"));
    EXPECT_EQ(Kv739(config, {"ttl", "lasting"}).output, "off\n");
  }
}

TEST_F(TransferTest, ASurvivorWithTlsRefillsANewCluster) {
  const Certificates certificates;
  certificates.Make({"server", "localhost", "127.0.0.1"});
  certificates.Make({"user", "admin", "--role", "admin"});
  certificates.Make({"user", "other", "--prefix", "other/"});
  const TlsFiles admin = certificates.Of("admin");
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.servers = 3,
                        .settings = certificates.Settings("require"),
                        .credentials = CredentialsOf(admin),
                        .failed = ProgramFailed}));
  const Data data = AwkwardData();
  const std::string config = WithTls(cluster().config(), admin);
  ASSERT_NO_FATAL_FAILURE(Store(config, data));
  ASSERT_TRUE(cluster().WaitForEqualReplicas(cluster().only_group()).ok());
  cluster().KillHard(0);
  cluster().KillHard(1);

  const auto of = [this](int server) {
    return std::vector<std::string>{"export", "--stale", "--server",
                                    cluster().address(server)};
  };
  EXPECT_EQ(Kv739(config, of(0)).code, kUnreachable);
  EXPECT_EQ(
      Kv739(WithTls(cluster().config(), certificates.Of("other")), of(2)).code,
      kNo);
  const CommandResult saved = Kv739(config, of(2));
  ASSERT_EQ(saved.code, kOk) << saved.error;

  cluster().KillHardAll();
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  ExpectImported(saved.output, data);
}

TEST_F(TransferTest, AServerWithSomeOfTheSlotsSaysWhichItLacks) {
  // It must not fetch them from other servers, even if that is its default.
  ASSERT_NO_FATAL_FAILURE(StartCluster(
      10, absl::StrCat(kTestSettings, "server:\n  forward_grpc: true\n")));
  Data data;
  for (int i = 0; i < 50; ++i) data[absl::StrCat("k", i)] = "v";
  ASSERT_NO_FATAL_FAILURE(Store(cluster().config(), data));
  ASSERT_EQ(cluster().groups().size(), 2u);
  std::string all;
  for (const auto& [group, members] : cluster().groups()) {
    ASSERT_TRUE(cluster().WaitForEqualReplicas(group).ok());
    const CommandResult part =
        Kv739(cluster().config(), {"--json", "export", "--stale", "--server",
                                   cluster().address(members.front())});
    ASSERT_EQ(part.code, kDegraded) << part.error;
    EXPECT_NE(nlohmann::json::parse(part.error)["missing_slots"], "");
    const size_t last_line = part.output.rfind(R"({"error":)");
    ASSERT_NE(last_line, std::string::npos);
    all += part.output.substr(0, last_line);
  }
  ExpectImported(all, data);
}

}  // namespace
}  // namespace kv739::test
