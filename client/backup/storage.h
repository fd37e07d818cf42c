// Where a backup's files are: a directory or a bucket. Files are written once.
// Calls block. Not thread-safe.
//
// Names are relative, consist of a-z 0-9 . _ - and have at most one slash.
// Errors name the file and say what to do. UNAVAILABLE: trying again later may
// help. NOT_FOUND: no such file. RESOURCE_EXHAUSTED: the storage is full.
// PERMISSION_DENIED: credentials or file modes.
#ifndef KV739_CLIENT_BACKUP_STORAGE_H_
#define KV739_CLIENT_BACKUP_STORAGE_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::backup {

inline constexpr uint64_t kMaxFileBytes = 64 << 20;
inline constexpr size_t kMaxBatchFiles = 64;  // of GetMany() and DeleteMany()
// A chain's first manifest is among this number of its first files.
inline constexpr size_t kFirstFiles = 100;

struct StoredFile {
  std::string name;
  uint64_t bytes = 0;
  bool operator==(const StoredFile&) const = default;
};

class Storage {
 public:
  virtual ~Storage() = default;

  // Durable on return. After a crash the file is whole or absent.
  virtual absl::Status Put(const std::string& name,
                           absl::string_view bytes) = 0;
  // DATA_LOSS if it is larger than kMaxFileBytes.
  virtual absl::StatusOr<std::string> Get(const std::string& name) = 0;
  // All files, sorted by name, also those that are no backup's. What a crashed
  // Put() left ends in ".tmp". Empty if the directory does not exist.
  virtual absl::StatusOr<std::vector<StoredFile>> List() = 0;
  // The next three cost less than List(), but may return more than they must.
  // The files outside folders, and for each folder a file or "FOLDER/".
  virtual absl::StatusOr<std::vector<StoredFile>> ListTop() { return List(); }
  // The first kFirstFiles files of each of these folders.
  virtual absl::StatusOr<std::vector<StoredFile>> ListFirst(
      const std::vector<std::string>& /*folders*/) {
    return List();
  }
  // The files in the folder of `name` that sort after it; "FOLDER/" gives all.
  virtual absl::StatusOr<std::vector<StoredFile>> ListAfter(
      const std::string& /*name*/) {
    return List();
  }
  // OK if there is no such file.
  virtual absl::Status Delete(const std::string& name) = 0;
  // A storage with slow requests overlaps those of these two. GetMany() may
  // leave out any file, for which the caller then uses Get().
  virtual std::map<std::string, std::string> GetMany(
      const std::vector<std::string>& /*names*/) {
    return {};
  }
  virtual absl::Status DeleteMany(const std::vector<std::string>& names) {
    for (const std::string& name : names) {
      if (absl::Status status = Delete(name); !status.ok()) return status;
    }
    return absl::OkStatus();
  }
  // For messages. It has no credentials.
  virtual std::string url() const = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGE_H_
