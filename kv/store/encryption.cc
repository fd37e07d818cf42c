#include "kv/store/encryption.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/checksum.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

constexpr absl::string_view kFramesMagic("kv739enc\1\0\0\0", 12);  // version 1
constexpr size_t kFramesFields = kFramesMagic.size() + kKeyIdBytes + kSaltBytes;
constexpr size_t kLengthBytes = kFrameOverhead - kTagBytes;

// The length and its complement.
uint32_t LengthWord(uint32_t length) { return length | ~length << 16; }

// Whether a crash can explain the bad frame at `at`: the file ends inside it,
// or has only zeros from the frame's start or from one of its sectors on.
bool IsTornFrame(absl::string_view file, size_t at) {
  const size_t used = file.find_last_not_of('\0') + 1;
  const size_t end = std::min(file.size(), (used + 511) / 512 * 512);
  const size_t length = FrameLength(file.substr(at));
  return used <= at ||
         at + (length == 0 ? kLengthBytes : kFrameOverhead + length) > end;
}

}  // namespace

absl::StatusOr<std::optional<FileCipher>> Keyring::CipherFor(
    absl::string_view path, absl::string_view id,
    absl::string_view header) const {
  if (current && current->Id() == id) return FileCipher(*current, header);
  if (old && old->Id() == id) return FileCipher(*old, header);
  if (id.empty() && accepts_plaintext) return std::nullopt;
  if (id.empty()) {
    return absl::DataLossError(
        absl::StrCat(path, " is plaintext in an encrypted data directory"));
  }
  return absl::FailedPreconditionError(absl::StrCat(
      path, " is encrypted with key ", absl::BytesToHexString(id),
      ", which this server does not have; set encryption.key_file or "
      "encryption.old_key_file to the file with that key"));
}

FileCipher AppendFileHeader(const EncryptionKey& key, std::string* out) {
  const std::string fields =
      absl::StrCat(kFramesMagic, key.Id(), RandomBytes(kSaltBytes));
  AppendFixed64(&out->append(fields), ChecksumOf(fields));
  out->append(kFrameBytes - kFramesFields - sizeof(uint64_t), '\0');
  return {key, fields};
}

absl::StatusOr<std::string> KeyIdOfFile(absl::string_view path,
                                        absl::string_view start) {
  if (!absl::StartsWith(start, kFramesMagic.substr(0, 8))) return "";
  uint64_t checksum = 0;
  if (start.size() < kFrameBytes ||
      !Reader(start.substr(kFramesFields)).Fixed64(&checksum) ||
      checksum != ChecksumOf(start.substr(0, kFramesFields))) {
    return absl::DataLossError(absl::StrCat(path, " has a corrupt header"));
  }
  if (!absl::StartsWith(start, kFramesMagic)) {
    return absl::FailedPreconditionError(
        absl::StrCat(path, " has a newer format; upgrade kv739d"));
  }
  return std::string(start.substr(kFramesMagic.size(), kKeyIdBytes));
}

absl::StatusOr<std::optional<FileCipher>> CipherOfFile(
    const Keyring& keys, absl::string_view path, absl::string_view start) {
  if (start.empty()) return std::nullopt;
  const absl::StatusOr<std::string> id = KeyIdOfFile(path, start);
  if (!id.ok()) return id.status();
  return keys.CipherFor(path, *id, start.substr(0, kFramesFields));
}

void AppendFrames(const FileCipher& cipher, uint64_t offset,
                  absl::string_view content, std::string* out) {
  for (size_t at = 0; at < content.size(); at += kFrameContent) {
    const absl::string_view part = content.substr(at, kFrameContent);
    AppendFixed32(out, LengthWord(static_cast<uint32_t>(part.size())));
    out->append(part.size() + kTagBytes, '\0');
    char* const body = out->data() + out->size() - part.size() - kTagBytes;
    cipher.Encrypt({offset}, {body - kLengthBytes, kLengthBytes}, part, body);
    offset += kFrameBytes;
  }
}

size_t FrameLength(absl::string_view bytes) {
  uint32_t word = 0;
  const uint32_t length = Reader(bytes).Fixed32(&word) ? word & 0xffff : 0;
  return word == LengthWord(length) && length <= kFrameContent ? length : 0;
}

size_t DecryptFrame(const FileCipher& cipher, uint64_t offset,
                    absl::string_view bytes, char* out) {
  const size_t length = FrameLength(bytes);
  if (length == 0 || kFrameOverhead + length > bytes.size()) return 0;
  const absl::string_view body = bytes.substr(kLengthBytes, length + kTagBytes);
  return cipher.Decrypt({offset}, bytes.substr(0, kLengthBytes), body, out)
             ? length
             : 0;
}

absl::Status CorruptFrame(absl::string_view path, uint64_t offset) {
  return absl::DataLossError(absl::StrCat(path, " at offset ", offset,
                                          ": frame fails authentication"));
}

std::string EncryptFile(const Keyring& keys, absl::string_view content) {
  if (!keys.current || content.empty()) return std::string(content);
  std::string file;
  const FileCipher cipher = AppendFileHeader(*keys.current, &file);
  AppendFrames(cipher, kFrameBytes, content, &file);
  return file;
}

absl::StatusOr<std::string> DecryptFile(const Keyring& keys,
                                        absl::string_view path,
                                        std::string file, bool grows) {
  const auto found = CipherOfFile(keys, path, file);
  if (!found.ok()) return found.status();
  const std::optional<FileCipher>& cipher = *found;
  if (!cipher) return file;
  size_t size = 0;  // the content overwrites what was read before
  for (size_t at = kFrameBytes; at < file.size();) {
    const absl::string_view rest = absl::string_view(file).substr(at);
    const size_t length = DecryptFrame(*cipher, at, rest, &file[size]);
    if (length == 0 && grows && IsTornFrame(file, at)) break;
    if (length == 0) return CorruptFrame(path, at);
    size += length;
    at += kFrameOverhead + length;
  }
  file.resize(size);
  return file;
}

}  // namespace kv739::kv
