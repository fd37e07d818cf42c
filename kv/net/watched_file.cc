#include "kv/net/watched_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "kv/net/x509.h"

namespace kv739 {
namespace {

std::array<int64_t, 4> StampOfFile(const struct stat& file) {
  return {file.st_ctim.tv_sec, file.st_ctim.tv_nsec,
          static_cast<int64_t>(file.st_ino), file.st_size};
}

absl::Status CannotReadFile(const std::string& path, int error) {
  const std::string what = absl::StrCat(path, ": ", strerror(error));
  if (error != EACCES) return absl::NotFoundError(what);
  return absl::PermissionDeniedError(absl::StrCat(
      what, "; make it readable for the user of this process (uid ", geteuid(),
      ")"));
}

}  // namespace

WatchedFile::WatchedFile(std::string path) : path_(std::move(path)) {
  if (!path_.empty()) contents_ = Read(/*first=*/true);
}

bool WatchedFile::Poll(bool force) {
  if (path_.empty() || is_pipe_) return false;
  struct stat file = {};
  if (!force && contents_.ok() && stat(path_.c_str(), &file) == 0 &&
      StampOfFile(file) == stamp_) {
    return false;
  }
  absl::StatusOr<std::string> read = Read(/*first=*/false);
  if (read == contents_) return false;
  contents_ = std::move(read);
  return true;
}

absl::StatusOr<std::string> WatchedFile::Read(bool first) {
  const auto invalid = [this](absl::string_view why) {
    return absl::InvalidArgumentError(absl::StrCat(path_, ": ", why));
  };
  const int fd = open(path_.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY |
                                         (first ? 0 : O_NONBLOCK));
  if (fd < 0) return CannotReadFile(path_, errno);
  const absl::Cleanup closer = [fd] { close(fd); };
  // Before reading, so that the next poll notices a concurrent write.
  struct stat file = {};
  if (fstat(fd, &file) != 0) return CannotReadFile(path_, errno);
  stamp_ = StampOfFile(file);
  if (first) is_pipe_ = S_ISFIFO(file.st_mode);
  if (!S_ISREG(file.st_mode) && !is_pipe_) return invalid("not a regular file");
  std::string bytes;
  std::array<char, 16 << 10> buffer;
  while (true) {
    const ssize_t n = read(fd, buffer.data(), buffer.size());
    if (n == 0) break;
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return CannotReadFile(path_, errno);
    bytes.append(buffer.data(), static_cast<size_t>(n));
    if (bytes.size() > kMaxBytes) {
      return invalid(absl::StrCat("larger than ", kMaxBytes >> 20, " MiB"));
    }
  }
  if (!is_pipe_ && (file.st_mode & S_IRWXO) != 0 && x509::HasKey(bytes)) {
    return absl::PermissionDeniedError(absl::StrCat(
        path_,
        ": the key is readable by every user on this host; run `chmod o= ",
        path_, "`"));
  }
  if (!bytes.empty()) return bytes;
  return invalid(is_pipe_ ? "the pipe is empty or was already read; use a file"
                          : "the file is empty");
}

}  // namespace kv739
