#include "client/command/base/cursor_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/descriptor.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

constexpr off_t kMaxCursorBytes = 1 << 20;

absl::Status CursorFileError(const char* kind, absl::string_view verb,
                             const std::string& path, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat(
      "cannot ", verb, " the ", kind, " file ", Escape(path), ": ", why));
}

// Sets errno if it fails.
bool WriteDurably(const std::string& path, absl::string_view text) {
  const kv::Descriptor file(
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file.get() < 0) return false;
  while (!text.empty()) {
    const ssize_t written = write(file.get(), text.data(), text.size());
    if (written < 0) return false;
    text.remove_prefix(written);
  }
  return fdatasync(file.get()) == 0;
}

}  // namespace

absl::StatusOr<std::string> LoadCursor(const std::string& path,
                                       const char* kind) {
  struct stat about = {};
  if (stat(path.c_str(), &about) != 0) {
    if (errno == ENOENT) return std::string();
    return CursorFileError(kind, "read", path, std::strerror(errno));
  }
  if (!S_ISREG(about.st_mode)) {
    return CursorFileError(kind, "use", path, "it is not a regular file");
  }
  if (about.st_size > kMaxCursorBytes) {
    return CursorFileError(kind, "use", path,
                           absl::StrCat("it is too large to be a ", kind));
  }
  std::string bytes(about.st_size, '\0');
  std::ifstream file(path, std::ios::binary);
  if (!file.read(bytes.data(), about.st_size)) {
    return CursorFileError(kind, "read", path, std::strerror(errno));
  }
  // The library would see only the text before it, and might start again.
  if (absl::StrContains(bytes, '\0')) {
    return CursorFileError(kind, "use", path, "it is not a text file");
  }
  return std::string(
      absl::StripAsciiWhitespace(absl::StripPrefix(bytes, "\xef\xbb\xbf")));
}

absl::Status SaveCursor(const std::string& path, const std::string& cursor,
                        const char* kind) {
  std::error_code error;
  const std::filesystem::path target = std::filesystem::weakly_canonical(
      std::filesystem::absolute(path, error), error);
  if (error) return CursorFileError(kind, "write", path, error.message());
  const bool is_new = access(target.c_str(), F_OK) != 0;
  const std::string temporary =
      absl::StrCat(target.string(), ".", getpid(), ".tmp");
  unlink(temporary.c_str());
  if (!WriteDurably(temporary, cursor + "\n") ||
      std::rename(temporary.c_str(), target.c_str()) != 0) {
    const int why = errno;
    unlink(temporary.c_str());
    return CursorFileError(kind, "write", path, std::strerror(why));
  }
  // After a power failure, an older cursor only repeats events. A missing file
  // would skip them.
  if (is_new) {
    const kv::Descriptor directory(
        open(target.parent_path().c_str(), O_RDONLY | O_CLOEXEC));
    fsync(directory.get());
  }
  return absl::OkStatus();
}

}  // namespace kv739::command
