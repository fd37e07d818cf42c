// The master keys of a server, and the encrypted form of all files but the WAL:
// a header, then frames (docs/internals/encryption_format.md). Each header
// names its master key by an ID; that of plaintext is empty. Any thread.
#ifndef KV739_KV_STORE_ENCRYPTION_H_
#define KV739_KV_STORE_ENCRYPTION_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/cipher.h"

namespace kv739::kv {

struct Keyring {
  std::optional<EncryptionKey> current = {};  // none: new files are plaintext
  std::optional<EncryptionKey> old = {};      // only for reading
  bool accepts_plaintext = true;

  bool empty() const { return !current && !old; }
  // A file with another ID is pending: it has to be converted.
  std::string current_id() const { return current ? current->Id() : ""; }
  // The cipher of the file `path`; none for plaintext. FAILED_PRECONDITION if
  // its key is missing, DATA_LOSS for plaintext that is not accepted.
  absl::StatusOr<std::optional<FileCipher>> CipherFor(
      absl::string_view path, absl::string_view id,
      absl::string_view header) const;
};

inline constexpr uint64_t kFrameBytes = 4096;  // also the size of the header
inline constexpr uint64_t kFrameOverhead = 4 + kTagBytes;
inline constexpr uint64_t kFrameContent = kFrameBytes - kFrameOverhead;

// Appends a header with a new salt, and returns the cipher of that file.
FileCipher AppendFileHeader(const EncryptionKey& key, std::string* out);
// Of the file that begins with `start`. DATA_LOSS for a corrupt header.
absl::StatusOr<std::string> KeyIdOfFile(absl::string_view path,
                                        absl::string_view start);
absl::StatusOr<std::optional<FileCipher>> CipherOfFile(const Keyring& keys,
                                                       absl::string_view path,
                                                       absl::string_view start);

// Appends the frames for `content`. The first one is at `offset` of its file.
void AppendFrames(const FileCipher& cipher, uint64_t offset,
                  absl::string_view content, std::string* out);
// The length that the frame at the start of `bytes` claims; 0 if it is invalid.
size_t FrameLength(absl::string_view bytes);
// Decrypts that frame and returns its length; 0 if it is incomplete or altered.
size_t DecryptFrame(const FileCipher& cipher, uint64_t offset,
                    absl::string_view bytes, char* out);
absl::Status CorruptFrame(absl::string_view path, uint64_t offset);

// A whole file, as `keys` want it stored, and the reverse. In a file that
// `grows` by appends, a crash may have torn the last frame, which is dropped.
std::string EncryptFile(const Keyring& keys, absl::string_view content);
absl::StatusOr<std::string> DecryptFile(const Keyring& keys,
                                        absl::string_view path,
                                        std::string file, bool grows = false);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_ENCRYPTION_H_
