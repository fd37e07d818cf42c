// OpenSSL's AES-256-GCM for backups and the data directory. Each file has its
// own key, derived from the master key and a header with a random salt, so a
// nonce need only be unique within its file. Each thread has its own context.
#ifndef KV739_KV_BASE_CIPHER_H_
#define KV739_KV_BASE_CIPHER_H_

#include <array>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::kv {

inline constexpr size_t kCipherKeyBytes = 32;
inline constexpr size_t kKeyIdBytes = 8;
inline constexpr size_t kSaltBytes = 32;
inline constexpr size_t kTagBytes = 16;

// A master key.
struct EncryptionKey {
  std::string bytes;  // kCipherKeyBytes
  // Names the key without revealing it. Each purpose has its own `label`.
  std::string Id(absl::string_view label = "kv739 storage key id") const;
};

std::string RandomBytes(size_t count);

class FileCipher {
 public:
  struct Nonce {
    uint64_t position = 0;
    uint32_t flags = 0;
  };

  FileCipher(const EncryptionKey& master, absl::string_view header);

  // Writes the ciphertext and then the tag to `out`, which may be `plain`.
  void Encrypt(Nonce nonce, absl::string_view associated,
               absl::string_view plain, char* out) const;
  // The reverse. False if authentication fails; `out` is then undefined.
  [[nodiscard]] bool Decrypt(Nonce nonce, absl::string_view associated,
                             absl::string_view sealed, char* out) const;

 private:
  std::array<unsigned char, kCipherKeyBytes> key_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_CIPHER_H_
