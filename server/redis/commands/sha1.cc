#include "server/redis/commands/sha1.h"

#include <openssl/evp.h>

#include <array>

#include "absl/strings/escaping.h"

namespace kv739::redis {

std::string Sha1Hex(absl::string_view bytes) {
  std::array<unsigned char, kSha1HexBytes / 2> digest = {};
  if (EVP_Digest(bytes.data(), bytes.size(), digest.data(), nullptr, EVP_sha1(),
                 nullptr) != 1) {
    return "";
  }
  return absl::BytesToHexString(
      {reinterpret_cast<const char*>(digest.data()), digest.size()});
}

}  // namespace kv739::redis
