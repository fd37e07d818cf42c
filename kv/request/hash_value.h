// The bytes of a value of ValueType::kHash (docs/internals/storage_format.md).
#ifndef KV739_KV_REQUEST_HASH_VALUE_H_
#define KV739_KV_REQUEST_HASH_VALUE_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// Fields and their values, in the order in which they were added. The fields
// are unique, and there is at least one.
using HashFields = std::vector<std::pair<std::string, std::string>>;

// The size of the encoding is kHashHeaderBytes plus this for each field.
size_t HashFieldBytes(size_t field_size, size_t value_size);
inline constexpr size_t kHashHeaderBytes = 1;

std::string EncodeHash(const HashFields& fields);
// None unless EncodeHash() makes these bytes from valid fields.
std::optional<HashFields> DecodeHash(absl::string_view bytes);
// Whether DecodeHash() accepts them, without copying the fields.
bool IsEncodedHash(absl::string_view bytes);

// For working on the encoding, without a copy of each field.
using HashFieldVisitor =
    absl::FunctionRef<void(absl::string_view field, absl::string_view value)>;
// Stops and returns false at malformed bytes. Does not check for duplicates.
bool VisitHash(absl::string_view bytes, HashFieldVisitor visit);
// The field that begins at `offset` of a valid encoding, and its value.
std::pair<absl::string_view, absl::string_view> HashFieldAt(
    absl::string_view bytes, size_t offset);
void AppendHashField(std::string* bytes, absl::string_view field,
                     absl::string_view value);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_HASH_VALUE_H_
