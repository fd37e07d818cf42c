#include "client/backup/storages/directory_storage.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>
#include <random>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "client/backup/storages/storage_names.h"
#include "kv/base/descriptor.h"

namespace kv739::backup {
namespace {

using Sync = DirectoryStorage::Sync;

constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;

absl::Status FileError(absl::string_view action, absl::string_view path,
                       int error) {
  const auto status = [&](absl::StatusCode code, absl::string_view advice) {
    return absl::Status(code, absl::StrCat("cannot ", action, " ", path, ": ",
                                           std::strerror(error), advice));
  };
  switch (error) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
      return status(absl::StatusCode::kResourceExhausted,
                    "; free disk space or use another directory");
    case EACCES:
    case EPERM:
      return status(absl::StatusCode::kPermissionDenied,
                    "; run as the user who owns the directory");
    case EROFS:
      return status(absl::StatusCode::kPermissionDenied,
                    "; mount it for writing (systemd: ReadWritePaths)");
    case ENOTDIR:
    case ELOOP:
    case ENAMETOOLONG:
      return status(absl::StatusCode::kFailedPrecondition,
                    "; a backup needs a directory that holds nothing else");
    case EEXIST:
      return status(absl::StatusCode::kAlreadyExists,
                    "; the files of a backup are never replaced");
    default:
      return status(absl::StatusCode::kUnavailable,
                    "; check that the disk is mounted and healthy");
  }
}

// Functions that return an int return 0 or an errno, unless they open a file.
int ErrorOf(int result) { return result < 0 ? errno : 0; }

int SyncDirectory(int directory, Sync sync) {
  if (sync == Sync::kNever) return 0;
  const int error = ErrorOf(::fsync(directory));
  return error == EINVAL ? 0 : error;  // some network file systems cannot
}

int MakeDirectories(const std::string& path, Sync sync) {
  struct stat info {};
  if (::stat(path.c_str(), &info) == 0) {
    return S_ISDIR(info.st_mode) ? 0 : ENOTDIR;
  }
  if (errno != ENOENT) return errno;
  const size_t slash = path.rfind('/');
  const std::string parent_path = slash == 0 ? "/" : path.substr(0, slash);
  if (const int error = MakeDirectories(parent_path, sync)) return error;
  if (::mkdir(path.c_str(), 0700) < 0 && errno != EEXIST) return errno;
  if (sync == Sync::kNever) return 0;
  const kv::Descriptor parent(::open(parent_path.c_str(), kDirectoryFlags));
  return parent.get() < 0 ? errno : SyncDirectory(parent.get(), sync);
}

// The directories on the way to a file, opened.
class FilePlace {
 public:
  enum class Mode { kExisting, kCreate };

  FilePlace(const std::string& root, const std::string& name, Mode mode)
      : subdirectory_(name.find('/') == std::string::npos
                          ? ""
                          : name.substr(0, name.find('/'))),
        file_(name.substr(name.find('/') + 1)),
        root_(::open(root.c_str(), kDirectoryFlags)),
        directory_(OpenDirectory(mode)),
        error_(ErrorOf(directory_.get())) {}

  int error() const { return error_; }
  int directory() const { return directory_.get(); }
  const std::string& file() const { return file_; }

  int SyncDirectories(Sync sync) const {
    const int error = SyncDirectory(directory(), sync);
    if (error != 0 || subdirectory_.empty()) return error;
    return SyncDirectory(root_.get(), sync);
  }
  void RemoveDirectoryIfEmpty() const {
    if (subdirectory_.empty()) return;
    ::unlinkat(root_.get(), subdirectory_.c_str(), AT_REMOVEDIR);
  }

 private:
  int OpenDirectory(Mode mode) const {
    if (root_.get() < 0) return -1;
    if (subdirectory_.empty()) return ::fcntl(root_.get(), F_DUPFD_CLOEXEC, 0);
    const char* name = subdirectory_.c_str();
    if (mode == Mode::kCreate && ::mkdirat(root_.get(), name, 0700) < 0 &&
        errno != EEXIST) {
      return -1;
    }
    return ::openat(root_.get(), name, kDirectoryFlags | O_NOFOLLOW);
  }

  const std::string subdirectory_;  // empty for a file in the root
  const std::string file_;
  const kv::Descriptor root_;
  const kv::Descriptor directory_;
  const int error_;
};

int WriteAllBytes(int file, absl::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::write(file, bytes.data(), bytes.size());
    if (count >= 0) {
      bytes.remove_prefix(count);
    } else if (errno != EINTR) {
      return errno;
    }
  }
  return 0;
}

int WriteAndClose(int file, absl::string_view bytes, Sync sync) {
  int error = WriteAllBytes(file, bytes);
  if (error == 0 && sync == Sync::kAlways) error = ErrorOf(::fsync(file));
  // NFS reports a full disk or quota only here.
  const int close_error = ErrorOf(::close(file));
  return error != 0 ? error : close_error;
}

// May leave `from` in place.
int RenameWithoutReplacing(int directory, const char* from, const char* to) {
  int error =
      ErrorOf(::renameat2(directory, from, directory, to, RENAME_NOREPLACE));
  if (error != EINVAL && error != ENOSYS && error != ENOTSUP) return error;
  // NFS lacks that flag, and many FUSE file systems lack links too.
  error = ErrorOf(::linkat(directory, from, directory, to, 0));
  if (error != EPERM && error != ENOSYS && error != ENOTSUP) return error;
  struct stat info {};
  if (::fstatat(directory, to, &info, AT_SYMLINK_NOFOLLOW) == 0) return EEXIST;
  if (errno != ENOENT) return errno;
  return ErrorOf(::renameat(directory, from, directory, to));
}

int CreateWholeFile(const FilePlace& place, absl::string_view bytes,
                    Sync sync) {
  const std::string temporary =
      absl::StrCat(place.file(), ".",
                   absl::Hex(std::random_device()(), absl::kZeroPad8), ".tmp");
  const int file = ::openat(place.directory(), temporary.c_str(),
                            O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return errno;
  int error = WriteAndClose(file, bytes, sync);
  if (error == 0) {
    error = RenameWithoutReplacing(place.directory(), temporary.c_str(),
                                   place.file().c_str());
  }
  ::unlinkat(place.directory(), temporary.c_str(), 0);
  if (error != 0) return error;
  error = place.SyncDirectories(sync);
  if (error != 0) ::unlinkat(place.directory(), place.file().c_str(), 0);
  return error;
}

absl::StatusOr<std::string> ReadRegularFile(int file, const std::string& path) {
  struct stat info {};
  if (::fstat(file, &info) < 0) return FileError("read", path, errno);
  if (!S_ISREG(info.st_mode)) {
    return absl::DataLossError(absl::StrCat(path, " is not a regular file"));
  }
  if (static_cast<uint64_t>(info.st_size) > kMaxFileBytes) {
    return FileTooLarge(path);
  }
  std::string bytes(info.st_size, '\0');
  size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t count = ::read(file, &bytes[done], bytes.size() - done);
    if (count == 0) break;
    if (count > 0) {
      done += count;
    } else if (errno != EINTR) {
      return FileError("read", path, errno);
    }
  }
  bytes.resize(done);
  return bytes;
}

class DirectoryLister {
 public:
  // `wants` chooses among the names of files, and of folders as "FOLDER/". A
  // folder that it does not want appears under that name, and is not read.
  using Filter = absl::FunctionRef<bool(const std::string& name)>;
  DirectoryLister(std::string root, Filter wants)
      : root_(std::move(root)), wants_(wants) {}

  absl::StatusOr<std::vector<StoredFile>> List() && {
    const absl::Status status =
        Read(::open(root_.c_str(), kDirectoryFlags), "");
    if (!status.ok()) return status;
    SortListing(&files_);
    return std::move(files_);
  }

 private:
  struct Closer {
    void operator()(DIR* directory) const { ::closedir(directory); }
  };

  // What does not exist, or was deleted meanwhile, is not listed.
  absl::Status Failure(const std::string& name, int error) const {
    if (error == 0 || error == ENOENT) return absl::OkStatus();
    return FileError("list", name.empty() ? root_ : root_ + "/" + name, error);
  }

  // Takes the result of open().
  absl::Status Read(int descriptor, const std::string& prefix) {
    if (descriptor < 0) return Failure(prefix, errno);
    const std::unique_ptr<DIR, Closer> directory(::fdopendir(descriptor));
    if (directory == nullptr) {
      const kv::Descriptor unused(descriptor);
      return Failure(prefix, errno);
    }
    while (files_.size() <= kMaxListedFiles) {
      errno = 0;
      const dirent* entry = ::readdir(directory.get());
      if (entry == nullptr) return Failure(prefix, errno);
      absl::Status status = Add(descriptor, prefix, entry->d_name);
      if (!status.ok()) return status;
    }
    return TooManyFiles(root_);
  }

  absl::Status Add(int directory, const std::string& prefix,
                   const std::string& entry) {
    if (entry == "." || entry == ".." || entry == "lost+found") {
      return absl::OkStatus();
    }
    const std::string name = prefix + PrintableText(entry);
    if (!prefix.empty() && !wants_(name)) return absl::OkStatus();
    struct stat info {};
    if (::fstatat(directory, entry.c_str(), &info, AT_SYMLINK_NOFOLLOW) < 0) {
      return Failure(name, errno);
    }
    if (S_ISREG(info.st_mode)) {
      files_.push_back({name, static_cast<uint64_t>(info.st_size)});
    } else if (!S_ISDIR(info.st_mode)) {
      files_.push_back({name + " (not a regular file)", 0});
    } else if (!prefix.empty() || !IsNamePart(entry) || !wants_(name + "/")) {
      files_.push_back({name + "/", 0});
    } else {
      const std::string inner = name + "/";
      return Read(
          ::openat(directory, entry.c_str(), kDirectoryFlags | O_NOFOLLOW),
          inner);
    }
    return absl::OkStatus();
  }

  const std::string root_;
  const Filter wants_;
  std::vector<StoredFile> files_;
};

}  // namespace

std::string DirectoryStorage::PathOf(absl::string_view name) const {
  return absl::StrCat(root_, root_ == "/" ? "" : "/", name);
}

absl::Status DirectoryStorage::CreateRoot() {
  if (root_created_) return absl::OkStatus();
  if (const int error = MakeDirectories(root_, sync_)) {
    return FileError("create the directory", root_, error);
  }
  root_created_ = true;
  return absl::OkStatus();
}

absl::Status DirectoryStorage::Put(const std::string& name,
                                   absl::string_view bytes) {
  if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
  if (absl::Status failed = CreateRoot(); !failed.ok()) return failed;
  const FilePlace place(root_, name, FilePlace::Mode::kCreate);
  int error = place.error();
  if (error == 0) error = CreateWholeFile(place, bytes, sync_);
  if (error == EEXIST) {
    const absl::StatusOr<std::string> stored = Get(name);
    if (stored.ok() && *stored == bytes) error = place.SyncDirectories(sync_);
  }
  if (error == 0) return absl::OkStatus();
  place.RemoveDirectoryIfEmpty();
  return FileError("write", PathOf(name), error);
}

absl::StatusOr<std::string> DirectoryStorage::Get(const std::string& name) {
  if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
  const std::string path = PathOf(name);
  const FilePlace place(root_, name, FilePlace::Mode::kExisting);
  int error = place.error();
  if (error == 0) {
    // Without O_NONBLOCK, opening a FIFO waits for a writer.
    const kv::Descriptor file(
        ::openat(place.directory(), place.file().c_str(),
                 O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
    if (file.get() >= 0) return ReadRegularFile(file.get(), path);
    error = errno;
  }
  if (error == ENOENT) return absl::NotFoundError(path + " does not exist");
  if (error == ELOOP) {
    return absl::DataLossError(
        path + " is a symbolic link: put the file itself in its place");
  }
  return FileError("read", path, error);
}

absl::StatusOr<std::vector<StoredFile>> DirectoryStorage::List() {
  return DirectoryLister(root_, [](const std::string&) { return true; }).List();
}

absl::StatusOr<std::vector<StoredFile>> DirectoryStorage::ListTop() {
  return DirectoryLister(root_, [](const std::string&) { return false; })
      .List();
}

// A directory has no order, so all names must be read.
absl::StatusOr<std::vector<StoredFile>> DirectoryStorage::ListFirst(
    const std::vector<std::string>& folders) {
  std::vector<StoredFile> first;
  for (const std::string& folder : folders) {
    const std::string prefix = folder + "/";
    const auto files = ListAfter(prefix);
    if (!files.ok()) return files.status();
    const size_t end = first.size() + kFirstFiles;
    for (const StoredFile& file : *files) {
      if (first.size() < end && file.name.starts_with(prefix))
        first.push_back(file);
    }
  }
  SortListing(&first);
  return first;
}

absl::StatusOr<std::vector<StoredFile>> DirectoryStorage::ListAfter(
    const std::string& name) {
  const std::string folder = name.substr(0, name.find('/') + 1);
  const auto wants = [&](const std::string& one) {
    return one == folder || (one.starts_with(folder) && one > name);
  };
  auto files = DirectoryLister(root_, wants).List();
  if (!files.ok()) return files;
  std::erase_if(*files,
                [&](const StoredFile& one) { return !wants(one.name); });
  return files;
}

absl::Status DirectoryStorage::Delete(const std::string& name) {
  if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
  const FilePlace place(root_, name, FilePlace::Mode::kExisting);
  int error = place.error();
  if (error == 0) {
    error = ErrorOf(::unlinkat(place.directory(), place.file().c_str(), 0));
  }
  // After a crash, no manifest may return whose files were deleted later.
  if (error == 0) error = SyncDirectory(place.directory(), sync_);
  if (error != 0 && error != ENOENT) {
    return FileError("delete", PathOf(name), error);
  }
  place.RemoveDirectoryIfEmpty();
  return absl::OkStatus();
}

}  // namespace kv739::backup
