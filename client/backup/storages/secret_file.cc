#include "client/backup/storages/secret_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "kv/base/descriptor.h"

namespace kv739::backup {

absl::StatusOr<std::string> ReadSecretFile(const std::string& path) {
  constexpr size_t kLargest = 1 << 20;
  const kv::Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.get() < 0) return absl::InvalidArgumentError(std::strerror(errno));
  std::string text;
  while (text.size() <= kLargest) {
    char buffer[4096];
    const ssize_t count = ::read(file.get(), buffer, sizeof buffer);
    if (count == 0) return text;
    if (count > 0) {
      text.append(buffer, count);
    } else if (errno != EINTR) {
      return absl::InvalidArgumentError(std::strerror(errno));
    }
  }
  return absl::InvalidArgumentError("it is larger than 1 MiB");
}

std::string WithoutByteOrderMark(absl::string_view text) {
  if (!absl::StartsWith(text, "\xff\xfe") &&
      !absl::StartsWith(text, "\xfe\xff")) {
    return std::string(absl::StripPrefix(text, "\xef\xbb\xbf"));
  }
  std::string narrow(text.substr(2));
  std::erase(narrow, '\0');
  return narrow;
}

}  // namespace kv739::backup
