#include "tests/support/security/nonce_watch.h"

#include <openssl/evp.h>
#include <xxhash.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <optional>
#include <random>
#include <unordered_map>

namespace kv739::test {
namespace {

constexpr size_t kWatchedKeyBytes = 32;
constexpr size_t kWatchedNonceBytes = 12;

// Hashes of what this thread is encrypting.
struct Encryption {
  bool active = false;
  uint64_t key = 0;
  uint64_t key_and_nonce = 0;
  uint64_t input = 0;
};
thread_local Encryption encryption;
thread_local std::optional<std::mt19937_64> salts;

struct Inputs {
  std::mutex mutex;
  std::unordered_map<uint64_t, uint64_t> by_nonce;
};
Inputs& AllInputs() {
  static Inputs& inputs = *new Inputs;
  return inputs;
}
std::atomic<uint64_t> encryptions = 0;

void EndEncryption() {
  ++encryptions;
  Inputs& inputs = AllInputs();
  const std::lock_guard lock(inputs.mutex);
  const auto known =
      inputs.by_nonce.emplace(encryption.key_and_nonce, encryption.input).first;
  if (known->second == encryption.input) return;
  std::fputs("one key and nonce have encrypted different bytes\n", stderr);
  std::abort();
}

}  // namespace

uint64_t WatchedEncryptions() { return encryptions; }

void SeedSalts(uint64_t seed) {
  salts.emplace(seed);
  const std::lock_guard lock(AllInputs().mutex);
  AllInputs().by_nonce.clear();
}

// NOLINTBEGIN: the linker chooses these names.
extern "C" {
decltype(EVP_CipherInit_ex) __real_EVP_CipherInit_ex;
decltype(EVP_CipherUpdate) __real_EVP_CipherUpdate;
decltype(EVP_CipherFinal_ex) __real_EVP_CipherFinal_ex;
int __real_RAND_bytes(unsigned char* out, int size);

int __wrap_EVP_CipherInit_ex(EVP_CIPHER_CTX* context, const EVP_CIPHER* cipher,
                             ENGINE* engine, const unsigned char* key,
                             const unsigned char* nonce, int encrypt) {
  if (key != nullptr) encryption.key = XXH3_64bits(key, kWatchedKeyBytes);
  encryption.active = encrypt == 1;
  encryption.key_and_nonce =
      XXH3_64bits_withSeed(nonce, kWatchedNonceBytes, encryption.key);
  encryption.input = 0;
  return __real_EVP_CipherInit_ex(context, cipher, engine, key, nonce, encrypt);
}

int __wrap_EVP_CipherUpdate(EVP_CIPHER_CTX* context, unsigned char* out,
                            int* written, const unsigned char* in, int size) {
  encryption.input = XXH3_64bits_withSeed(in, size, encryption.input);
  return __real_EVP_CipherUpdate(context, out, written, in, size);
}

int __wrap_EVP_CipherFinal_ex(EVP_CIPHER_CTX* context, unsigned char* out,
                              int* written) {
  if (encryption.active) EndEncryption();
  return __real_EVP_CipherFinal_ex(context, out, written);
}

int __wrap_RAND_bytes(unsigned char* out, int size) {
  if (!salts) return __real_RAND_bytes(out, size);
  for (int n = 0; n < size; ++n)
    out[n] = static_cast<unsigned char>((*salts)());
  return 1;
}
}
// NOLINTEND

}  // namespace kv739::test
