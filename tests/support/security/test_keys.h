// Master keys for tests. With KV739_TEST_ENCRYPTED set, the tests of the WAL
// and the store that use TestKeys() run on encrypted files.
#ifndef KV739_TESTS_SUPPORT_SECURITY_TEST_KEYS_H_
#define KV739_TESTS_SUPPORT_SECURITY_TEST_KEYS_H_

#include <cstdlib>
#include <optional>
#include <string>

#include "kv/store/encryption.h"

namespace kv739::test {

// The key that consists of this letter; none for '-'.
inline std::optional<kv::EncryptionKey> KeyOf(char letter) {
  if (letter == '-') return std::nullopt;
  return kv::EncryptionKey{std::string(kv::kCipherKeyBytes, letter)};
}

// Of a server that converts its files from one key to another.
inline kv::Keyring Converting(char from, char to) {
  return {KeyOf(to), KeyOf(from), from == '-' || to == '-'};
}
// Of a server that reads only files with this key.
inline kv::Keyring OnlyKey(char letter) {
  return {KeyOf(letter), std::nullopt, letter == '-'};
}

inline bool TestsEncrypt() {
  return std::getenv("KV739_TEST_ENCRYPTED") != nullptr;
}
inline kv::Keyring TestKeys() { return OnlyKey(TestsEncrypt() ? 'a' : '-'); }

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_SECURITY_TEST_KEYS_H_
