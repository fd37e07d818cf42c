#include "kv/request/hash_value.h"

#include <cstdint>

#include "absl/container/flat_hash_set.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kHashValueFormat = 1;

// False if the bytes are malformed; `visit` may have been called by then.
template <typename Visit>
bool VisitHashFields(absl::string_view bytes, Visit visit) {
  Reader in(bytes);
  uint8_t format = 0;
  if (!in.Byte(&format) || format != kHashValueFormat) return false;
  absl::flat_hash_set<absl::string_view> seen;
  do {
    absl::string_view field;
    absl::string_view value;
    if (!in.Bytes(&field) || !in.Bytes(&value) || !seen.insert(field).second) {
      return false;
    }
    visit(field, value);
  } while (!in.done());
  return true;
}

}  // namespace

size_t HashFieldBytes(size_t field_size, size_t value_size) {
  std::string lengths;
  AppendVarint(&lengths, field_size);
  AppendVarint(&lengths, value_size);
  return lengths.size() + field_size + value_size;
}

std::string EncodeHash(const HashFields& fields) {
  std::string out(1, static_cast<char>(kHashValueFormat));
  for (const auto& [field, value] : fields) {
    AppendBytes(&out, field);
    AppendBytes(&out, value);
  }
  return out;
}

std::optional<HashFields> DecodeHash(absl::string_view bytes) {
  HashFields fields;
  const auto add = [&fields](absl::string_view field, absl::string_view value) {
    fields.emplace_back(std::string(field), std::string(value));
  };
  if (!VisitHashFields(bytes, add)) return std::nullopt;
  return fields;
}

bool IsEncodedHash(absl::string_view bytes) {
  return VisitHashFields(bytes, [](absl::string_view, absl::string_view) {});
}

}  // namespace kv739::kv
