#include "client/backup/storages/open_storage.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/backup/storages/directory_storage.h"
#include "client/backup/storages/s3_storage.h"
#include "client/backup/storages/storage_names.h"
#include "kv/base/text_encoding.h"

namespace kv739::backup {
namespace {

// It does not quote the URL, which may contain a password.
absl::Status BadLocation(absl::string_view reason) {
  return absl::InvalidArgumentError(
      absl::StrCat(reason,
                   ": a backup's location is a directory, file:///directory or "
                   "s3://bucket/path"));
}

absl::StatusOr<std::string> PathOfFileUrl(absl::string_view rest) {
  absl::ConsumePrefix(&rest, "localhost");
  if (!absl::StartsWith(rest, "/")) {
    return BadLocation("file:// must be followed by an absolute path");
  }
  std::string path;
  AppendPercentDecoded(rest, &path);  // a single % stands for itself
  return path;
}

// Rejects what was hardly meant as a directory in the current one.
absl::Status CheckDirectoryPath(absl::string_view path) {
  if (path.empty()) return BadLocation("the location is empty");
  if (path == "-") return BadLocation("a backup cannot be a stream");
  if (path.front() == '~') return BadLocation("the shell did not expand \"~\"");
  if (std::any_of(path.begin(), path.end(), absl::ascii_iscntrl)) {
    return BadLocation("the location contains a control character");
  }
  const absl::string_view first = path.substr(0, path.find('/'));
  if (absl::EndsWith(first, ":") || absl::StartsWithIgnoreCase(first, "s3:") ||
      absl::StartsWithIgnoreCase(first, "file:")) {
    return BadLocation("the location is a malformed URL or a remote path");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Storage>> OpenDirectoryStorage(
    const std::string& given) {
  if (absl::Status bad = CheckDirectoryPath(given); !bad.ok()) return bad;
  std::error_code error;
  std::filesystem::path path = std::filesystem::absolute(given, error);
  // After a symbolic link, ".." is the parent of the link's target.
  if (!error && std::find(path.begin(), path.end(), "..") != path.end()) {
    path = std::filesystem::weakly_canonical(path, error);
  }
  if (error) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot resolve the path ", given, ": ", error.message()));
  }
  std::string root = path.lexically_normal().string();
  while (root.size() > 1 && root.back() == '/') root.pop_back();
  return std::make_unique<DirectoryStorage>(root,
                                            DirectoryStorage::Sync::kAlways);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Storage>> OpenStorage(
    const std::string& url, const StorageOptions& options) {
  const size_t end = url.find("://");
  if (end == std::string::npos || url.find('/') < end) {
    return OpenDirectoryStorage(url);
  }
  const std::string scheme = absl::AsciiStrToLower(url.substr(0, end));
  const std::string rest = url.substr(end + 3);
  if (scheme == "s3") {
    S3Limits limits;
    if (options.timeout_ms > 0) {
      limits.retry_window = std::chrono::milliseconds(options.timeout_ms);
      limits.stall_seconds =
          std::min(limits.stall_seconds, (options.timeout_ms + 999) / 1000);
    }
    return OpenS3Storage(rest, options, limits);
  }
  if (scheme == "file") {
    const absl::StatusOr<std::string> path = PathOfFileUrl(rest);
    if (!path.ok()) return path.status();
    return OpenDirectoryStorage(*path);
  }
  if (scheme == "http" || scheme == "https") {
    return BadLocation("the address of an S3 server belongs in --s3-endpoint");
  }
  return BadLocation(
      absl::StrCat(PrintableText(scheme), ":// is not supported"));
}

}  // namespace kv739::backup
