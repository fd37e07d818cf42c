#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/backup/storages/open_storage.h"
#include "client/backup/storages/secret_file.h"
#include "kv/base/text_encoding.h"

namespace kv739::backup {
namespace {

constexpr size_t kKeyFileBytes = 32;

std::optional<std::string> EncodedKey(absl::string_view file) {
  std::string text = WithoutByteOrderMark(file);
  absl::StripAsciiWhitespace(&text);
  if (text.size() == 2 * kKeyFileBytes) {
    if (std::optional<std::string> key = DecodeHex(text)) return key;
  }
  std::string key;
  const bool decoded = absl::Base64Unescape(text, &key) ||
                       absl::WebSafeBase64Unescape(text, &key);
  if (decoded && key.size() == kKeyFileBytes) return key;
  return std::nullopt;
}

std::optional<std::string> RawKey(absl::string_view file) {
  if (file.size() >= kKeyFileBytes + 3) {
    absl::ConsumePrefix(&file, "\xef\xbb\xbf");
  }
  if (file.size() < kKeyFileBytes) return std::nullopt;
  const absl::string_view key = file.substr(0, kKeyFileBytes);
  const absl::string_view rest = file.substr(kKeyFileBytes);
  if (!rest.empty() && rest != "\n" && rest != "\r\n") return std::nullopt;
  // A shorter line of text must not count its line end: an editor may change
  // that, and the backup would be lost.
  const absl::string_view line =
      absl::StripSuffix(absl::StripSuffix(key, "\n"), "\r");
  if (line.size() < key.size() &&
      std::all_of(line.begin(), line.end(), absl::ascii_isprint)) {
    return std::nullopt;
  }
  return std::string(key);
}

}  // namespace

absl::StatusOr<EncryptionKey> ReadKeyFile(const std::string& path) {
  const absl::StatusOr<std::string> file = ReadSecretFile(path);
  if (!file.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "cannot read the key file ", path, ": ", file.status().message()));
  }
  std::optional<std::string> key = EncodedKey(*file);
  if (!key) key = RawKey(*file);
  if (key) return EncryptionKey{*std::move(key)};
  return absl::InvalidArgumentError(absl::StrCat(
      "the key file ", path, " (", file->size(),
      " bytes) holds no key: expected 32 bytes, raw, as 64 hex digits or in "
      "base64. For a new backup, create one with `openssl rand -hex 32`"));
}

}  // namespace kv739::backup
