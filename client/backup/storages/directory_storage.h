// A backup's files in a directory. Symbolic links within it are not followed.
#ifndef KV739_CLIENT_BACKUP_STORAGES_DIRECTORY_STORAGE_H_
#define KV739_CLIENT_BACKUP_STORAGES_DIRECTORY_STORAGE_H_

#include <string>
#include <utility>
#include <vector>

#include "client/backup/storage.h"

namespace kv739::backup {

// Put() never replaces a file: it gives ALREADY_EXISTS unless the bytes are the
// same. List() reads two levels. It reports any other directory as "NAME/", and
// what is neither file nor directory as "NAME (not a regular file)".
class DirectoryStorage : public Storage {
 public:
  enum class Sync { kAlways, kNever };

  // `root` is absolute. The first Put() creates it.
  DirectoryStorage(std::string root, Sync sync)
      : root_(std::move(root)), sync_(sync) {}

  absl::Status Put(const std::string& name, absl::string_view bytes) override;
  absl::StatusOr<std::string> Get(const std::string& name) override;
  absl::StatusOr<std::vector<StoredFile>> List() override;
  absl::StatusOr<std::vector<StoredFile>> ListTop() override;
  absl::StatusOr<std::vector<StoredFile>> ListFirst(
      const std::vector<std::string>& folders) override;
  absl::StatusOr<std::vector<StoredFile>> ListAfter(
      const std::string& name) override;
  absl::Status Delete(const std::string& name) override;
  std::string url() const override { return root_; }

  absl::Status CreateRoot();

 private:
  std::string PathOf(absl::string_view name) const;

  const std::string root_;
  const Sync sync_;
  // A root that disappears, as with an unmounted disk, is not created again.
  bool root_created_ = false;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_DIRECTORY_STORAGE_H_
