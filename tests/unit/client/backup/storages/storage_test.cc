// Directories, scratch space, locations and key files.
#include <sys/resource.h>
#include <sys/stat.h>

#include <csignal>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "client/backup/files/record_file.h"
#include "client/backup/storages/open_storage.h"
#include "kv/base/secret_file.h"
#include "tests/support/process/process.h"
#include "tests/unit/client/backup/storages/storage_contract.h"

namespace kv739::backup {
namespace {

namespace fs = std::filesystem;
using absl::StatusCode;
using Lines = std::vector<std::string>;

class DirectoryStorageTest : public testing::Test {
 protected:
  int Mode(const std::string& name) const {
    return static_cast<int>(fs::status(root_ + name).permissions());
  }

  const test::TempDir dir_;
  const std::string root_ = dir_.path() + "/new/backup";
  const std::unique_ptr<Storage> storage_ = OpenStorage(root_).value();
};

TEST_F(DirectoryStorageTest, KeepsTheContract) {
  ExpectStorageContract(*storage_, 3 << 20);
  EXPECT_TRUE(fs::is_empty(root_));
}

TEST_F(DirectoryStorageTest, OnlyPutCreatesAnythingAndOnlyForTheOwner) {
  EXPECT_EQ(Listed(*storage_), Lines());
  EXPECT_TRUE(storage_->Delete("a/b").ok());
  EXPECT_TRUE(fs::is_empty(dir_.path()));
  ASSERT_TRUE(storage_->Put("a/b", "x").ok());
  EXPECT_EQ(Mode("/a/b"), 0600);
  for (const char* name : {"/a", "", "/.."}) EXPECT_EQ(Mode(name), 0700);
}

TEST_F(DirectoryStorageTest, NeverReplacesAFile) {
  ASSERT_TRUE(storage_->Put("a/b", "old").ok());
  EXPECT_TRUE(Fails(storage_->Put("a/b", "new"), StatusCode::kAlreadyExists,
                    root_ + "/a/b"));
  EXPECT_EQ(Fetched(*storage_, "a/b"), "old");
  EXPECT_EQ(Listed(*storage_), Lines({"a/b:3"}));
}

TEST_F(DirectoryStorageTest, AWriteWithoutSpaceLeavesNothing) {
  rlimit before{};
  ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &before), 0);
  const rlimit small{1000, before.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &small), 0);
  const absl::Status status = storage_->Put("a/b", std::string(2000, 'x'));
  ::setrlimit(RLIMIT_FSIZE, &before);
  std::signal(SIGXFSZ, handler);
  EXPECT_TRUE(Fails(status, StatusCode::kResourceExhausted, "free disk space"));
  EXPECT_TRUE(fs::is_empty(root_));
}

TEST_F(DirectoryStorageTest, ADirectoryThatDisappearsIsNotCreatedAgain) {
  ASSERT_TRUE(storage_->Put("a/1", "x").ok());
  fs::rename(root_, root_ + ".away");
  EXPECT_TRUE(
      Fails(storage_->Put("a/2", "x"), StatusCode::kUnavailable, "mounted"));
  fs::rename(root_ + ".away", root_);
  EXPECT_TRUE(storage_->Put("a/2", "x").ok());
}

TEST_F(DirectoryStorageTest, ReportsForeignEntriesWithoutEnteringThem) {
  for (const char* name : {"/a/deep/er", "/Documents", "/lost+found"}) {
    fs::create_directories(root_ + name);
    test::WriteFile(root_ + name + "/file", "x");
  }
  test::WriteFile(root_ + "/a/1.0a1b2c3d.tmp", "half");
  test::WriteFile(root_ + "/Notes\x1b.txt", "x");
  test::WriteFile(dir_.path() + "/outside", "x");
  fs::create_symlink(dir_.path(), root_ + "/link");
  fs::create_symlink(dir_.path() + "/outside", root_ + "/a/link");
  ASSERT_EQ(::mkfifo((root_ + "/a/fifo").c_str(), 0600), 0);
  EXPECT_EQ(
      Listed(*storage_),
      Lines({"Documents/:0", "Notes?.txt:1", "a/1.0a1b2c3d.tmp:4", "a/deep/:0",
             "a/fifo (not a regular file):0", "a/link (not a regular file):0",
             "link (not a regular file):0"}));
  EXPECT_TRUE(absl::IsDataLoss(storage_->Get("a/fifo").status()));
  EXPECT_TRUE(absl::IsDataLoss(storage_->Get("a/link").status()));
  EXPECT_FALSE(storage_->Get("link/outside").ok());
  EXPECT_FALSE(storage_->Put("link/other", "x").ok());
  EXPECT_FALSE(storage_->Delete("link/outside").ok());
  EXPECT_TRUE(fs::exists(dir_.path() + "/outside"));
}

TEST_F(DirectoryStorageTest, RejectsAHugeFileAndARootThatIsAFile) {
  ASSERT_TRUE(storage_->Put("a", "").ok());
  fs::resize_file(root_ + "/a", kMaxFileBytes + 1);
  EXPECT_TRUE(
      Fails(storage_->Get("a").status(), StatusCode::kDataLoss, root_ + "/a"));
  const auto file = OpenStorage(root_ + "/a").value();
  for (const absl::Status& status :
       {file->List().status(), file->Put("b", "")}) {
    EXPECT_TRUE(
        Fails(status, StatusCode::kFailedPrecondition, "Not a directory"));
  }
}

TEST(ScratchStorage, IsCreatedOnFirstUseAndRemovedAtTheEnd) {
  const test::TempDir dir;
  const ScopedVariable variable("TMPDIR", dir.path().c_str());
  std::unique_ptr<Storage> first = NewScratchStorage("");
  std::unique_ptr<Storage> second = NewScratchStorage(dir.path());
  EXPECT_TRUE(fs::is_empty(dir.path()));
  ASSERT_TRUE(first->Put("a/b", "x").ok());
  EXPECT_EQ(fs::path(first->url()).parent_path(), dir.path());
  EXPECT_EQ(fs::status(first->url()).permissions(), fs::perms::owner_all);
  ExpectStorageContract(*second, 100, /*skips_earlier_names=*/false);
  first.reset();
  second.reset();
  EXPECT_TRUE(fs::is_empty(dir.path()));
}

TEST(StorageLocation, ADirectoryHasOneName) {
  const test::TempDir dir;
  const std::string root = fs::canonical(dir.path()).string();
  fs::create_directories(root + "/x/y");
  fs::create_symlink(root + "/x/y", root + "/link");
  for (const std::string& url :
       {root + "/x/a b", root + "//x/./a b/", root + "/link/../a b",
        "file://" + root + "/x/a%20b", "FILE://localhost" + root + "/x/a b"}) {
    EXPECT_EQ(OpenStorage(url).value()->url(), root + "/x/a b") << url;
  }
  EXPECT_EQ(OpenStorage("at-12:00").value()->url(),
            (fs::current_path() / "at-12:00").string());
}

TEST(StorageLocation, AnythingElseIsRejected) {
  for (const char* url :
       {"", "-", "~/backup", "gs://bucket/a", "https://me:hidden@localhost/a",
        "s3:/bucket", "s3:bucket", "localhost:/backup", "file://a/b", "file://",
        "file:///a%00b"}) {
    const absl::Status status = OpenStorage(url).status();
    EXPECT_TRUE(Fails(status, StatusCode::kInvalidArgument, "s3://bucket/path"))
        << url;
    EXPECT_FALSE(absl::StrContains(status.message(), "hidden"));
  }
}

absl::StatusOr<EncryptionKey> KeyOfText(const std::string& text) {
  const test::TempDir dir;
  test::WriteFile(dir.path() + "/key", text);
  return kv::ReadKeyFile(dir.path() + "/key");
}

TEST(KeyFile, EverySpellingGivesTheSameKey) {
  // Raw keys may begin and end like text.
  for (const std::string& key :
       {std::string(32, '\xfb'), "\xef\xbb\xbf" + std::string(29, '\0'),
        std::string(30, '\x81') + "\r\n", std::string(32, 'a')}) {
    for (const std::string& text :
         {key, absl::BytesToHexString(key), absl::Base64Escape(key)}) {
      for (const std::string& file :
           {text, text + "\n", text + "\r\n", "\xef\xbb\xbf" + text + "\r\n"}) {
        EXPECT_EQ(KeyOfText(file).value_or(EncryptionKey()).bytes, key)
            << absl::CHexEscape(file);
      }
    }
  }
  std::string wide = "\xff\xfe";
  for (const char c : std::string(64, 'A') + "\r\n") wide += {c, '\0'};
  EXPECT_EQ(KeyOfText(wide).value().bytes, std::string(32, '\xaa'));
}

TEST(KeyFile, AnythingElseIsRejected) {
  for (const std::string& text :
       {std::string(), std::string("password\n"), std::string(31, 'x') + "\n",
        std::string(33, '\x81'), std::string(63, 'a'), std::string(64, 'g'),
        std::string(128, 'a')}) {
    EXPECT_TRUE(Fails(KeyOfText(text).status(), StatusCode::kInvalidArgument,
                      "kv739 encryption keygen"))
        << text;
  }
  EXPECT_TRUE(Fails(KeyOfText(std::string(2 << 20, 'a')).status(),
                    StatusCode::kInvalidArgument, "larger than"));
  const test::TempDir dir;
  EXPECT_TRUE(Fails(kv::ReadKeyFile(dir.path() + "/key").status(),
                    StatusCode::kInvalidArgument, "No such file"));
}

}  // namespace
}  // namespace kv739::backup
