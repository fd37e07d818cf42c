// The log and its file system on a real disk, direct and buffered.
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "server/wal/wal.h"
#include "tests/support/storage/wal_model.h"

namespace {

std::atomic<int> writeback_error{0};  // for the next sync_file_range
std::atomic<int> fsync_error{0};      // for the next fsync

}  // namespace

// These two replace the C library's functions in this program. Like the kernel,
// they report an error only once.
extern "C" int sync_file_range(int fd, off64_t offset, off64_t bytes,
                               unsigned flags) {
  errno = writeback_error.exchange(0);
  if (errno != 0) return -1;
  return static_cast<int>(
      syscall(SYS_sync_file_range, fd, offset, bytes, flags));
}

extern "C" int fsync(int fd) {
  errno = fsync_error.exchange(0);
  return errno != 0 ? -1 : static_cast<int>(syscall(SYS_fsync, fd));
}

namespace kv739::wal {
namespace {

class WalPosix : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    std::string name = ::testing::TempDir() + "kv739-wal-XXXXXX";
    ASSERT_NE(mkdtemp(name.data()), nullptr);
    dir_ = name;
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }
  std::string Path(const std::string& name) const { return dir_ + "/" + name; }

  FileSystem* const fs_ = FileSystem::Posix();
  std::string dir_;
};

TEST_P(WalPosix, LargeWritesGoToReservedSegmentsAndSmallOnesLeaveThem) {
  const WalOptions options{.segment_bytes = 2 << 20, .direct = GetParam()};
  const raft::GroupId group(1);
  auto wal = Wal::Open(fs_, dir_, options);
  ASSERT_TRUE(wal.ok()) << wal.status();
  uint64_t last = 0;
  const auto append = [&](int count, size_t bytes) {
    for (int n = 0; n < count; ++n) {
      while ((*wal)->wants_maintenance()) ASSERT_TRUE((*wal)->Maintain().ok());
      GroupWrite write{.group = group};
      raft::Entry& entry = write.entries.emplace_back();
      entry.term = raft::Term(1);
      entry.index = raft::Index(++last);
      entry.data = std::make_shared<const std::string>(bytes, 'v');
      ASSERT_TRUE((*wal)->Append({write}).ok());
    }
  };
  append(11, 600 << 10);
  EXPECT_EQ((*wal)->stats().segments, 4u);
  EXPECT_TRUE(std::ranges::any_of(
      *fs_->List(dir_),
      [](const std::string& name) { return name.starts_with("filling-"); }));
  append(50, 100);
  EXPECT_EQ((*wal)->stats().segments, 5u);
  EXPECT_EQ((*wal)->stats().spares, 1u);
  EXPECT_EQ((*wal)->stats().inline_segments, 0u);
  EXPECT_EQ(fs_->List(dir_)->size(), 6u);
  wal->reset();
  wal = Wal::Open(fs_, dir_, options);
  ASSERT_TRUE(wal.ok()) << wal.status();
  EXPECT_EQ((*wal)->recovered().at(group).last_index, raft::Index(last));
}

TEST_P(WalPosix, FilesAreOverwrittenInPlace) {
  const std::string path = Path("a");
  ASSERT_TRUE(fs_->CreateFilled(path, 3 * kBlockBytes).ok());
  EXPECT_EQ(fs_->CreateFilled(path, kBlockBytes).code(),
            absl::StatusCode::kAlreadyExists);
  auto file = fs_->Open(path, GetParam());
  ASSERT_TRUE(file.ok()) << file.status();
  std::unique_ptr<char, void (*)(void*)> block(
      static_cast<char*>(std::aligned_alloc(kBlockBytes, kBlockBytes)),
      std::free);
  std::fill_n(block.get(), kBlockBytes, 'b');
  const absl::string_view bytes(block.get(), kBlockBytes);
  ASSERT_TRUE((*file)->WriteAt(kBlockBytes, bytes).ok());
  ASSERT_TRUE((*file)->Sync().ok());
  EXPECT_EQ(*(*file)->Size(), 3 * kBlockBytes);
  std::string out(20, 'x');
  ASSERT_TRUE((*file)->ReadAt(kBlockBytes - 10, 20, out.data()).ok());
  EXPECT_EQ(out, std::string(10, '\0') + std::string(10, 'b'));
  out.resize(3 * kBlockBytes);
  ASSERT_TRUE((*file)->ReadAt(0, out.size(), out.data()).ok());
  EXPECT_EQ(out.substr(kBlockBytes, kBlockBytes), bytes);
  EXPECT_EQ((*file)->ReadAt(3 * kBlockBytes - 5, 10, out.data()).code(),
            absl::StatusCode::kOutOfRange);
  // Not a whole number of blocks, as after damage.
  ASSERT_EQ(truncate(path.c_str(), 5000), 0);
  ASSERT_TRUE((*file)->ReadAt(4990, 10, out.data()).ok());
  EXPECT_EQ((*file)->ReadAt(4990, 11, out.data()).code(),
            absl::StatusCode::kOutOfRange);
  ASSERT_TRUE((*file)->ReadAt(0, 5000, out.data()).ok());
  EXPECT_EQ((*file)->ReadAt(0, 9000, out.data()).code(),
            absl::StatusCode::kOutOfRange);
}

// Blocks that are only reserved look like a hole, and the first write to each
// would change the file system's metadata within the sync of the log.
TEST_P(WalPosix, FilledFilesAreWritten) {
  for (const uint64_t size :
       {uint64_t{0}, uint64_t{5000}, kBlockBytes, (2 << 20) + kBlockBytes}) {
    const std::string path = Path(std::to_string(size));
    ASSERT_TRUE(fs_->CreateFilled(path, size).ok());
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    ASSERT_GE(fd, 0);
    if (size > 0) {
      EXPECT_EQ(lseek(fd, 0, SEEK_HOLE), static_cast<off_t>(size));
    }
    close(fd);
    auto file = fs_->Open(path, GetParam());
    ASSERT_TRUE(file.ok()) << file.status();
    EXPECT_EQ(*(*file)->Size(), size);
    std::string out(size, 'x');
    ASSERT_TRUE((*file)->ReadAt(0, size, out.data()).ok());
    EXPECT_EQ(out, std::string(size, '\0'));
  }
}

TEST_P(WalPosix, NamesAndErrors) {
  EXPECT_EQ(fs_->Open(Path("none"), GetParam()).status().code(),
            absl::StatusCode::kNotFound);
  EXPECT_EQ(fs_->List(Path("none")).status().code(),
            absl::StatusCode::kNotFound);
  EXPECT_FALSE(fs_->SyncDir(Path("none")).ok());
  EXPECT_FALSE(fs_->Remove(Path("none")).ok());
  EXPECT_FALSE(fs_->Rename(Path("none"), Path("b")).ok());
  ASSERT_TRUE(fs_->CreateFilled(Path("b"), kBlockBytes).ok());
  ASSERT_TRUE(fs_->CreateFilled(Path("a"), kBlockBytes).ok());
  ASSERT_TRUE(fs_->Rename(Path("b"), Path("c")).ok());
  ASSERT_TRUE(fs_->SyncDir(dir_).ok());
  EXPECT_EQ(*fs_->List(dir_), (std::vector<std::string>{"a", "c"}));
  ASSERT_TRUE(fs_->Remove(Path("a")).ok());
  EXPECT_EQ(*fs_->List(dir_), (std::vector<std::string>{"c"}));
}

TEST_P(WalPosix, ReopensWithAllThatWasAppended) {
  std::mt19937_64 random(GetParam() ? 1 : 2);
  WalOptions options;
  options.segment_bytes = 8 * kBlockBytes;
  options.cache_bytes = 3000;
  options.direct = GetParam();
  ModelState state;
  for (int life = 0; life < 8; ++life) {
    auto wal = Wal::Open(fs_, dir_, options);
    ASSERT_TRUE(wal.ok()) << wal.status();
    auto found = Observe(**wal);
    ASSERT_TRUE(found.ok()) << found.status();
    ASSERT_EQ(*found, Normalized(state)) << Describe(*found);
    for (int i = 0; i < 30; ++i) {
      const std::vector<GroupWrite> writes = RandomWrites(state, {}, random);
      ASSERT_TRUE((*wal)->Append(writes).ok());
      state = ModelAfter(state, writes);
      if ((*wal)->wants_maintenance()) {
        ASSERT_TRUE((*wal)->Maintain().ok());
      }
    }
    options.direct = !options.direct;  // the format is the same
  }
}

// A new segment leaves the log room on the disk, until the log comes near it.
TEST_P(WalPosix, SegmentsAreFilledAtThePaceOfTheLog) {
  WalOptions options;
  options.segment_bytes = 4 << 20;
  options.direct = GetParam();
  auto wal = *Wal::Open(fs_, dir_, options);
  const auto append = [&](uint64_t index, uint64_t bytes) {
    GroupWrite write;
    write.group = raft::GroupId(1);
    write.entries = {MakeEntry(1, index, std::string(bytes, 'x'))};
    ASSERT_TRUE(wal->Append({write}).ok());
  };
  append(1, 100);
  ASSERT_TRUE(wal->Maintain().ok());
  EXPECT_GT(wal->maintenance_pause().count(), 0);
  append(2, 1 << 20);
  EXPECT_EQ(wal->maintenance_pause().count(), 0);
  ASSERT_TRUE(wal->Maintain().ok());
  ASSERT_TRUE(wal->Maintain().ok());
  EXPECT_GT(wal->maintenance_pause().count(), 0);
  EXPECT_EQ(wal->stats().spares, 0u);
  ASSERT_TRUE(wal->Maintain().ok());
  EXPECT_EQ(wal->stats().spares, 1u);
  EXPECT_FALSE(wal->wants_maintenance());

  // One that is not whole when the log is closed is not left behind.
  for (uint64_t index = 3; index < 10; ++index) append(index, 100);
  append(10, 3 << 20);
  ASSERT_TRUE(wal->Maintain().ok());
  EXPECT_EQ(fs_->List(dir_)->size(), 3u);
  wal.reset();
  EXPECT_EQ(fs_->List(dir_)->size(), 2u);
}

// The limit on the size of files stands for a full disk: a file that could
// not be filled is gone, and the message names it and the bytes.
void FillBeyondTheLimit() {
  std::string dir = ::testing::TempDir() + "kv739-wal-XXXXXX";
  if (mkdtemp(dir.data()) == nullptr) std::exit(2);
  rlimit limit;
  limit.rlim_cur = limit.rlim_max = 1 << 20;
  signal(SIGXFSZ, SIG_IGN);
  setrlimit(RLIMIT_FSIZE, &limit);
  const std::string path = dir + "/a";
  const absl::Status full = FileSystem::Posix()->CreateFilled(path, 8 << 20);
  const bool gone = access(path.c_str(), F_OK) != 0;
  std::filesystem::remove_all(dir);
  std::fprintf(stderr, "%s\n", full.ToString().c_str());
  std::exit(full.ok() || !gone ? 1 : 0);
}

TEST(WalPosixErrors, AFileThatCannotBeFilledIsRemoved) {
  EXPECT_EXIT(FillBeyondTheLimit(), ::testing::ExitedWithCode(0),
              "fill with 8388608 bytes .*/a");
}

using WalPosixSync = WalPosix;

TEST_F(WalPosixSync, AWritebackErrorFailsTheFile) {
  constexpr uint64_t kUnaligned = 5001;  // so it goes through the page cache
  writeback_error = EIO;
  const absl::Status failed = fs_->CreateFilled(Path("a"), kUnaligned);
  if (writeback_error.exchange(0) != 0) {
    GTEST_SKIP() << "this file system accepts unaligned direct writes";
  }
  EXPECT_TRUE(absl::IsInternal(failed)) << failed;
  writeback_error = ENOSPC;
  EXPECT_TRUE(
      absl::IsResourceExhausted(fs_->CreateFilled(Path("a"), kUnaligned)));
  EXPECT_TRUE(fs_->List(dir_)->empty());
  writeback_error = ENOSYS;
  EXPECT_TRUE(fs_->CreateFilled(Path("a"), kUnaligned).ok());
}

TEST_F(WalPosixSync, AnFsyncErrorIsReturned) {
  fsync_error = EIO;
  EXPECT_TRUE(absl::IsInternal(fs_->CreateFilled(Path("a"), kBlockBytes)));
  EXPECT_TRUE(fs_->List(dir_)->empty());
  fsync_error = EIO;
  EXPECT_TRUE(absl::IsInternal(fs_->SyncDir(dir_)));
}

INSTANTIATE_TEST_SUITE_P(Io, WalPosix, ::testing::Bool());

}  // namespace
}  // namespace kv739::wal
