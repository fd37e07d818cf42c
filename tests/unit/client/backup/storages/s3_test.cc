// S3 storage against a mock, with every kind of failure.
#include <chrono>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/backup/storages/open_storage.h"
#include "client/backup/storages/s3_storage.h"
#include "tests/support/process/ports.h"
#include "tests/support/process/process.h"
#include "tests/unit/client/backup/storages/mock_s3.h"
#include "tests/unit/client/backup/storages/storage_contract.h"

namespace kv739::backup {
namespace {

using absl::StatusCode;
using Lines = std::vector<std::string>;

class S3StorageTest : public testing::Test {
 protected:
  std::unique_ptr<Storage> Open(const std::string& location = "bucket/p") {
    return OpenS3Storage(location, options_, limits_).value();
  }
  void WriteCredentials(const std::string& text) {
    options_.s3_credentials_file = dir_.path() + "/credentials";
    test::WriteFile(options_.s3_credentials_file, text);
  }
  static std::string Profile(const std::string& name,
                             const std::string& secret) {
    return absl::StrCat(
        "[", name, "]\r\n# a comment\r\naws_access_key_id=", MockS3::kKeyId,
        "\r\naws_secret_access_key = ", secret, " \r\n");
  }

  const ScopedVariable no_proxy_{"no_proxy", "*"};
  const ScopedVariable key_id_{"AWS_ACCESS_KEY_ID", MockS3::kKeyId};
  const ScopedVariable secret_{"AWS_SECRET_ACCESS_KEY", MockS3::kSecret};
  const ScopedVariable token_{"AWS_SESSION_TOKEN", nullptr};
  const ScopedVariable profile_{"AWS_PROFILE", nullptr};
  const test::TempDir dir_;
  MockS3 mock_;
  StorageOptions options_{.s3_endpoint = mock_.Endpoint()};
  S3Limits limits_{.attempts = 4, .first_pause = std::chrono::milliseconds(1)};
};

TEST_F(S3StorageTest, KeepsTheContractOnOneConnection) {
  mock_.Store("a b+ü&=2/other", "x");
  options_.s3_endpoint += "/";
  const auto storage = OpenStorage("s3://bucket//a b+ü&=/", options_).value();
  EXPECT_EQ(storage->url(), "s3://bucket/a b+ü&=");
  ExpectStorageContract(*storage, 3 << 20);
  EXPECT_EQ(mock_.connections(), 3) << "ListFirst() has one for each folder";
}

TEST_F(S3StorageTest, KeepsTheContractWithAVirtualHostAndAToken) {
  const ScopedVariable token("AWS_SESSION_TOKEN", "a/token=\n");
  mock_.Require(MockS3::kSecret, "a/token=");
  options_.s3_endpoint = mock_.Endpoint("localhost");
  options_.s3_virtual_host = true;
  ExpectStorageContract(*Open("bucket"), 100);
}

TEST_F(S3StorageTest, UsesAConnectionForEachFileOfABatch) {
  mock_.Store("p/a", "1");
  mock_.Store("p/b", "2");
  const auto storage = Open();
  EXPECT_EQ(storage->GetMany({"a", "missing", "b"}),
            (std::map<std::string, std::string>{{"a", "1"}, {"b", "2"}}));
  mock_.Script(MockS3::Error(403, "AccessDenied"));
  EXPECT_TRUE(absl::IsPermissionDenied(storage->DeleteMany({"a", "b"})));
  EXPECT_TRUE(storage->DeleteMany({"a", "missing", "b"}).ok());
  EXPECT_EQ(mock_.connections(), 3);
  EXPECT_EQ(Listed(*storage), Lines());
}

TEST_F(S3StorageTest, ChecksTheCertificate) {
  const test::Issued ca = test::IssueRoot("ca");
  const test::Issued certificate = test::Issue(ca, {.name = "s3"});
  MockS3 secure(&certificate);
  options_.s3_endpoint = secure.Endpoint();
  EXPECT_TRUE(
      Fails(Open()->Put("a", "x"), StatusCode::kFailedPrecondition, "--s3-ca"));
  EXPECT_EQ(secure.requests(), 0);
  options_.s3_ca_file = dir_.path() + "/ca.pem";
  test::WriteFile(options_.s3_ca_file, ca.certificate);
  ExpectStorageContract(*Open(), 100);
}

TEST_F(S3StorageTest, ListsInPagesAndReportsForeignObjects) {
  for (const char* key : {"p/", "p/a/", "p/a/1", "p/a/2", "p/a/deep/1",
                          "p/a/deep/2", "p/Photos/1", "p/x<&\x1b", "pq/1"}) {
    mock_.Store(key, "x");
  }
  EXPECT_EQ(Listed(*Open()),
            Lines({"Photos/:0", "a/1:1", "a/2:1", "a/deep/:0", "x<&?:1"}));
  EXPECT_EQ(mock_.requests(), 3);
  EXPECT_EQ(Open()->ListAfter("a/").value().size(), 3);
}

TEST_F(S3StorageTest, DoesNotListAHugeForeignBucket) {
  mock_.SetPageSize(1000);
  for (int i = 0; i < 20'000; ++i) mock_.Store(absl::StrCat("Photos/", i), "");
  EXPECT_TRUE(Fails(Open("bucket")->List().status(),
                    StatusCode::kFailedPrecondition, "such as Photos/"));
  EXPECT_EQ(mock_.requests(), 11);
}

TEST_F(S3StorageTest, ABadListingIsNeverAShortOne) {
  const std::string begin = "<ListBucketResult><IsTruncated>";
  const std::string last = begin + "false</IsTruncated>";
  const std::string more = begin + "true</IsTruncated>";
  const std::string end = "</ListBucketResult>";
  std::string deep;
  for (int i = 0; i < 500'000; ++i) deep += "<a>";
  for (const std::string& body :
       {std::string(), std::string("<html>Welcome</html>"), last, more + end,
        absl::StrCat(last, "<Contents><Key>p/a</Key></Contents>", end),
        absl::StrCat(last, "<Contents><Key>q/a</Key><Size>1</Size></Contents>",
                     end),
        deep, std::string(9 << 20, ' ')}) {
    mock_.Script(MockS3::Http(200, body));
    EXPECT_TRUE(Fails(Open()->List().status(), StatusCode::kFailedPrecondition,
                      "--s3-endpoint"))
        << body.substr(0, 200);
  }
  const std::string token = "<NextContinuationToken>1</NextContinuationToken>";
  mock_.Script(MockS3::Http(200, more + token + end), 2);
  EXPECT_TRUE(Fails(Open()->List().status(), StatusCode::kFailedPrecondition,
                    "never ends"));
}

TEST_F(S3StorageTest, RetriesWhatMayPass) {
  const MockS3::Reply cut = {"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut",
                             true};
  for (const MockS3::Reply& reply :
       {MockS3::Error(503, "SlowDown"), MockS3::Http(502, "<html>"),
        MockS3::Http(500, std::string(1 << 20, 'x')), MockS3::Http(429, ""),
        MockS3::Error(400, "BadDigest"), MockS3::Reply{"", true}, cut}) {
    SCOPED_TRACE(reply.bytes.substr(0, 100));
    const auto storage = Open();
    mock_.Script(reply, 3);
    EXPECT_EQ(storage->Put("a", "whole"), absl::OkStatus());
    mock_.Script(reply, 3);
    EXPECT_EQ(Fetched(*storage, "a"), "whole");
    mock_.Script(reply, 3);
    EXPECT_EQ(Listed(*storage), Lines({"a:5"}));
    mock_.Script(reply, 3);
    EXPECT_EQ(storage->Delete("a"), absl::OkStatus());
    EXPECT_EQ(Listed(*storage), Lines());
  }
}

TEST_F(S3StorageTest, RetriesAreBoundedAndPausesGrow) {
  mock_.Script(MockS3::Error(503, "SlowDown"), 100);
  limits_.first_pause = std::chrono::milliseconds(40);
  const auto start = std::chrono::steady_clock::now();
  EXPECT_TRUE(Fails(Open()->Put("a", ""), StatusCode::kUnavailable,
                    "s3://bucket/p/a (4 attempts)"));
  EXPECT_GE(std::chrono::steady_clock::now() - start,
            std::chrono::milliseconds(20 + 40 + 80));
  EXPECT_EQ(mock_.requests(), 4);
  limits_.retry_window = {};
  EXPECT_TRUE(
      Fails(Open()->Put("a", ""), StatusCode::kUnavailable, "503 SlowDown"));
  EXPECT_EQ(mock_.requests(), 5);
}

TEST_F(S3StorageTest, AStalledTransferIsGivenUp) {
  mock_.Script({"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"});
  limits_.stall_seconds = 1;
  limits_.attempts = 1;
  EXPECT_TRUE(
      Fails(Open()->Get("a").status(), StatusCode::kUnavailable, "stalled"));
}

TEST_F(S3StorageTest, ATimeoutEndsStallsAndRetries) {
  mock_.Script({"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"});
  options_.timeout_ms = 500;
  const auto storage = OpenStorage("s3://bucket/p", options_).value();
  EXPECT_TRUE(
      Fails(storage->Get("a").status(), StatusCode::kUnavailable, "stalled"));
  EXPECT_EQ(mock_.requests(), 1);
}

TEST_F(S3StorageTest, AStopEndsPausesAndStalls) {
  int polls = 0;
  options_.stop_retrying = [&] { return ++polls > 1; };
  limits_.first_pause = std::chrono::hours(1);
  limits_.stall_seconds = 3600;
  mock_.Script(MockS3::Http(503, ""));
  EXPECT_TRUE(Fails(Open()->Put("a", ""), StatusCode::kCancelled, "stopped"));
  mock_.Script({});
  EXPECT_TRUE(Fails(Open()->Put("a", ""), StatusCode::kCancelled, "stopped"));
  EXPECT_EQ(mock_.requests(), 2);
}

TEST_F(S3StorageTest, PermanentErrorsSayWhatToDo) {
  const MockS3 other;
  const struct {
    MockS3::Reply reply;
    StatusCode code;
    const char* text;
  } cases[] = {
      {MockS3::Http(307, "", "Location: " + other.Endpoint() + "/\r\n"),
       StatusCode::kFailedPrecondition, "redirects are not followed"},
      {MockS3::Http(301, "", "X-Amz-Bucket-Region: eu-west-1\r\n"),
       StatusCode::kFailedPrecondition, "--s3-region eu-west-1"},
      {MockS3::Error(400, "AuthorizationHeaderMalformed",
                     "<Region>eu-west-2</Region>"),
       StatusCode::kFailedPrecondition, "--s3-region eu-west-2"},
      {MockS3::Error(403, "RequestTimeTooSkewed"),
       StatusCode::kPermissionDenied, "RequestTimeTooSkewed; the clocks"},
      {MockS3::Error(403, "AccessDenied"), StatusCode::kPermissionDenied,
       "s3:GetObject"},
      {MockS3::Error(403, "InvalidAccessKeyId",
                     absl::StrCat("<Message>\x1b", MockS3::kKeyId, " ",
                                  MockS3::kSecret, "</Message>")),
       StatusCode::kPermissionDenied, "(?*** ***); check the access key ID"},
      {MockS3::Http(507, ""), StatusCode::kResourceExhausted, "quota"},
      {MockS3::Http(404, "<html>Not found</html>"),
       StatusCode::kFailedPrecondition, "--s3-endpoint"},
      {{"SSH-2.0-Mock\r\n", true}, StatusCode::kFailedPrecondition, "port"},
      {{"HTTP/1.1 200 OK\r\nContent-Length: 67108865\r\n\r\nx"},
       StatusCode::kDataLoss,
       "s3://bucket/p/a is corrupt"},
  };
  for (const auto& each : cases) {
    const int before = mock_.requests();
    mock_.Script(each.reply);
    EXPECT_TRUE(Fails(Open()->Get("a").status(), each.code, each.text));
    EXPECT_EQ(mock_.requests(), before + 1) << each.text;
  }
  EXPECT_EQ(other.connections(), 0);
}

TEST_F(S3StorageTest, AMissingBucketIsNotAMissingFile) {
  const auto storage = Open("typo/p");
  for (const absl::Status& status :
       {storage->Get("a").status(), storage->List().status(),
        storage->Put("a", ""), storage->Delete("a")}) {
    EXPECT_TRUE(Fails(status, StatusCode::kFailedPrecondition,
                      "NoSuchBucket; create the bucket typo"));
  }
}

TEST_F(S3StorageTest, AServerThatIsDownIsUnavailable) {
  const test::Ports ports(1);
  options_.s3_endpoint = absl::StrCat("http://127.0.0.1:", ports[0]);
  EXPECT_TRUE(Fails(Open()->List().status(), StatusCode::kUnavailable,
                    "port of --s3-endpoint"));
}

TEST_F(S3StorageTest, TheCredentialsFileIsReadAgain) {
  WriteCredentials("\xef\xbb\xbf" + Profile("default", "first") +
                   Profile("other", "wrong"));
  mock_.Require("first", "");
  const auto storage = Open();
  EXPECT_EQ(Listed(*storage), Lines());
  WriteCredentials("[default]\naws_access_key_id = half");
  EXPECT_EQ(Listed(*storage), Lines());
  mock_.Require("second", "renewed");
  std::filesystem::remove(options_.s3_credentials_file);
  const absl::Status denied = storage->List().status();
  EXPECT_TRUE(Fails(denied, StatusCode::kPermissionDenied,
                    "SignatureDoesNotMatch; check the secret access key"));
  EXPECT_TRUE(Fails(denied, StatusCode::kPermissionDenied, "No such file"));
  WriteCredentials(Profile("default", "second"));
  EXPECT_TRUE(Fails(storage->List().status(), StatusCode::kPermissionDenied,
                    "renew the session token"));
  WriteCredentials(Profile("default", "second") + "aws_session_token=renewed");
  EXPECT_EQ(Listed(*storage), Lines());
}

TEST_F(S3StorageTest, CredentialsAreRequired) {
  const auto open = [&] {
    return OpenStorage("s3://bucket", options_).status();
  };
  {
    const ScopedVariable token("AWS_SESSION_TOKEN", "two\nlines");
    EXPECT_TRUE(Fails(open(), StatusCode::kPermissionDenied, "line end"));
  }
  const ScopedVariable secret("AWS_SECRET_ACCESS_KEY", nullptr);
  EXPECT_TRUE(
      Fails(open(), StatusCode::kPermissionDenied, "AWS_SECRET_ACCESS_KEY"));
  WriteCredentials(Profile("default", "\"secret\""));
  EXPECT_TRUE(Fails(open(), StatusCode::kPermissionDenied, "in quotes"));
  WriteCredentials(Profile("default", "secret  # of May"));
  EXPECT_TRUE(Fails(open(), StatusCode::kPermissionDenied, "a comment"));
  WriteCredentials(Profile("backup", MockS3::kSecret));
  EXPECT_TRUE(Fails(open(), StatusCode::kPermissionDenied, "[default]"));
  const ScopedVariable profile("AWS_PROFILE", "backup");
  EXPECT_EQ(Listed(*Open()), Lines());
}

TEST_F(S3StorageTest, BadUrlsAndOptionsAreRejectedWithoutQuotingThem) {
  const std::string good = mock_.Endpoint();
  const struct {
    const char* url;
    StorageOptions options;
    const char* text;
  } cases[] = {
      {"s3://bucket", {}, "pass --s3-endpoint"},
      {"s3://", {good}, "bucket name"},
      {"s3://localhost:1/bucket", {good}, "bucket name"},
      {"s3://id:hidden/hidden@bucket/a", {good}, "credentials"},
      {"s3://bucket/a?secret=hidden", {good}, "no parameters"},
      {"s3://bucket/a/../b", {good}, "\"..\""},
      {"s3://bucket", {"http://id:hidden@localhost"}, "credentials"},
      {"s3://bucket", {"localhost:1"}, "https://HOST"},
      {"s3://bucket", {"ftp://localhost"}, "https://HOST"},
      {"s3://bucket", {"http://localhost:65536"}, "https://HOST"},
      {"s3://bucket", {"http://localhost/?hidden"}, "https://HOST"},
      {"s3://bucket", {good, "a:b"}, "--s3-region"},
      {"s3://bucket", {good, "", true}, "IP address"},
      {"s3://bucket", {good, "", false, "", dir_.path() + "/ca"}, "No such"},
      {"s3://bucket", {good, "", false, "", dir_.path()}, "https://"},
  };
  for (const auto& each : cases) {
    const absl::Status status = OpenStorage(each.url, each.options).status();
    EXPECT_TRUE(Fails(status, StatusCode::kInvalidArgument, each.text));
    EXPECT_FALSE(absl::StrContains(status.message(), "hidden")) << status;
  }
  EXPECT_EQ(mock_.connections(), 0);
}

}  // namespace
}  // namespace kv739::backup
