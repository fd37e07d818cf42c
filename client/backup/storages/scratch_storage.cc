#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/backup/storages/directory_storage.h"
#include "client/backup/storages/open_storage.h"

namespace kv739::backup {
namespace {

class ScratchStorage : public Storage {
 public:
  explicit ScratchStorage(std::string parent) : parent_(std::move(parent)) {}
  ~ScratchStorage() override {
    std::error_code ignored;
    if (directory_) std::filesystem::remove_all(directory_->url(), ignored);
  }

  absl::Status Put(const std::string& name, absl::string_view bytes) override {
    if (!directory_) {
      if (absl::Status failed = Create(); !failed.ok()) return failed;
    }
    return directory_->Put(name, bytes);
  }
  absl::StatusOr<std::string> Get(const std::string& name) override {
    if (directory_) return directory_->Get(name);
    return absl::NotFoundError(
        absl::StrCat("the temporary file ", name, " does not exist"));
  }
  absl::StatusOr<std::vector<StoredFile>> List() override {
    if (directory_) return directory_->List();
    return std::vector<StoredFile>();
  }
  absl::Status Delete(const std::string& name) override {
    return directory_ ? directory_->Delete(name) : absl::OkStatus();
  }
  std::string url() const override {
    return directory_ ? directory_->url() : parent_;
  }

 private:
  absl::Status Create() {
    std::error_code error;
    const std::string parent =
        std::filesystem::absolute(parent_, error).string();
    if (error) return Failure(error.value());
    absl::Status created =
        DirectoryStorage(parent, DirectoryStorage::Sync::kNever).CreateRoot();
    if (!created.ok()) return created;
    std::string path = parent + "/kv739-backup-XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) return Failure(errno);
    directory_.emplace(path, DirectoryStorage::Sync::kNever);
    return absl::OkStatus();
  }

  absl::Status Failure(int error) const {
    const bool full = error == ENOSPC || error == EDQUOT;
    return absl::Status(
        full ? absl::StatusCode::kResourceExhausted
             : absl::StatusCode::kPermissionDenied,
        absl::StrCat("cannot create a temporary directory in ", parent_, ": ",
                     std::strerror(error),
                     "; use another directory for temporary files"));
  }

  const std::string parent_;
  std::optional<DirectoryStorage> directory_;
};

}  // namespace

std::unique_ptr<Storage> NewScratchStorage(const std::string& parent) {
  if (!parent.empty()) return std::make_unique<ScratchStorage>(parent);
  const char* variable = std::getenv("TMPDIR");
  return std::make_unique<ScratchStorage>(
      variable != nullptr && *variable != '\0' ? variable : "/tmp");
}

}  // namespace kv739::backup
