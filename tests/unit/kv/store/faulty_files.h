// Files below a store whose operations fail when a test says so. Nothing is
// synced: what was written stays, as it does when a process dies.
#ifndef KV739_TESTS_UNIT_KV_FAULTY_FILES_H_
#define KV739_TESTS_UNIT_KV_FAULTY_FILES_H_

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <functional>
#include <limits>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kv739::kv {

class FaultyFiles : public rocksdb::FileSystemWrapper {
 public:
  using Status = rocksdb::IOStatus;
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  FaultyFiles() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "faulty"; }

  // The read of a table file that comes after so many others fails; and all
  // later ones when `for_good`.
  void FailRead(int64_t after, bool for_good = false) {
    reads_fail_for_good_ = for_good;
    reads_left_ = after;
  }
  bool read_failed() const { return reads_left_ < 0; }
  // The operation that changes files and comes after so many others fails, with
  // `error`; and all later ones when `for_good`: to the disk, the process has
  // died there.
  void FailChange(int64_t after, bool for_good,
                  Status error = Status::IOError("planted",
                                                 "Input/output error")) {
    error_ = std::move(error);
    for_good_ = for_good;
    changes_left_ = after;
  }
  // After this many appends, the next one writes half of its data, and
  // then exceeds a quota.
  void CutAppend(int64_t after) { appends_left_ = after; }
  bool append_was_cut() const { return appends_left_ < 0; }
  void Die() { FailChange(0, true); }
  // While none has failed.
  int64_t changes() const { return kNever - changes_left_; }
  int64_t reads() const { return kNever - reads_left_; }

  Status NewRandomAccessFile(const std::string& path,
                             const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                             rocksdb::IODebugContext* debug) override {
    Status status = target()->NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<Reader>(std::move(*file), this);
    return status;
  }
  Status NewWritableFile(const std::string& path,
                         const rocksdb::FileOptions& options,
                         std::unique_ptr<rocksdb::FSWritableFile>* file,
                         rocksdb::IODebugContext* debug) override {
    Status status = Change();
    if (status.ok()) {
      status = target()->NewWritableFile(path, options, file, debug);
    }
    if (status.ok()) *file = std::make_unique<Writer>(std::move(*file), this);
    return status;
  }
  Status NewDirectory(const std::string& path,
                      const rocksdb::IOOptions& options,
                      std::unique_ptr<rocksdb::FSDirectory>* dir,
                      rocksdb::IODebugContext* debug) override {
    Status status = target()->NewDirectory(path, options, dir, debug);
    if (status.ok()) *dir = std::make_unique<Directory>(std::move(*dir), this);
    return status;
  }
  Status DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                    rocksdb::IODebugContext* debug) override {
    Status status = Change();
    return status.ok() ? target()->DeleteFile(path, options, debug) : status;
  }
  Status RenameFile(const std::string& from, const std::string& to,
                    const rocksdb::IOOptions& options,
                    rocksdb::IODebugContext* debug) override {
    Status status = Change();
    return status.ok() ? target()->RenameFile(from, to, options, debug)
                       : status;
  }
  Status LinkFile(const std::string& from, const std::string& to,
                  const rocksdb::IOOptions& options,
                  rocksdb::IODebugContext* debug) override {
    Status status = Change();
    return status.ok() ? target()->LinkFile(from, to, options, debug) : status;
  }

 private:
  class Reader : public rocksdb::FSRandomAccessFileOwnerWrapper {
   public:
    Reader(std::unique_ptr<rocksdb::FSRandomAccessFile> below,
           FaultyFiles* files)
        : FSRandomAccessFileOwnerWrapper(std::move(below)), files_(files) {}
    Status Read(uint64_t offset, size_t size, const rocksdb::IOOptions& options,
                rocksdb::Slice* result, char* scratch,
                rocksdb::IODebugContext* debug) const override {
      const int64_t left = files_->reads_left_.fetch_sub(1);
      if (left == 0 || (left < 0 && files_->reads_fail_for_good_)) {
        return Status::IOError("planted", "Input/output error");
      }
      return target()->Read(offset, size, options, result, scratch, debug);
    }

   private:
    FaultyFiles* const files_;
  };

  class Writer : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    Writer(std::unique_ptr<rocksdb::FSWritableFile> below, FaultyFiles* files)
        : FSWritableFileOwnerWrapper(std::move(below)), files_(files) {}
    Status Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                  rocksdb::IODebugContext* debug) override {
      Status status = files_->Change();
      if (!status.ok()) return status;
      if (files_->appends_left_.fetch_sub(1) != 0) {
        return target()->Append(data, options, debug);
      }
      status = target()->Append({data.data(), data.size() / 2}, options, debug);
      return status.ok() ? Status::IOError("planted", std::strerror(EDQUOT))
                         : status;
    }
    Status PositionedAppend(const rocksdb::Slice& data, uint64_t offset,
                            const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override {
      Status status = files_->Change();
      return status.ok()
                 ? target()->PositionedAppend(data, offset, options, debug)
                 : status;
    }
    using FSWritableFileOwnerWrapper::PositionedAppend;
    Status Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                  const rocksdb::DataVerificationInfo& /*verification*/,
                  rocksdb::IODebugContext* debug) override {
      return Append(data, options, debug);
    }
    Status Sync(const rocksdb::IOOptions& /*options*/,
                rocksdb::IODebugContext* /*debug*/) override {
      return files_->Change();
    }
    Status Fsync(const rocksdb::IOOptions& /*options*/,
                 rocksdb::IODebugContext* /*debug*/) override {
      return files_->Change();
    }

   private:
    FaultyFiles* const files_;
  };

  class Directory : public rocksdb::FSDirectoryWrapper {
   public:
    Directory(std::unique_ptr<rocksdb::FSDirectory> below, FaultyFiles* files)
        : FSDirectoryWrapper(std::move(below)), files_(files) {}
    Status FsyncWithDirOptions(
        const rocksdb::IOOptions& /*options*/,
        rocksdb::IODebugContext* /*debug*/,
        const rocksdb::DirFsyncOptions& /*what*/) override {
      return files_->Change();
    }

   private:
    FaultyFiles* const files_;
  };

  Status Change() {
    const int64_t left = changes_left_.fetch_sub(1);
    return left == 0 || (left < 0 && for_good_) ? error_ : Status::OK();
  }

  std::atomic<int64_t> reads_left_{kNever};
  std::atomic<bool> reads_fail_for_good_{false};
  std::atomic<int64_t> changes_left_{kNever};
  std::atomic<int64_t> appends_left_{kNever};
  std::atomic<bool> for_good_{false};
  Status error_;
};

// Calls `run` with 0 to count - 1, several at a time: RocksDB's threads, which
// all stores share, wait for a second after each error that they meet.
inline void ForEachAtOnce(int64_t count,
                          const std::function<void(int64_t)>& run) {
  constexpr int kAtOnce = 16;
  for (const auto pool : {rocksdb::Env::HIGH, rocksdb::Env::LOW}) {
    rocksdb::Env::Default()->SetBackgroundThreads(kAtOnce, pool);
  }
  std::atomic<int64_t> next{0};
  std::vector<std::thread> threads;
  threads.reserve(kAtOnce);
  for (int i = 0; i < kAtOnce; ++i) {
    threads.emplace_back([&] {
      for (int64_t n = next++; n < count; n = next++) run(n);
    });
  }
  for (std::thread& thread : threads) thread.join();
}

}  // namespace kv739::kv

#endif  // KV739_TESTS_UNIT_KV_FAULTY_FILES_H_
