#include "kv/base/cipher.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <memory>
#include <optional>

#include "kv/base/coding.h"
#include "kv/base/invariant.h"

namespace kv739::kv {
namespace {

using DerivedKey = std::array<unsigned char, kCipherKeyBytes>;

const unsigned char* CipherInput(absl::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

DerivedKey DeriveKey(const EncryptionKey& key, absl::string_view label) {
  DerivedKey out;
  KV739_KV_CHECK(
      HMAC(EVP_sha256(), key.bytes.data(), static_cast<int>(key.bytes.size()),
           CipherInput(label), label.size(), out.data(), nullptr),
      "OpenSSL provides HMAC-SHA-256");
  return out;
}

// Encrypts `in` and sets `tag`, or decrypts `in` and checks `tag`.
bool RunGcm(const DerivedKey& key, FileCipher::Nonce nonce, bool encrypt,
            absl::string_view associated, absl::string_view in, char* out,
            char* tag) {
  // Never freed, because threads may end after OpenSSL's exit handler.
  static const auto* gcm = EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
  thread_local const std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)>
      owned(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  thread_local std::optional<DerivedKey> loaded;
  EVP_CIPHER_CTX* const context = owned.get();
  auto* const to = reinterpret_cast<unsigned char*>(out);
  std::string iv;
  AppendFixed64(&iv, nonce.position);
  AppendFixed32(&iv, nonce.flags);
  int size = 0;
  const auto update = [&](unsigned char* output, absl::string_view input) {
    return input.empty() ||
           EVP_CipherUpdate(context, output, &size, CipherInput(input),
                            static_cast<int>(input.size())) == 1;
  };
  KV739_KV_CHECK(context != nullptr &&
                     EVP_CipherInit_ex(context, loaded ? nullptr : gcm, nullptr,
                                       loaded == key ? nullptr : key.data(),
                                       CipherInput(iv), encrypt) == 1 &&
                     update(nullptr, associated) && update(to, in),
                 "OpenSSL provides AES-256-GCM");
  loaded = key;
  const auto exchange_tag = [&](int operation) {
    return EVP_CIPHER_CTX_ctrl(context, operation, kTagBytes, tag) == 1;
  };
  return (encrypt || exchange_tag(EVP_CTRL_GCM_SET_TAG)) &&
         EVP_CipherFinal_ex(context, to, &size) == 1 &&
         (!encrypt || exchange_tag(EVP_CTRL_GCM_GET_TAG));
}

}  // namespace

std::string EncryptionKey::Id(absl::string_view label) const {
  const DerivedKey derived = DeriveKey(*this, label);
  return {derived.begin(), derived.begin() + kKeyIdBytes};
}

std::string RandomBytes(size_t count) {
  std::string out(count, '\0');
  KV739_KV_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(out.data()),
                            static_cast<int>(count)) == 1,
                 "OpenSSL provides random bytes");
  return out;
}

FileCipher::FileCipher(const EncryptionKey& master, absl::string_view header)
    : key_(DeriveKey(master, header)) {}

void FileCipher::Encrypt(Nonce nonce, absl::string_view associated,
                         absl::string_view plain, char* out) const {
  KV739_KV_CHECK(
      RunGcm(key_, nonce, true, associated, plain, out, out + plain.size()),
      "OpenSSL encrypts");
}

bool FileCipher::Decrypt(Nonce nonce, absl::string_view associated,
                         absl::string_view sealed, char* out) const {
  if (sealed.size() < kTagBytes) return false;
  sealed.remove_suffix(kTagBytes);
  return RunGcm(key_, nonce, false, associated, sealed, out,
                const_cast<char*>(sealed.end()));
}

}  // namespace kv739::kv
