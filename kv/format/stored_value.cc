#include "kv/format/stored_value.h"

#include <xxhash.h>

namespace kv739::kv {
namespace {

constexpr uint8_t kValueFormat = 2;
constexpr uint8_t kNoFlags = 0;

}  // namespace

uint64_t HashValue(absl::string_view key, const StoredValue& value) {
  const auto& [version, bytes] = value;
  const uint64_t seed = XXH3_64bits_withSeed(key.data(), key.size(), version);
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

void EncodeValueRecord(absl::string_view key, const StoredValue& value,
                       std::string* out) {
  const auto& [version, bytes] = value;
  out->clear();
  out->push_back(static_cast<char>(kValueFormat));
  out->push_back(static_cast<char>(kNoFlags));
  AppendFixed64(out, version);
  AppendFixed32(out, static_cast<uint32_t>(HashValue(key, value)));
  out->append(bytes.data(), bytes.size());
}

bool DecodeValueRecord(absl::string_view key, absl::string_view record,
                       StoredValue* out) {
  auto& [version, bytes] = *out;
  Reader in(record);
  uint8_t format = 0;
  uint8_t flags = 0;
  uint32_t checksum = 0;
  if (!in.Byte(&format) || format != kValueFormat || !in.Byte(&flags) ||
      flags != kNoFlags || !in.Fixed64(&version) || !in.Fixed32(&checksum)) {
    return false;
  }
  bytes = in.rest();
  return checksum == static_cast<uint32_t>(HashValue(key, *out));
}

void AppendMovedValue(const StoredValue& value, std::string* out) {
  const auto& [version, bytes] = value;
  AppendFixed64(out, version);
  if (value.exists()) AppendBytes(out, bytes);
}

bool ReadMovedValue(Reader* in, StoredValue* out) {
  *out = {};
  auto& [version, bytes] = *out;
  return in->Fixed64(&version) && (!out->exists() || in->Bytes(&bytes));
}

}  // namespace kv739::kv
