#include "kv/store/rocks_file_system.h"

#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "kv/store/page_cache_file.h"
#include "kv/store/rocks_direct_write.h"
#include "kv/store/rocks_multi_get.h"
#include "kv/store/rocks_read_watch.h"
#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

using rocksdb::DataVerificationInfo;
using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

bool IsTable(const std::string& path) { return absl::EndsWith(path, ".sst"); }
bool IsCurrent(const std::string& path) { return BaseName(path) == "CURRENT"; }

// RocksDB keeps of an error of the system its text alone.
IOStatus Named(IOStatus status) {
  if (status.ok() || status.IsNoSpace()) return status;
  const std::string what = status.ToString();
  if (!absl::StrContains(what, std::strerror(EDQUOT))) return status;
  IOStatus no_space = IOStatus::NoSpace(what);
  no_space.SetRetryable(true);
  return no_space;
}

}  // namespace

class RocksFileSystem::RandomAccessFile
    : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  RandomAccessFile(std::unique_ptr<rocksdb::FSRandomAccessFile> below,
                   const std::string& path, bool is_plain_file)
      : FSRandomAccessFileOwnerWrapper(std::move(below)),
        name_(BaseName(path)) {
    if (is_plain_file) page_cache_.emplace(path);
  }

  IOStatus Read(uint64_t offset, size_t size, const IOOptions& options,
                Slice* result, char* scratch,
                IODebugContext* debug) const override {
    if (RocksMultiGet::MustNotWait()) {
      return ReadCached(offset, {scratch, size}, result);
    }
    ReadWatch::OnRead(name_.c_str(), offset);
    return target()->Read(offset, size, options, result, scratch, debug);
  }
  IOStatus MultiRead(rocksdb::FSReadRequest* blocks, size_t count,
                     const IOOptions& options, IODebugContext* debug) override {
    if (RocksMultiGet::MustNotWait()) {
      for (rocksdb::FSReadRequest& block : absl::MakeSpan(blocks, count)) {
        block.status =
            ReadCached(block.offset, {block.scratch, block.len}, &block.result);
      }
      return IOStatus::OK();
    }
    if (RocksMultiGet::Orders(target(), {blocks, count})) return IOStatus::OK();
    return target()->MultiRead(blocks, count, options, debug);
  }
  // RocksDB calls this once an iterator reads consecutive blocks. If it is
  // refused, the iterator reads ahead into a buffer that grows to 256 KiB, and
  // no longer makes a system call for each block. Large blocks need no buffer.
  IOStatus Prefetch(uint64_t offset, size_t size, const IOOptions& options,
                    IODebugContext* debug) override {
    constexpr size_t kMaxFirstReadahead = 32 << 10;
    if (size <= kMaxFirstReadahead) return IOStatus::NotSupported();
    return target()->Prefetch(offset, size, options, debug);
  }

 private:
  IOStatus ReadCached(uint64_t offset, absl::Span<char> out,
                      Slice* result) const {
    const bool read = page_cache_ && page_cache_->Read(offset, out);
    *result = Slice(out.data(), read ? out.size() : 0);
    return read ? IOStatus::OK() : IOStatus::IOError();
  }

  const std::string name_;
  std::optional<PageCacheFile> page_cache_;
};

class RocksFileSystem::WritableFile
    : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  WritableFile(std::unique_ptr<rocksdb::FSWritableFile> below,
               RocksFileSystem* files, bool manifest, Purpose purpose)
      : FSWritableFileOwnerWrapper(std::move(below)),
        files_(files),
        manifest_(manifest),
        purpose_(purpose) {}

  // RocksDB would take space that the ledger has not granted.
  void SetPreallocationBlockSize(size_t /*size*/) override {}

  IOStatus Append(const Slice& data, const IOOptions& options,
                  IODebugContext* debug) override {
    const uint64_t offset = std::exchange(size_, size_ + data.size());
    return Seen(files_->Allocate(purpose_, data.size(), [&] {
      return WriteAt(offset, data, options, debug);
    }));
  }
  IOStatus Append(const Slice& data, const IOOptions& options,
                  const DataVerificationInfo& /*ignored by POSIX files*/,
                  IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  IOStatus Truncate(uint64_t size, const IOOptions& options,
                    IODebugContext* debug) override {
    return Seen(target()->Truncate(size, options, debug));
  }
  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    return Seen(target()->Close(options, debug));
  }
  IOStatus Flush(const IOOptions& options, IODebugContext* debug) override {
    return Seen(target()->Flush(options, debug));
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    return Seen(target()->Sync(options, debug));
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return Seen(target()->Fsync(options, debug));
  }
  IOStatus RangeSync(uint64_t offset, uint64_t size, const IOOptions& options,
                     IODebugContext* debug) override {
    return Seen(target()->RangeSync(offset, size, options, debug));
  }

 private:
  // A failed append may have written a part of its data, which moves the file's
  // position. From then on, each write names its offset.
  IOStatus WriteAt(uint64_t offset, const Slice& data, const IOOptions& options,
                   IODebugContext* debug) {
    // Not all file systems can allocate. The write reports other errors.
    IOStatus status =
        Named(target()->Allocate(offset, data.size(), options, debug));
    if (status.IsNoSpace()) return status;
    status = positioned_
                 ? target()->PositionedAppend(data, offset, options, debug)
                 : target()->Append(data, options, debug);
    if (!status.ok()) positioned_ = true;
    return Named(std::move(status));
  }

  IOStatus Seen(IOStatus status) {
    if (manifest_ && !status.ok()) files_->manifest_in_doubt_ = true;
    return Named(std::move(status));
  }

  RocksFileSystem* const files_;
  const bool manifest_;
  const Purpose purpose_;
  uint64_t size_ = 0;
  bool positioned_ = false;
};

class RocksFileSystem::Directory : public rocksdb::FSDirectoryWrapper {
 public:
  Directory(std::unique_ptr<rocksdb::FSDirectory> below, RocksFileSystem* files)
      : FSDirectoryWrapper(std::move(below)), files_(files) {}

  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return Seen(FSDirectoryWrapper::Fsync(options, debug));
  }
  IOStatus FsyncWithDirOptions(const IOOptions& options, IODebugContext* debug,
                               const rocksdb::DirFsyncOptions& what) override {
    IOStatus status =
        Seen(FSDirectoryWrapper::FsyncWithDirOptions(options, debug, what));
    // A whole new manifest is in place.
    if (status.ok() && IsCurrent(what.renamed_new_name)) {
      files_->manifest_in_doubt_ = false;
    }
    return status;
  }

 private:
  IOStatus Seen(IOStatus status) {
    if (!status.ok()) files_->manifest_in_doubt_ = true;
    return Named(std::move(status));
  }

  RocksFileSystem* const files_;
};

RocksFileSystem::RocksFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& below, std::string dir,
    std::shared_ptr<CompactionRoom> room)
    : FileSystemWrapper(below), dir_(std::move(dir)), room_(std::move(room)) {}

IOStatus RocksFileSystem::Allocate(Purpose purpose, uint64_t bytes,
                                   absl::FunctionRef<IOStatus()> allocate) {
  SpaceLedger* const space = room_->space();
  if (purpose == Purpose::kCompaction && !room_->MayWrite(bytes)) {
    return IOStatus::NoSpace("not enough disk space for a compaction");
  }
  if (purpose < Purpose::kFlush) return allocate();
  IOStatus status;
  const auto attempt = [&] { return ToStatus(status = allocate()); };
  space->RetryWhileFull([&] {
    if (purpose == Purpose::kMetadata) return space->Allocate(bytes, attempt);
    if (space->Measure() >= static_cast<int64_t>(bytes)) return attempt();
    // A file system that copies on write may allocate what it does not have.
    status = IOStatus::NoSpace("not enough disk space for a flush");
    return ToStatus(status);
  });
  return status;
}

IOStatus RocksFileSystem::NewRandomAccessFile(
    const std::string& path, const FileOptions& options,
    std::unique_ptr<rocksdb::FSRandomAccessFile>* file, IODebugContext* debug) {
  IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
  if (status.ok()) {
    *file = std::make_unique<RandomAccessFile>(
        std::move(*file), path,
        target() == rocksdb::Env::Default()->GetFileSystem().get());
  }
  return status;
}

IOStatus RocksFileSystem::NewWritableFile(
    const std::string& path, const FileOptions& options,
    std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) {
  // The thread that compacts writes the manifest, too.
  const Purpose purpose = !absl::StartsWith(path, dir_ + "/")
                              ? Purpose::kIngestion
                          : !IsTable(path) && BaseName(path) != kDirectWriteFile
                              ? Purpose::kMetadata
                          : room_->compacting() ? Purpose::kCompaction
                                                : Purpose::kFlush;
  if (purpose == Purpose::kCompaction && !room_->MayBegin()) {
    return IOStatus::NoSpace(path, "not enough disk space for a compaction");
  }
  IOStatus status = Allocate(purpose, 0, [&] {
    return Named(target()->NewWritableFile(path, options, file, debug));
  });
  if (status.ok()) {
    *file = std::make_unique<WritableFile>(std::move(*file), this,
                                           IsManifest(path), purpose);
  }
  return status;
}

IOStatus RocksFileSystem::NewDirectory(
    const std::string& path, const IOOptions& options,
    std::unique_ptr<rocksdb::FSDirectory>* dir, IODebugContext* debug) {
  IOStatus status = Named(target()->NewDirectory(path, options, dir, debug));
  if (status.ok()) *dir = std::make_unique<Directory>(std::move(*dir), this);
  return status;
}

IOStatus RocksFileSystem::CreateDirIfMissing(const std::string& path,
                                             const IOOptions& options,
                                             IODebugContext* debug) {
  return Named(target()->CreateDirIfMissing(path, options, debug));
}

bool RocksFileSystem::MayWaitAsTrash(const std::string& path) {
  constexpr uint64_t kLargeFileBytes = 8 << 20;
  uint64_t size = 0;
  return !manifest_in_doubt_ &&
         target()->GetFileSize(path, IOOptions(), &size, nullptr).ok() &&
         size >= kLargeFileBytes && room_->space()->ample();
}

IOStatus RocksFileSystem::RenameFile(const std::string& from,
                                     const std::string& to,
                                     const IOOptions& options,
                                     IODebugContext* debug) {
  if (absl::EndsWith(to, ".trash") && !MayWaitAsTrash(from)) {
    return IOStatus::NotSupported(from,
                                  "delayed deletion is disabled for this file");
  }
  const auto rename = [&] {
    return Named(target()->RenameFile(from, to, options, debug));
  };
  IOStatus status =
      IsCurrent(to) ? Allocate(Purpose::kMetadata, 0, rename) : rename();
  if (!status.ok() && IsCurrent(to)) manifest_in_doubt_ = true;
  return status;
}

IOStatus RocksFileSystem::LinkFile(const std::string& from,
                                   const std::string& to,
                                   const IOOptions& options,
                                   IODebugContext* debug) {
  // The last step before the store takes it over.
  if (!ReadWatch::AllRead()) {
    return IOStatus::IOError(from, "a block of the file cannot be read");
  }
  return Named(target()->LinkFile(from, to, options, debug));
}

IOStatus RocksFileSystem::DeleteFile(const std::string& path,
                                     const IOOptions& options,
                                     IODebugContext* debug) {
  if (manifest_in_doubt_ && absl::StartsWith(path, dir_) &&
      (IsTable(path) || IsManifest(path))) {
    return IOStatus::OK();
  }
  return target()->DeleteFile(path, options, debug);
}

}  // namespace kv739::kv
