#include "server/frontend/http/request.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "kv/base/text_encoding.h"
#include "kv/base/types.h"
#include "kv/text/operation_json.h"
#include "kv/text/units.h"

namespace kv739::http_frontend {
namespace {

absl::Status Wrong(absl::string_view what) {
  return absl::InvalidArgumentError(what);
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

bool IsTrue(absl::string_view flag) {
  return flag.empty() || flag == "true" || flag == "1";
}

absl::Status CheckParameter(absl::string_view name, absl::string_view value,
                            const std::vector<Parameter>& known) {
  const auto row = absl::c_find_if(known, [name](const Parameter& parameter) {
    return parameter.in == Parameter::In::kQuery && parameter.name == name;
  });
  if (row == known.end()) {
    std::string names;
    for (const Parameter& other : known) {
      if (other.in != Parameter::In::kQuery) continue;
      absl::StrAppend(&names, names.empty() ? "valid parameters: " : ", ",
                      other.name);
    }
    return Wrong(absl::StrCat(
        "unknown parameter '", name, "'; ",
        names.empty() ? "this path accepts no parameters" : names));
  }
  if (row->type == Parameter::Type::kFlag && !IsTrue(value) &&
      value != "false" && value != "0") {
    return Wrong(
        absl::StrCat(name, " is '", value, "'; it must be true or false"));
  }
  uint64_t count = 0;
  if (row->type == Parameter::Type::kCount &&
      (!ParseDigits(value, &count) || count < 1 || count > row->max)) {
    return Wrong(absl::StrCat(name, " is '", value,
                              "'; it must be between 1 and ", row->max));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> PercentDecode(absl::string_view text, Part part) {
  std::string out;
  out.reserve(text.size());
  const bool valid =
      part == Part::kQuery
          ? AppendPercentDecoded(absl::StrReplaceAll(text, {{"+", " "}}), &out)
          : AppendPercentDecoded(text, &out);
  if (valid) return out;
  return Wrong(
      "a % in the URL is not followed by two hexadecimal digits; write a "
      "literal % as %25");
}

kv::Request KeyRequest(kv::Action action, std::string key, std::string value) {
  return {{action, std::move(key), std::move(value)}};
}

absl::StatusOr<Parameters> Parameters::Parse(
    absl::string_view query, const std::vector<Parameter>& known) {
  Parameters parameters;
  for (const absl::string_view pair :
       absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<absl::string_view, absl::string_view> halves =
        absl::StrSplit(pair, absl::MaxSplits('=', 1));
    const auto name = PercentDecode(halves.first, Part::kQuery);
    auto value = PercentDecode(halves.second, Part::kQuery);
    if (!name.ok()) return name.status();
    if (!value.ok()) return value.status();
    absl::Status status = CheckParameter(*name, *value, known);
    if (!status.ok()) return status;
    if (!parameters.values_.emplace(*name, *std::move(value)).second) {
      return Wrong(absl::StrCat("parameter '", *name, "' is given twice"));
    }
  }
  for (const Parameter& row : known) {
    if (row.required && row.in == Parameter::In::kQuery &&
        parameters.Find(std::string(row.name)) == nullptr) {
      return Wrong(absl::StrCat("the parameter '", row.name, "' is missing"));
    }
  }
  return parameters;
}

const std::string* Parameters::Find(const std::string& name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? nullptr : &found->second;
}

absl::string_view Parameters::Text(const std::string& name) const {
  const std::string* const value = Find(name);
  return value == nullptr ? absl::string_view() : *value;
}

bool Parameters::Flag(const std::string& name) const {
  const std::string* const value = Find(name);
  return value != nullptr && IsTrue(*value);
}

std::optional<size_t> Parameters::Count(const std::string& name) const {
  uint64_t count = 0;
  if (!ParseDigits(Text(name), &count)) return std::nullopt;
  return count;
}

absl::Status ReadWriteOptions(const RouteRequest& request, kv::Step* write) {
  const Parameters& parameters = request.parameters;
  absl::Status status;
  for (const kv::Option option : kv::kOptions) {
    // The route has rejected the names that it does not list.
    if (const std::string* digits =
            parameters.Find(kv::Describe(option).name)) {
      status.Update(SetOption(option, *digits, &write->options));
    }
  }
  for (const std::string* const text :
       {parameters.Find("ttl"), request.FindHeader("kv739-ttl")}) {
    if (text != nullptr) status.Update(SetTtl(*text, write));
  }
  if (status.ok() && write->LacksChoice()) {
    return Wrong(
        absl::StrCat(write->row().name,
                     " needs a time to live such as ?ttl=30s, or ?ttl=off"));
  }
  return status;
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

std::optional<std::string> KeyFromHex(absl::string_view digits) {
  if (digits.size() > size_t{2} * kv::kMaxLongKeyBytes) return std::nullopt;
  return DecodeHex(digits);
}

std::string CursorWord(const kv::ScanRequest& position) {
  return absl::StrCat(position.slot, "-",
                      absl::BytesToHexString(position.from));
}

absl::Status ParseCursor(absl::string_view word, kv::ScanRequest* position) {
  if (word.empty()) return absl::OkStatus();
  const std::pair<absl::string_view, absl::string_view> halves =
      absl::StrSplit(word, absl::MaxSplits('-', 1));
  uint64_t slot = 0;
  std::optional<std::string> from = KeyFromHex(halves.second);
  if (!ParseDigits(halves.first, &slot) || slot >= kv::kSlotCount ||
      !absl::StrContains(word, '-') || !from ||
      from->size() > kv::kMaxLongKeyBytes) {
    return Wrong(
        "invalid cursor; use the cursor that the previous page returned");
  }
  position->slot = static_cast<uint32_t>(slot);
  position->from = *std::move(from);
  return absl::OkStatus();
}

}  // namespace kv739::http_frontend
