#include "client/command/security/pem_files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "absl/strings/str_cat.h"

namespace kv739::command {
namespace {

constexpr size_t kMaxPemBytes = 64 << 20;

// 0 or an errno.
int FillFile(int fd, absl::string_view text, const struct stat* replaced) {
  if (replaced != nullptr) {
    // Only root can give a file away, and others can still keep its group.
    if (fchown(fd, replaced->st_uid, replaced->st_gid) != 0 &&
        fchown(fd, static_cast<uid_t>(-1), replaced->st_gid) != 0 &&
        errno != EPERM) {
      return errno;
    }
    if (fchmod(fd, replaced->st_mode & 0777) != 0) return errno;
  }
  while (!text.empty()) {
    const ssize_t n = write(fd, text.data(), text.size());
    if (n < 0) return errno;
    text.remove_prefix(static_cast<size_t>(n));
  }
  return fsync(fd) == 0 ? 0 : errno;
}

// 0 or an errno.
int SyncDirectoryOf(const std::filesystem::path& file) {
  const int fd = open(file.has_parent_path() ? file.parent_path().c_str() : ".",
                      O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return errno;
  const int error = fsync(fd) == 0 || errno == EINVAL ? 0 : errno;
  close(fd);
  return error;
}

}  // namespace

bool FileExists(const std::string& path) {
  return access(path.c_str(), F_OK) == 0;
}

absl::StatusOr<std::string> ReadPemFile(const std::string& path) {
  std::string text;
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  int error = fd < 0 ? errno : 0;
  std::array<char, 4096> part;
  while (error == 0) {
    const ssize_t n = read(fd, part.data(), part.size());
    if (n <= 0) {
      error = n < 0 ? errno : 0;
      break;
    }
    text.append(part.data(), static_cast<size_t>(n));
    if (text.size() > kMaxPemBytes) error = EFBIG;
  }
  if (fd >= 0) close(fd);
  if (error == 0) return text;
  return absl::Status(error == ENOENT ? absl::StatusCode::kNotFound
                                      : absl::StatusCode::kInvalidArgument,
                      absl::StrCat(path, ": ", strerror(error)));
}

absl::StatusOr<std::string> ReadOptionalPemFile(const std::string& path) {
  absl::StatusOr<std::string> text = ReadPemFile(path);
  if (absl::IsNotFound(text.status())) return std::string();
  // A truncated revocation list must not pass for one that was never created.
  if (text.ok() && text->empty()) {
    return absl::InvalidArgumentError(path +
                                      ": the file is empty; restore it from a "
                                      "copy, or delete it to start over");
  }
  return text;
}

absl::Status WritePemFile(const std::string& path, const std::string& text,
                          mode_t mode) {
  std::error_code missing;
  std::filesystem::path target = std::filesystem::canonical(path, missing);
  if (missing) target = path;
  struct stat replaced = {};
  const bool replaces = stat(target.c_str(), &replaced) == 0;
  const std::string part = target.string() + ".new";
  unlink(part.c_str());
  const int fd =
      open(part.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  int error =
      fd < 0 ? errno : FillFile(fd, text, replaces ? &replaced : nullptr);
  if (fd >= 0) close(fd);
  if (error == 0 && rename(part.c_str(), target.c_str()) != 0) error = errno;
  if (error == 0) error = SyncDirectoryOf(target);
  if (error == 0) return absl::OkStatus();
  unlink(part.c_str());
  return absl::UnavailableError(absl::StrCat(path, ": ", strerror(error)));
}

absl::Status CreateSecretFile(const std::string& path,
                              const std::string& text) {
  const kv::Descriptor file(
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  int error = file.get() < 0 ? errno : FillFile(file.get(), text, nullptr);
  if (error == 0) error = SyncDirectoryOf(path);
  if (error == 0) return absl::OkStatus();
  if (file.get() >= 0) unlink(path.c_str());
  return absl::UnavailableError(
      absl::StrCat("cannot create ", path, ": ", strerror(error)));
}

DirectoryLock::DirectoryLock(const std::string& directory)
    : fd_(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
  if (fd_.get() >= 0) flock(fd_.get(), LOCK_EX);
}

}  // namespace kv739::command
