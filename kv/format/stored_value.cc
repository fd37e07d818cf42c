#include "kv/format/stored_value.h"

#include "kv/base/checksum.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kValueFormat = 2;
// The upper four bits of the flags are the type of the value.
constexpr int kValueTypeShift = 4;
constexpr uint8_t kExpiryFlag = 1;

void AppendAttributes(Millis expiry, ValueType type, std::string* out) {
  out->push_back(static_cast<char>(static_cast<int>(type) << kValueTypeShift |
                                   (expiry != 0 ? kExpiryFlag : 0)));
  if (expiry != 0) AppendFixed64(out, expiry);
}

bool ReadAttributes(Reader* in, Millis* expiry, ValueType* type) {
  uint8_t flags = 0;
  *expiry = 0;
  if (!in->Byte(&flags)) return false;
  *type = static_cast<ValueType>(flags >> kValueTypeShift);
  if (*type > ValueType::kLast) return false;
  flags &= (1 << kValueTypeShift) - 1;
  return flags == 0 ||
         (flags == kExpiryFlag && in->Fixed64(expiry) && *expiry != 0);
}

bool ParseValueRecord(absl::string_view record, StoredValue* out,
                      uint32_t* checksum) {
  auto& [version, bytes, expiry, type] = *out;
  Reader in(record);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kValueFormat ||
      !ReadAttributes(&in, &expiry, &type) || !in.Fixed64(&version) ||
      !in.Fixed32(checksum)) {
    return false;
  }
  bytes = in.rest();
  return true;
}

}  // namespace

uint64_t HashValue(absl::string_view key, const StoredValue& value) {
  const auto& [version, bytes, expiry, type] = value;
  const uint64_t seed = ChecksumOf(key, version);
  // No expiry reaches the upper bits, and plain bytes leave them alone.
  const uint64_t attributes = expiry ^ static_cast<uint64_t>(type) << 60;
  return ChecksumOf(bytes, seed ^ attributes);
}

void EncodeValueHeader(absl::string_view key, const StoredValue& value,
                       std::string* out) {
  const auto& [version, bytes, expiry, type] = value;
  out->clear();
  out->push_back(static_cast<char>(kValueFormat));
  AppendAttributes(expiry, type, out);
  AppendFixed64(out, version);
  AppendFixed32(out, static_cast<uint32_t>(HashValue(key, value)));
}

void EncodeValueRecord(absl::string_view key, const StoredValue& value,
                       std::string* out) {
  EncodeValueHeader(key, value, out);
  out->append(value.bytes.data(), value.bytes.size());
}

bool DecodeValueRecord(absl::string_view key, absl::string_view record,
                       StoredValue* out) {
  uint32_t checksum = 0;
  return ParseValueRecord(record, out, &checksum) &&
         checksum == static_cast<uint32_t>(HashValue(key, *out));
}

bool PeekAtValueRecord(absl::string_view record, StoredValue* out) {
  uint32_t checksum = 0;
  return ParseValueRecord(record, out, &checksum);
}

void AppendMovedValue(const StoredValue& value, bool attributes,
                      std::string* out) {
  const auto& [version, bytes, expiry, type] = value;
  AppendFixed64(out, version);
  if (!value.exists()) return;
  if (attributes) AppendAttributes(expiry, type, out);
  AppendBytes(out, bytes);
}

bool ReadMovedValue(Reader* in, bool attributes, StoredValue* out) {
  *out = {};
  auto& [version, bytes, expiry, type] = *out;
  if (!in->Fixed64(&version)) return false;
  return !out->exists() ||
         ((!attributes || ReadAttributes(in, &expiry, &type)) &&
          in->Bytes(&bytes));
}

}  // namespace kv739::kv
