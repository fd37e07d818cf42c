// S3 storage against a real SeaweedFS, if `weed` is on PATH.
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_split.h"
#include "client/backup/storages/open_storage.h"
#include "tests/support/ports.h"
#include "tests/support/process.h"
#include "tests/support/tcp.h"
#include "tests/unit/storages/storage_contract.h"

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

bool WaitUntil(const std::function<bool()>& holds) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::minutes(2);
  while (!holds()) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  return true;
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
    ASSERT_TRUE(WaitUntil([&] {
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
       "credentials": [{"accessKey": "user-id", "secretKey": "user/secret+"}]}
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

}  // namespace
}  // namespace kv739::backup
