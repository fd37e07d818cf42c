#include "kv/request/hash_value.h"

#include <cstdint>

#include "absl/container/flat_hash_set.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kHashValueFormat = 1;

}  // namespace

bool VisitHash(absl::string_view bytes, HashFieldVisitor visit) {
  Reader in(bytes);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kHashValueFormat) return false;
  do {
    absl::string_view field;
    absl::string_view value;
    if (!in.Bytes(&field) || !in.Bytes(&value)) return false;
    visit(field, value);
  } while (!in.done());
  return true;
}

std::pair<absl::string_view, absl::string_view> HashFieldAt(
    absl::string_view bytes, size_t offset) {
  Reader in(bytes.substr(offset));
  absl::string_view field;
  absl::string_view value;
  if (!in.Bytes(&field) || !in.Bytes(&value)) return {};
  return {field, value};
}

void AppendHashField(std::string* bytes, absl::string_view field,
                     absl::string_view value) {
  AppendBytes(bytes, field);
  AppendBytes(bytes, value);
}

size_t HashFieldBytes(size_t field_size, size_t value_size) {
  std::string lengths;
  AppendVarint(&lengths, field_size);
  AppendVarint(&lengths, value_size);
  return lengths.size() + field_size + value_size;
}

std::string EncodeHash(const HashFields& fields) {
  std::string out(1, static_cast<char>(kHashValueFormat));
  for (const auto& [field, value] : fields) AppendHashField(&out, field, value);
  return out;
}

std::optional<HashFields> DecodeHash(absl::string_view bytes) {
  if (!IsEncodedHash(bytes)) return std::nullopt;
  HashFields fields;
  VisitHash(bytes, [&fields](absl::string_view field, absl::string_view value) {
    fields.emplace_back(std::string(field), std::string(value));
  });
  return fields;
}

bool IsEncodedHash(absl::string_view bytes) {
  absl::flat_hash_set<absl::string_view> seen;
  bool unique = true;
  const auto note = [&](absl::string_view field, absl::string_view /*value*/) {
    unique &= seen.insert(field).second;
  };
  return VisitHash(bytes, note) && unique;
}

}  // namespace kv739::kv
