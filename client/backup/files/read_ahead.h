// A chain has thousands of small files, and a request to S3 takes tens of
// milliseconds. When a reader goes through the listed files of one kind, in
// either direction, this fetches the next ones together.
#ifndef KV739_CLIENT_BACKUP_FILES_READ_AHEAD_H_
#define KV739_CLIENT_BACKUP_FILES_READ_AHEAD_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "client/backup/storage.h"

namespace kv739::backup {

class ReadAhead {
 public:
  void AddListed(const StoredFile& file) { sizes_[file.name] = file.bytes; }
  // As Storage::Get(). A second call for a file reads it again.
  absl::StatusOr<std::string> Get(Storage* storage, const std::string& name);

 private:
  std::map<std::string, uint64_t> sizes_;
  std::string previous_;  // the listed file that was read last
  std::map<std::string, std::string> fetched_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_READ_AHEAD_H_
