#include "server/supervisor/old_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "kv/base/descriptor.h"
#include "server/join/data_directory.h"

namespace kv739::server {
namespace {

constexpr int kMaxOldDirectories = 100;

absl::Status CannotRename(const std::string& path, absl::string_view why) {
  return absl::AlreadyExistsError(absl::StrCat(
      "the data directory ", path, " is not empty and was not renamed: ", why));
}

// The first of `path`, its WAL and its store that is a link or a mount point.
std::string FindOwnDisk(const std::string& path) {
  struct stat parent = {};
  if (::stat(absl::StrCat(path, "/..").c_str(), &parent) != 0) return "";
  for (const char* below : {"", "/wal", "/db"}) {
    std::string part = absl::StrCat(path, below);
    struct stat about = {};
    if (::lstat(part.c_str(), &about) == 0 &&
        (S_ISLNK(about.st_mode) || about.st_dev != parent.st_dev)) {
      return part;
    }
  }
  return "";
}

}  // namespace

absl::StatusOr<std::string> RenameOldDirectory(const std::string& path) {
  if (!DataDirectory::HasIdentity(path).value_or(false)) {
    return CannotRename(path, "it is not a server's data directory");
  }
  if (const std::string part = FindOwnDisk(path); !part.empty()) {
    return CannotRename(
        path,
        absl::StrCat(part, " is a link or a mount point; empty it first"));
  }
  const kv::Descriptor lock(
      ::open(absl::StrCat(path, "/LOCK").c_str(), O_RDWR | O_CLOEXEC));
  if (lock.get() >= 0 && ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    return CannotRename(path, "another process uses it");
  }
  for (int number = 1; number <= kMaxOldDirectories; ++number) {
    std::string name = absl::StrCat(path, ".old.", number);
    struct stat about = {};
    if (::lstat(name.c_str(), &about) == 0) continue;
    if (std::rename(path.c_str(), name.c_str()) == 0) return name;
    return CannotRename(path, std::strerror(errno));
  }
  return CannotRename(
      path, absl::StrCat("there are ", kMaxOldDirectories,
                         " old directories already; delete ", path, ".old.*"));
}

}  // namespace kv739::server
