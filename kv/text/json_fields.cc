#include "kv/text/json_fields.h"

#include <algorithm>
#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/json_syntax.h"

namespace kv739 {
namespace {

// Bounds the work of the parser, which allocates for every value and compares
// each field of an object with all before it. Does not validate.
absl::Status CheckJsonShape(absl::string_view json) {
  // Valid requests have at most 4 levels, 6 fields and about 8000 values.
  constexpr size_t kMaxDepth = 16;
  constexpr int kMaxFields = 16;
  constexpr int kMaxValues = 16'384;
  std::array<int, kMaxDepth + 1> fields = {};  // of each open object
  size_t depth = 0;
  int values = 1;
  bool quoted = false;
  for (size_t i = 0; i < json.size(); ++i) {
    const char c = json[i];
    if (c == '"') {
      quoted = !quoted;
    } else if (quoted) {
      if (c == '\\') ++i;
    } else if (c == '[' || c == '{') {
      if (++depth > kMaxDepth) {
        return absl::InvalidArgumentError("the JSON body is nested too deeply");
      }
      fields[depth] = 0;
    } else if (c == ']' || c == '}') {
      if (depth > 0) --depth;
    } else if (c == ':' && ++fields[depth] > kMaxFields) {
      return absl::InvalidArgumentError(absl::StrCat(
          "an object in the body has more than ", kMaxFields, " fields"));
    } else if (c == ',' && ++values > kMaxValues) {
      return absl::InvalidArgumentError(
          absl::StrCat("the body has more than ", kMaxValues,
                       " JSON values; split it into several requests"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckFields(const nlohmann::ordered_json& object,
                         const std::vector<absl::string_view>& known) {
  if (!object.is_object()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "expected a JSON object with ", absl::StrJoin(known, ", ")));
  }
  for (const auto& item : object.items()) {
    if (std::find(known.begin(), known.end(), item.key()) != known.end()) {
      continue;
    }
    return absl::InvalidArgumentError(
        absl::StrCat("unknown field '", item.key().substr(0, 100),
                     "'; valid fields: ", absl::StrJoin(known, ", ")));
  }
  return absl::OkStatus();
}

absl::StatusOr<nlohmann::ordered_json> ParseObject(
    absl::string_view text, const std::vector<absl::string_view>& known) {
  if (absl::Status status = CheckJsonShape(text); !status.ok()) return status;
  nlohmann::ordered_json object =
      nlohmann::ordered_json::parse(text.begin(), text.end(), nullptr,
                                    /*allow_exceptions=*/false);
  if (object.is_discarded()) {
    return absl::InvalidArgumentError("the body is not valid JSON: " +
                                      DescribeJsonError(text));
  }
  if (absl::Status status = CheckFields(object, known); !status.ok()) {
    return status;
  }
  return object;
}

absl::StatusOr<std::string> BytesOf(const nlohmann::ordered_json& object,
                                    const char* field) {
  const auto found = object.find(field);
  if (found == object.end()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the field '", field, "' is missing"));
  }
  if (found->is_string()) return found->get<std::string>();
  std::string bytes;
  if (found->is_object() && found->size() == 1 && found->contains("base64") &&
      (*found)["base64"].is_string() &&
      absl::Base64Unescape((*found)["base64"].get_ref<const std::string&>(),
                           &bytes)) {
    return bytes;
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "the field '", field, "' must be a string or {\"base64\": \"...\"}"));
}

std::string ScalarText(const nlohmann::ordered_json& value) {
  return value.is_string() ? value.get<std::string>() : value.dump();
}

}  // namespace kv739
