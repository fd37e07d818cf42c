#include "kv/format/stored_value.h"

#include <xxhash.h>

namespace kv739::kv {
namespace {

constexpr uint8_t kValueFormat = 2;
// The upper four bits of the flags are reserved for the type of the value. All
// values have type 0, plain bytes.
constexpr uint8_t kExpiryFlag = 1;

void AppendFlagsAndExpiry(Millis expiry, std::string* out) {
  out->push_back(static_cast<char>(expiry != 0 ? kExpiryFlag : 0));
  if (expiry != 0) AppendFixed64(out, expiry);
}

bool ReadFlagsAndExpiry(Reader* in, Millis* expiry) {
  uint8_t flags = 0;
  *expiry = 0;
  if (!in->Byte(&flags)) return false;
  return flags == 0 ||
         (flags == kExpiryFlag && in->Fixed64(expiry) && *expiry != 0);
}

}  // namespace

uint64_t HashValue(absl::string_view key, const StoredValue& value) {
  const auto& [version, bytes, expiry] = value;
  const uint64_t seed = XXH3_64bits_withSeed(key.data(), key.size(), version);
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed ^ expiry);
}

void EncodeValueRecord(absl::string_view key, const StoredValue& value,
                       std::string* out) {
  const auto& [version, bytes, expiry] = value;
  out->clear();
  out->push_back(static_cast<char>(kValueFormat));
  AppendFlagsAndExpiry(expiry, out);
  AppendFixed64(out, version);
  AppendFixed32(out, static_cast<uint32_t>(HashValue(key, value)));
  out->append(bytes.data(), bytes.size());
}

bool DecodeValueRecord(absl::string_view key, absl::string_view record,
                       StoredValue* out) {
  auto& [version, bytes, expiry] = *out;
  Reader in(record);
  uint8_t format = 0;
  uint32_t checksum = 0;
  if (!in.Byte(&format) || format != kValueFormat ||
      !ReadFlagsAndExpiry(&in, &expiry) || !in.Fixed64(&version) ||
      !in.Fixed32(&checksum)) {
    return false;
  }
  bytes = in.rest();
  return checksum == static_cast<uint32_t>(HashValue(key, *out));
}

void AppendMovedValue(const StoredValue& value, bool attributes,
                      std::string* out) {
  const auto& [version, bytes, expiry] = value;
  AppendFixed64(out, version);
  if (!value.exists()) return;
  if (attributes) AppendFlagsAndExpiry(expiry, out);
  AppendBytes(out, bytes);
}

bool ReadMovedValue(Reader* in, bool attributes, StoredValue* out) {
  *out = {};
  auto& [version, bytes, expiry] = *out;
  if (!in->Fixed64(&version)) return false;
  return !out->exists() || ((!attributes || ReadFlagsAndExpiry(in, &expiry)) &&
                            in->Bytes(&bytes));
}

}  // namespace kv739::kv
