#include "kv/base/secret_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/descriptor.h"
#include "kv/base/text_decoder.h"
#include "kv/base/text_encoding.h"

namespace kv739::kv {
namespace {

std::optional<std::string> EncodedKey(absl::string_view file) {
  std::string text = DecodeText(file);
  absl::StripAsciiWhitespace(&text);
  if (text.size() == 2 * kCipherKeyBytes) {
    if (std::optional<std::string> key = DecodeHex(text)) return key;
  }
  std::string key;
  const bool decoded = absl::Base64Unescape(text, &key) ||
                       absl::WebSafeBase64Unescape(text, &key);
  if (decoded && key.size() == kCipherKeyBytes) return key;
  return std::nullopt;
}

std::optional<std::string> RawKey(absl::string_view file) {
  if (file.size() >= kCipherKeyBytes + 3) {
    absl::ConsumePrefix(&file, "\xef\xbb\xbf");
  }
  if (file.size() < kCipherKeyBytes) return std::nullopt;
  const absl::string_view key = file.substr(0, kCipherKeyBytes);
  const absl::string_view rest = file.substr(kCipherKeyBytes);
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

absl::StatusOr<std::string> ReadSecretFile(const std::string& path) {
  constexpr size_t kLargest = 1 << 20;
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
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
      "base64. Create a new key with `kv739 encryption keygen FILE`"));
}

std::string PassphraseWarning(const std::string& path,
                              const EncryptionKey& key) {
  // One random key in 10^13 consists of printable characters.
  if (!std::ranges::all_of(key.bytes, absl::ascii_isprint)) return "";
  return absl::StrCat(
      "the key in ", path,
      " looks like a passphrase, which is used as it is and may be "
      "guessed; change to a key from `kv739 encryption keygen FILE`");
}

}  // namespace kv739::kv
