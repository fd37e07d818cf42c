#include "server/frontend/http/request.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "kv/base/types.h"

namespace kv739::gateway {
namespace {

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(what);
}

// Digits alone: no sign, no blanks.
bool ParseDigits(absl::string_view text, uint64_t* number) {
  return !text.empty() &&
         std::all_of(text.begin(), text.end(), absl::ascii_isdigit) &&
         absl::SimpleAtoi(text, number);
}

// Bounds the work of the parser, which allocates for every value and compares
// each field of an object with all before it. Does not validate.
absl::Status CheckShape(absl::string_view json) {
  // Valid requests have at most 4 levels, 4 fields and about 4000 values.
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
        return Wrong("the JSON body is nested too deeply");
      }
      fields[depth] = 0;
    } else if (c == ']' || c == '}') {
      if (depth > 0) --depth;
    } else if (c == ':' && ++fields[depth] > kMaxFields) {
      return Wrong(absl::StrCat("an object in the body has more than ",
                                kMaxFields, " fields"));
    } else if (c == ',' && ++values > kMaxValues) {
      return Wrong(
          absl::StrCat("the body has more than ", kMaxValues,
                       " JSON values; split it into several requests"));
    }
  }
  return absl::OkStatus();
}

VersionMatch ParseVersionMatch(const std::string* header, bool weak_matches) {
  VersionMatch match;
  if (header == nullptr) return match;
  match.given = true;
  for (absl::string_view tag : absl::StrSplit(*header, ',')) {
    tag = absl::StripAsciiWhitespace(tag);
    if (tag == "*") match.any = true;
    if (weak_matches) absl::ConsumePrefix(&tag, "W/");
    // People forget the quotes.
    if (absl::ConsumePrefix(&tag, "\"")) absl::ConsumeSuffix(&tag, "\"");
    uint64_t version = 0;
    if (ParseDigits(tag, &version)) match.versions.push_back(version);
  }
  return match;
}

}  // namespace

absl::StatusOr<std::string> PercentDecode(absl::string_view text, Part part) {
  std::string out;
  out.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '+' && part == Part::kQuery) {
      out += ' ';
    } else if (text[i] != '%') {
      out += text[i];
    } else if (i + 2 < text.size() && absl::ascii_isxdigit(text[i + 1]) &&
               absl::ascii_isxdigit(text[i + 2])) {
      out += absl::HexStringToBytes(text.substr(i + 1, 2));
      i += 2;
    } else {
      return Wrong(
          "a % in the URL is not followed by two hexadecimal digits; write a "
          "literal % as %25");
    }
  }
  return out;
}

absl::StatusOr<std::string> KeyInPath(absl::string_view path,
                                      absl::string_view beginning) {
  path.remove_prefix(std::min(beginning.size(), path.size()));
  return PercentDecode(path, Part::kPath);
}

kv::Request KeyRequest(kv::Action action, std::string key, std::string value) {
  return {{action, std::move(key), std::move(value)}};
}

std::vector<kv::Option> NumberOptions(kv::OptionMask mask) {
  std::vector<kv::Option> options;
  for (const kv::Option option : kv::kOptions) {
    if ((mask & kv::MaskOf(option)) != 0 &&
        kv::Describe(option).type != kv::OptionRow::Type::kFlag) {
      options.push_back(option);
    }
  }
  return options;
}

std::vector<absl::string_view> NamesOf(const std::vector<kv::Option>& options) {
  std::vector<absl::string_view> names;
  names.reserve(options.size());
  for (const kv::Option option : options) {
    names.emplace_back(kv::Describe(option).name);
  }
  return names;
}

absl::Status SetOption(kv::Option option, absl::string_view digits,
                       kv::Options* options) {
  const kv::OptionRow row = kv::Describe(option);
  const bool is_signed = row.type == kv::OptionRow::Type::kSigned;
  const bool negative = is_signed && absl::ConsumePrefix(&digits, "-");
  const uint64_t largest =
      is_signed ? uint64_t{INT64_MAX} + (negative ? 1 : 0) : UINT64_MAX;
  uint64_t number = 0;
  if (!ParseDigits(digits, &number) || number > largest) {
    return Wrong(absl::StrCat(
        "'", row.name, "' must be ",
        is_signed ? "an integer of 64 bits"
                  : "a version, or 0 for a key that does not exist"));
  }
  options->Set(option, negative ? 0 - number : number);
  return absl::OkStatus();
}

absl::StatusOr<Parameters> Parameters::Parse(
    absl::string_view query, const std::vector<absl::string_view>& known) {
  Parameters parameters;
  for (const absl::string_view pair :
       absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<absl::string_view, absl::string_view> halves =
        absl::StrSplit(pair, absl::MaxSplits('=', 1));
    const auto name = PercentDecode(halves.first, Part::kQuery);
    auto value = PercentDecode(halves.second, Part::kQuery);
    if (!name.ok()) return name.status();
    if (!value.ok()) return value.status();
    if (std::find(known.begin(), known.end(), *name) == known.end()) {
      return Wrong(absl::StrCat(
          "unknown parameter '", *name, "'; ",
          known.empty() ? "this path accepts no parameters"
                        : absl::StrCat("valid parameters: ",
                                       absl::StrJoin(known, ", "))));
    }
    if (!parameters.values_.emplace(*name, *std::move(value)).second) {
      return Wrong(absl::StrCat("parameter '", *name, "' is given twice"));
    }
  }
  return parameters;
}

const std::string* Parameters::Find(const std::string& name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? nullptr : &found->second;
}

absl::StatusOr<bool> Parameters::Flag(const std::string& name) const {
  const std::string* const value = Find(name);
  if (value == nullptr || *value == "false" || *value == "0") return false;
  if (value->empty() || *value == "true" || *value == "1") return true;
  return Wrong(
      absl::StrCat(name, " is '", *value, "'; it must be true or ", "false"));
}

absl::StatusOr<size_t> Parameters::Count(const std::string& name,
                                         size_t left_out, size_t max) const {
  const std::string* const value = Find(name);
  if (value == nullptr) return left_out;
  uint64_t number = 0;
  if (ParseDigits(*value, &number) && number >= 1 && number <= max) {
    return number;
  }
  return Wrong(
      absl::StrCat(name, " is '", *value, "'; it must be between 1 and ", max));
}

bool VersionMatch::Matches(uint64_t version) const {
  return version != 0 && (any || std::find(versions.begin(), versions.end(),
                                           version) != versions.end());
}

Conditions ConditionsOf(const http::Request& request) {
  return {ParseVersionMatch(request.FindHeader("if-match"),
                            /*weak_matches=*/false),
          ParseVersionMatch(request.FindHeader("if-none-match"),
                            /*weak_matches=*/true)};
}

std::string ETag(uint64_t version) { return absl::StrCat("\"", version, "\""); }

std::string CursorWord(const kv::ScanRequest& position) {
  return absl::StrCat(position.slot, "-",
                      absl::BytesToHexString(position.from));
}

absl::Status ParseCursor(absl::string_view word, kv::ScanRequest* position) {
  if (word.empty()) return absl::OkStatus();
  const std::pair<absl::string_view, absl::string_view> halves =
      absl::StrSplit(word, absl::MaxSplits('-', 1));
  uint64_t slot = 0;
  const absl::string_view from = halves.second;
  if (!ParseDigits(halves.first, &slot) || slot >= kv::kSlotCount ||
      !absl::StrContains(word, '-') || from.size() % 2 != 0 ||
      from.size() > 2 * kv::kMaxKeyBytes ||
      !std::all_of(from.begin(), from.end(), absl::ascii_isxdigit)) {
    return Wrong(
        "invalid cursor; use the cursor that the previous page returned");
  }
  position->slot = static_cast<uint32_t>(slot);
  position->from = absl::HexStringToBytes(from);
  return absl::OkStatus();
}

absl::Status CheckFields(const Json& object,
                         const std::vector<absl::string_view>& known) {
  if (!object.is_object()) {
    return Wrong(absl::StrCat("expected a JSON object with ",
                              absl::StrJoin(known, ", ")));
  }
  for (const auto& item : object.items()) {
    if (std::find(known.begin(), known.end(), item.key()) != known.end()) {
      continue;
    }
    return Wrong(absl::StrCat("unknown field '", item.key().substr(0, 100),
                              "'; valid fields: ", absl::StrJoin(known, ", ")));
  }
  return absl::OkStatus();
}

absl::StatusOr<Json> ParseObject(absl::string_view text,
                                 const std::vector<absl::string_view>& known) {
  if (absl::Status status = CheckShape(text); !status.ok()) return status;
  Json object = Json::parse(text.begin(), text.end(), nullptr,
                            /*allow_exceptions=*/false);
  if (object.is_discarded()) return Wrong("the body is not valid JSON");
  if (absl::Status status = CheckFields(object, known); !status.ok()) {
    return status;
  }
  return object;
}

absl::StatusOr<std::string> BytesOf(const Json& object, const char* field) {
  const auto found = object.find(field);
  if (found == object.end()) {
    return Wrong(absl::StrCat("the field '", field, "' is missing"));
  }
  if (found->is_string()) return found->get<std::string>();
  std::string bytes;
  if (found->is_object() && found->size() == 1 && found->contains("base64") &&
      (*found)["base64"].is_string() &&
      absl::Base64Unescape((*found)["base64"].get_ref<const std::string&>(),
                           &bytes)) {
    return bytes;
  }
  return Wrong(absl::StrCat("the field '", field,
                            "' must be a string or {\"base64\": \"...\"}"));
}

absl::Status ReadOptions(const Json& object, kv::Options* options) {
  absl::Status status;
  for (const kv::Option option : kv::kOptions) {
    const auto found = object.find(kv::Describe(option).name);
    if (found == object.end()) continue;
    status.Update(SetOption(
        option, found->is_string() ? found->get<std::string>() : found->dump(),
        options));
  }
  return status;
}

}  // namespace kv739::gateway
