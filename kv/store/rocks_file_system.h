// The file system as the store needs it, over RocksDB's own or a test's:
// - A user's quota that is used up is "no space", as a full disk is; RocksDB
//   7.8 takes it for a broken one.
// - Once the manifest or CURRENT could not be written, nobody knows what the
//   next opening finds in them. RocksDB 7.8 then removes the table files of an
//   ingestion, whose record may be there, and at times the manifest that
//   CURRENT names. Here both stay until a whole new manifest is in place;
//   RocksDB looks then, and when it opens the store, for what is of no use.
// - Space is allocated before it is written. Without any, a compaction or an
//   ingestion fails, and all else waits, so that RocksDB sees only a slow disk.
//   The same holds if the write itself finds no space, but not for a sync.
//   Files other than tables may take the ballast.
// - Reads are seen by ReadWatch, and a file that could not be read when it was
//   looked at is not ingested: a link is how RocksDB takes it over.
// - RocksDB renames a file to delete it at a pace. Where that is refused, it
//   deletes it at once: small files, and all on a disk that is nearly full.
// - RocksMultiGet may order blocks before they are read.
// Threads: any.
#ifndef KV739_KV_ROCKS_FILE_SYSTEM_H_
#define KV739_KV_ROCKS_FILE_SYSTEM_H_

#include <rocksdb/file_system.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "kv/store/compaction_room.h"

namespace kv739::kv {

class RocksFileSystem : public rocksdb::FileSystemWrapper {
 public:
  // For the store in `dir`.
  RocksFileSystem(const std::shared_ptr<rocksdb::FileSystem>& below,
                  std::string dir, std::shared_ptr<CompactionRoom> room);

  const char* Name() const override { return "kv739"; }

  rocksdb::IOStatus NewRandomAccessFile(
      const std::string& path, const rocksdb::FileOptions& options,
      std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
      rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewWritableFile(
      const std::string& path, const rocksdb::FileOptions& options,
      std::unique_ptr<rocksdb::FSWritableFile>* file,
      rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewDirectory(const std::string& path,
                                 const rocksdb::IOOptions& options,
                                 std::unique_ptr<rocksdb::FSDirectory>* dir,
                                 rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus CreateDirIfMissing(const std::string& path,
                                       const rocksdb::IOOptions& options,
                                       rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus RenameFile(const std::string& from, const std::string& to,
                               const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus LinkFile(const std::string& from, const std::string& to,
                             const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus DeleteFile(const std::string& path,
                               const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;

 private:
  class RandomAccessFile;
  class WritableFile;
  class Directory;

  enum class Purpose : uint8_t { kCompaction, kIngestion, kFlush, kMetadata };

  rocksdb::IOStatus Allocate(Purpose purpose, uint64_t bytes,
                             absl::FunctionRef<rocksdb::IOStatus()> allocate);
  bool MayWaitAsTrash(const std::string& path);

  const std::string dir_;
  const std::shared_ptr<CompactionRoom> room_;
  std::atomic<bool> manifest_in_doubt_{false};
};

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_FILE_SYSTEM_H_
