// Strict reading of the JSON that users send. Errors are INVALID_ARGUMENT and
// name the field.
#ifndef KV739_KV_TEXT_JSON_FIELDS_H_
#define KV739_KV_TEXT_JSON_FIELDS_H_

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739 {

// An object with no other fields than `known`. JSON that is deeper or wider
// than any valid request is rejected before it is parsed.
absl::StatusOr<nlohmann::ordered_json> ParseObject(
    absl::string_view text, const std::vector<absl::string_view>& known);
absl::Status CheckFields(const nlohmann::ordered_json& object,
                         const std::vector<absl::string_view>& known);
// A field that is a string, or {"base64": ...} for other bytes.
absl::StatusOr<std::string> BytesOf(const nlohmann::ordered_json& object,
                                    const char* field);
// A string's contents, or the JSON text of any other value. Numbers may come in
// strings, since JavaScript has no integers of 64 bits.
std::string ScalarText(const nlohmann::ordered_json& value);

}  // namespace kv739

#endif  // KV739_KV_TEXT_JSON_FIELDS_H_
