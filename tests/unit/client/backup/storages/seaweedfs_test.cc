// S3 storage and the backup commands against a real SeaweedFS, if `weed` is on
// PATH.
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_split.h"
#include "client/backup/storages/open_storage.h"
#include "tests/support/process/cluster.h"
#include "tests/support/process/ports.h"
#include "tests/support/process/process.h"
#include "tests/support/process/tcp.h"
#include "tests/unit/client/backup/storages/storage_contract.h"

namespace kv739::backup {
namespace {

using absl::StatusCode;

std::string FindOnPath(const std::string& program) {
  const char* path = std::getenv("PATH");
  for (const auto directory :
       absl::StrSplit(path == nullptr ? "" : path, ':')) {
    std::string file = absl::StrCat(directory, "/", program);
    if (::access(file.c_str(), X_OK) == 0) return file;
  }
  return "";
}

// One server with the bucket "bucket". The user "backup" cannot create buckets.
class SeaweedFs {
 public:
  ~SeaweedFs() {
    process_.reset();
    for (int i = 0; i < kServiceCount; ++i) {  // no flag moves these
      ::unlink(absl::StrCat("/tmp/seaweedfs-", kServices[i], "-grpc-",
                            ports_[kServiceCount + i], ".sock")
                   .c_str());
    }
  }

  void Start(const std::string& program) {
    const std::string log = dir_.path() + "/log";
    process_ = test::Process::Start({Arguments(program), log, log}).value();
    ASSERT_TRUE(test::Eventually([&] {
      return !process_->running() || (test::Accepts(ports_[0]) && MakeBucket());
    })) << test::ReadFile(log);
    ASSERT_TRUE(process_->running()) << test::ReadFile(log);
  }

  std::string endpoint() const {
    return absl::StrCat("http://127.0.0.1:", ports_[0]);
  }

 private:
  static constexpr int kServiceCount = 4;
  static constexpr const char* kServices[] = {"s3", "master", "volume",
                                              "filer"};

  std::vector<std::string> Arguments(const std::string& program) const {
    const std::string& dir = dir_.path();
    test::WriteFile(dir + "/s3.json", R"({"identities": [
      {"name": "admin", "actions": ["Admin"],
       "credentials": [{"accessKey": "admin", "secretKey": "admin-secret"}]},
      {"name": "backup", "actions": ["Read", "Write", "List"],
       "credentials": [{"accessKey": "user-id", "secretKey": "user/secret+"}]},
      {"name": "reader", "actions": ["Read", "List"],
       "credentials": [{"accessKey": "reader-id", "secretKey": "read-only"}]}
    ]})");
    std::vector<std::string> arguments = {program,
                                          "server",
                                          "-dir=" + dir,
                                          "-ip=127.0.0.1",
                                          "-ip.bind=127.0.0.1",
                                          "-master.telemetry=false",
                                          "-master.volumeSizeLimitMB=256",
                                          "-volume.max=30",
                                          "-volume.minFreeSpace=0",
                                          "-filer.localSocket=" + dir + "/f",
                                          "-s3",
                                          "-s3.config=" + dir + "/s3.json",
                                          "-s3.localSocket=" + dir + "/s",
                                          "-s3.port.iceberg=0"};
    for (int i = 0; i < kServiceCount; ++i) {
      const std::string flag = absl::StrCat("-", kServices[i], ".port");
      arguments.push_back(absl::StrCat(flag, "=", ports_[i]));
      arguments.push_back(
          absl::StrCat(flag, ".grpc=", ports_[kServiceCount + i]));
    }
    return arguments;
  }

  bool MakeBucket() const {
    const auto result = test::RunCommand(
        {FindOnPath("curl"), "--fail", "--aws-sigv4", "aws:amz:us-east-1:s3",
         "--user", "admin:admin-secret", "--request", "PUT", "--header",
         "x-amz-content-sha256: UNSIGNED-PAYLOAD", endpoint() + "/bucket"});
    return result.ok() && result->code == 0;
  }

  const test::TempDir dir_;
  const test::Ports ports_{2 * kServiceCount};
  std::unique_ptr<test::Process> process_;
};

class SeaweedFsTest : public testing::Test {
 protected:
  void SetUp() override {
    const std::string program = FindOnPath("weed");
    if (program.empty()) GTEST_SKIP() << "weed is not on PATH";
    server_.Start(program);
  }
  std::unique_ptr<Storage> Open(const std::string& url) const {
    return OpenStorage(url, {.s3_endpoint = server_.endpoint()}).value();
  }

  const ScopedVariable no_proxy_{"no_proxy", "*"};
  const ScopedVariable key_id_{"AWS_ACCESS_KEY_ID", "user-id"};
  const ScopedVariable secret_{"AWS_SECRET_ACCESS_KEY", "user/secret+"};
  const ScopedVariable token_{"AWS_SESSION_TOKEN", nullptr};
  SeaweedFs server_;
};

TEST_F(SeaweedFsTest, KeepsTheContract) {
  ExpectStorageContract(*Open("s3://bucket"), 100);
  ExpectStorageContract(*Open("s3://bucket/plain"), kMaxFileBytes);
  ExpectStorageContract(*Open("s3://bucket/A b:c+ü/env=1&2"), 100);

  const auto storage = Open("s3://bucket/pages");
  std::vector<std::string> expected;
  for (int i = 1000; i < 2100; ++i) {
    const std::string name = absl::StrCat(i / 100, "/", i);
    ASSERT_EQ(storage->Put(name, "x"), absl::OkStatus());
    expected.push_back(name + ":1");
  }
  EXPECT_EQ(Listed(*storage), expected);
  EXPECT_EQ(Listed(*Open("s3://bucket/page")), std::vector<std::string>());
}

TEST_F(SeaweedFsTest, ExplainsAWrongBucketAndWrongCredentials) {
  const auto typo = Open("s3://typo/a");
  for (const absl::Status& status :
       {typo->Get("a").status(), typo->List().status(), typo->Delete("a")}) {
    EXPECT_TRUE(Fails(status, StatusCode::kFailedPrecondition, "NoSuchBucket"));
  }
  const ScopedVariable secret("AWS_SECRET_ACCESS_KEY", "wrong");
  const auto storage = Open("s3://bucket/a");
  for (const absl::Status& status :
       {storage->Get("a").status(), storage->List().status(),
        storage->Put("a", std::string(1 << 20, 'x')),
        storage->Put("a", std::string(16 << 20, 'x')), storage->Delete("a")}) {
    EXPECT_TRUE(Fails(status, StatusCode::kPermissionDenied,
                      "check the secret access key"));
  }
  const ScopedVariable key_id("AWS_ACCESS_KEY_ID", "nobody");
  EXPECT_TRUE(Fails(Open("s3://bucket/a")->List().status(),
                    StatusCode::kPermissionDenied, "check the access key ID"));
}

class SeaweedFsBackupTest : public SeaweedFsTest {
 protected:
  using Words = std::vector<std::string>;
  static constexpr char kUrl[] = "s3://bucket/main";

  static Words On(const test::Cluster& cluster, Words words) {
    words.insert(words.begin(), {test::CommandProgram(), "-c", cluster.config(),
                                 "--connect-timeout", "20000"});
    return words;
  }
  // A command that uses the encrypted backup.
  Words WithBackup(const test::Cluster& cluster, Words words) const {
    words.insert(words.end(), {kUrl, "--s3-endpoint", server_.endpoint(),
                               "--key-file", Path("key")});
    return On(cluster, std::move(words));
  }
  // With the permissions that the manual lists for reading.
  Words AsReader(const test::Cluster& cluster, Words words) const {
    words.insert(words.end(), {"--s3-credentials", Path("reader")});
    return WithBackup(cluster, std::move(words));
  }
  // Standard output, and standard error too if the exit status is not 0.
  static std::string Output(const Words& words, int status = 0) {
    const auto result = test::RunCommand(words, absl::Minutes(3));
    EXPECT_TRUE(result.ok()) << result.status();
    if (!result.ok()) return "";
    EXPECT_EQ(result->code, status) << testing::PrintToString(words) << "\n"
                                    << result->output << result->error;
    return result->output + (status == 0 ? "" : result->error);
  }
  std::string Path(const std::string& name) const {
    return dir_.path() + "/" + name;
  }

  void WriteFiles() const {
    test::WriteFile(Path("key"), std::string(64, '7') + "\n");
    test::WriteFile(Path("reader"),
                    "[default]\naws_access_key_id = reader-id\n"
                    "aws_secret_access_key = read-only\n");
    std::string keys = "key,value\n";
    for (int i = 0; i < 2000; ++i) {
      absl::StrAppend(&keys, "k", i, ",", std::string(i, 'v'), "\n");
    }
    test::WriteFile(Path("keys.csv"), keys);
  }

  // Follows until a change is in a restore point.
  void FollowAChange() {
    const std::string log = Path("follow.log");
    const auto follow =
        test::Process::Start(
            {WithBackup(source_, {"backup", "follow", "--point-every", "1s"}),
             log, log})
            .value();
    Output(On(source_, {"del", "k7"}));
    Output(On(source_, {"put", "later", "followed"}));
    Words words = AsReader(source_, {"backup", "history"});
    words.emplace_back("later");
    ASSERT_TRUE(test::Eventually([&] {
      const auto result = test::RunCommand(words);
      return result.ok() && absl::StrContains(result->output, "followed");
    })) << test::ReadFile(log);
    follow->Signal(SIGTERM);
    EXPECT_EQ(follow->Wait(test::kPatience), 0) << test::ReadFile(log);
  }

  const test::TempDir dir_;
  test::Cluster source_{{.servers = 3, .groups_per_five = 2}};
  test::Cluster target_{{.servers = 3, .groups_per_five = 3}};
};

TEST_F(SeaweedFsBackupTest, AnEncryptedBackupIsRestored) {
  using testing::HasSubstr;
  WriteFiles();
  ASSERT_EQ(source_.Start(), absl::OkStatus());
  Output(On(source_, {"import", "--format", "csv", Path("keys.csv")}));
  Output(WithBackup(source_, {"backup", "create"}));
  const auto storage = Open(kUrl);
  const std::string first_file = storage->List().value().at(0).name;
  Output(WithBackup(source_, {"backup", "create", "--keep-feed"}));
  ASSERT_NO_FATAL_FAILURE(FollowAChange());
  EXPECT_THAT(Output(AsReader(source_, {"backup", "verify"})),
              HasSubstr("in 2 chains"));

  const std::string first_chain = first_file.substr(0, first_file.find('/'));
  const Words list = AsReader(source_, {"backup", "list"});
  EXPECT_THAT(Output(list), HasSubstr(first_chain));
  ASSERT_TRUE(test::Eventually([&] {
    Output(WithBackup(source_, {"backup", "prune", "--keep", "1s"}));
    return absl::IsNotFound(storage->Get(first_file).status());
  }));
  EXPECT_THAT(Output(list), testing::Not(HasSubstr(first_chain)));

  ASSERT_EQ(target_.Start(), absl::OkStatus());
  EXPECT_THAT(Output(On(target_,
                        {"restore", kUrl, "--s3-endpoint", server_.endpoint()}),
                     1),
              HasSubstr("encrypted"));
  Output(AsReader(target_, {"restore"}));
  const auto contents = [](const test::Cluster& cluster) {
    const Words lines = absl::StrSplit(
        Output(On(cluster, {"export", "--format", "csv"})), '\n');
    return std::set<std::string>(lines.begin(), lines.end());
  };
  EXPECT_TRUE(contents(target_) == contents(source_));
  EXPECT_THAT(Output(On(target_, {"get", "later"})), HasSubstr("followed"));

  const std::string lost = storage->List().value().at(0).name;
  ASSERT_EQ(storage->Delete(lost), absl::OkStatus());
  EXPECT_THAT(Output(AsReader(source_, {"backup", "verify"}), 4),
              HasSubstr(lost));
}

}  // namespace
}  // namespace kv739::backup
