#include "client/command/recover/plan_file.h"

#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <sstream>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/command/base/json_line.h"
#include "client/command/recover/plan_view.h"
#include "client/command/transfer/line_reader.h"

namespace kv739::command {
namespace {

constexpr absl::string_view kPlanBegin = "-----BEGIN KV739 RECOVERY PLAN-----";
constexpr absl::string_view kPlanEnd = "-----END KV739 RECOVERY PLAN-----";
constexpr char kEncodedPlanField[] = "encoded";
constexpr size_t kPlanColumns = 76;
constexpr size_t kMaxPlanFileBytes = 8 << 20;

absl::Status BadPlanFile(absl::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat(why, "; run `kv739 recover plan` again"));
}

absl::Status EditedPlanFile(absl::string_view part) {
  return BadPlanFile(
      absl::StrCat(part,
                   " differs from the encoded plan: the file was edited, or "
                   "another release of kv739 wrote it"));
}

// As UTF-8 with \n and without a byte order mark.
absl::StatusOr<std::string> ReadPlanText(std::istream& in) {
  std::string bytes(kMaxPlanFileBytes + 1, '\0');
  in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  if (in.bad()) return absl::InvalidArgumentError(std::strerror(errno));
  bytes.resize(in.gcount());
  if (bytes.size() > kMaxPlanFileBytes) {
    return BadPlanFile("the file is too large for a recovery plan");
  }
  std::istringstream saved(bytes);
  transfer::LineReader lines(&saved);
  std::string text;
  while (lines.Next()) absl::StrAppend(&text, lines.text(), "\n");
  if (!lines.status().ok()) return BadPlanFile("the file is not text");
  return text;
}

absl::StatusOr<recovery::Plan> DecodeBase64Plan(absl::string_view base64) {
  std::string bytes;
  if (!absl::Base64Unescape(base64, &bytes)) {
    return BadPlanFile("the encoded plan was changed");
  }
  return recovery::DecodePlan(bytes);
}

// The number of the first line of `text` that differs from `expected` by more
// than white space; 0 if there is none.
size_t FirstChangedLine(absl::string_view text, absl::string_view expected) {
  std::string wanted(expected);
  std::erase_if(wanted, absl::ascii_isspace);
  size_t matched = 0;
  size_t line = 1;
  for (const char c : text) {
    if (c == '\n') ++line;
    if (absl::ascii_isspace(c)) continue;
    if (matched == wanted.size() || c != wanted[matched++]) return line;
  }
  return matched == wanted.size() ? 0 : line;
}

absl::StatusOr<recovery::Plan> ParseTextPlan(absl::string_view text) {
  // The last ones, because a backup's prefix may have the same words.
  const size_t end = text.rfind(kPlanEnd);
  const size_t begin = text.substr(0, end).rfind(kPlanBegin);
  if (begin == absl::string_view::npos || end == absl::string_view::npos) {
    return BadPlanFile("the file is truncated, or is not a recovery plan");
  }
  const size_t start = begin + kPlanBegin.size();
  absl::StatusOr<recovery::Plan> plan =
      DecodeBase64Plan(text.substr(start, end - start));
  if (!plan.ok()) return plan;
  const size_t line =
      FirstChangedLine(text, FormatPlanFile(*plan, /*json=*/false));
  if (line != 0) return EditedPlanFile(absl::StrCat("line ", line));
  return plan;
}

absl::StatusOr<recovery::Plan> ParseJsonPlan(const std::string& text) {
  using Json = nlohmann::json;
  const Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  const auto encoded = json.find(kEncodedPlanField);
  if (encoded == json.end() || !encoded->is_string()) {
    return BadPlanFile("the file is truncated, or is not a recovery plan");
  }
  absl::StatusOr<recovery::Plan> plan =
      DecodeBase64Plan(encoded->get_ref<const std::string&>());
  if (plan.ok() && json != Json::parse(FormatPlanFile(*plan, /*json=*/true))) {
    return EditedPlanFile("a field");
  }
  return plan;
}

}  // namespace

std::string FormatPlanFile(const recovery::Plan& plan, bool json) {
  const std::string base64 = absl::Base64Escape(recovery::EncodePlan(plan));
  if (json) {
    nlohmann::ordered_json object = RecoveryPlanJson(plan);
    object[kEncodedPlanField] = base64;
    return JsonLine(object);
  }
  std::string text =
      absl::StrCat(RecoveryPlanText(plan), "\n", kPlanBegin, "\n");
  for (absl::string_view line :
       absl::StrSplit(base64, absl::ByLength(kPlanColumns))) {
    absl::StrAppend(&text, line, "\n");
  }
  return absl::StrCat(text, kPlanEnd, "\n");
}

absl::StatusOr<recovery::Plan> ReadPlanFile(std::istream& in) {
  const absl::StatusOr<std::string> text = ReadPlanText(in);
  if (!text.ok()) return text.status();
  const absl::string_view content = absl::StripAsciiWhitespace(*text);
  if (content.empty()) return BadPlanFile("the file is empty");
  return content.front() == '{' ? ParseJsonPlan(*text) : ParseTextPlan(*text);
}

}  // namespace kv739::command
