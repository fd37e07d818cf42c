#include "server/auth/audit_log.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/net/socket.h"
#include "tests/support/process/process.h"

namespace kv739::server {
namespace {

class AuditLogTest : public ::testing::Test {
 protected:
  static void Drain(AuditLog* log) {
    while (!log->Flush()) {
    }
  }
  std::string AllFiles() const {
    std::string text;
    for (const auto& file : std::filesystem::directory_iterator(dir_.path())) {
      text += test::ReadFile(file.path());
    }
    return text;
  }

  const test::TempDir dir_;
  const std::string path_ = dir_.path() + "/access.log";
  const std::string long_ = std::string(15'000, 'x');
};

TEST_F(AuditLogTest, EveryFieldIsTruncated) {
  AuditLog log(path_);
  log.Add({long_, long_, long_, long_, absl::UnauthenticatedError(long_)});
  Drain(&log);
  EXPECT_THAT(test::ReadFile(path_).size(),
              testing::AllOf(testing::Gt(1000), testing::Lt(3000)));
}

TEST_F(AuditLogTest, RotationDeletesRejectionsAndKeepsAdminCalls) {
  constexpr uint64_t kFileBytes = 1000;
  AuditLog log(path_, kFileBytes);
  log.Add(
      {"ann", "here", "Admin.Die", R"(,"what":"connect")", absl::OkStatus()});
  log.Add({"bob", "here", "Admin.AddGroup", "", absl::AbortedError("busy")});
  for (int i = 0; i < 100; ++i) {
    log.Add({"", "afar", long_, "", absl::UnauthenticatedError("no")});
    log.Add({"eve", "afar", "put", "k", absl::PermissionDeniedError("no")});
    log.Add({"", "afar", "connect", "", absl::UnavailableError("no")});
    Drain(&log);
  }
  const std::string archive = test::ReadFile(path_ + ".admin");
  EXPECT_THAT(archive, testing::HasSubstr("Admin.Die"));
  EXPECT_THAT(archive, testing::HasSubstr("Admin.AddGroup"));
  EXPECT_FALSE(absl::StrContains(archive, "afar"));
  EXPECT_LT(AllFiles().size(), 2 * kFileBytes * (AuditLog::kKept + 2));
}

// The writer blocks in open() until the pipe has a reader.
TEST_F(AuditLogTest, RejectionsDoNotFillTheQueueOfAHungDisk) {
  ASSERT_EQ(mkfifo(path_.c_str(), 0600), 0);
  AuditLog log(path_);
  log.Add({"", "afar", "connect", "", absl::UnauthenticatedError("no")});
  EXPECT_FALSE(log.Flush());
  for (int i = 0; i < 2000; ++i) {
    log.Add({"", "afar", long_, long_, absl::UnauthenticatedError("no")});
  }
  log.Add({"ann", "here", "Admin.Die", "", absl::OkStatus()});
  const Socket reader(open(path_.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text;
  while (!absl::StrContains(text, "left_out_before")) {
    char buffer[1 << 16];
    const ssize_t size = read(reader.fd(), buffer, sizeof buffer);
    ASSERT_GE(size, 0);
    text.append(buffer, static_cast<size_t>(size));
  }
  EXPECT_TRUE(absl::StrContains(text, "Admin.Die"));
  Drain(&log);
}

}  // namespace
}  // namespace kv739::server
