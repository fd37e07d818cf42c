#include "client/command/transfer/csv_layout.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace kv739::command::transfer {
namespace {

constexpr char kDelimiters[] = ",;\t|";
// How far the header is searched for.
constexpr size_t kMaxTitles = 20;
constexpr size_t kMaxTitleBytes = 64 << 10;

struct Title {
  uint64_t line = 0;
  std::string text;
};

CsvColumn ColumnNamed(absl::string_view text) {
  const std::string lower =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(text));
  absl::string_view name = lower;
  if (name.empty()) return {CsvColumn::kUnnamed};
  const bool base64 = absl::ConsumeSuffix(&name, "_base64");
  if (name == "key") return {CsvColumn::kKey, base64};
  if (name == "value") return {CsvColumn::kValue, base64};
  if (name == "version") return {CsvColumn::kVersion};
  if (lower == "ttl_ms") return {CsvColumn::kTimeToLive};
  if (lower == "expires_unix_ms") return {CsvColumn::kExpires};
  if (absl::StartsWith(name, "ttl") || absl::StartsWith(name, "expir")) {
    return {CsvColumn::kOtherTime};
  }
  return {CsvColumn::kUnknown};
}

size_t CountColumns(const CsvLayout& layout, CsvColumn::Kind kind) {
  return std::count_if(
      layout.columns.begin(), layout.columns.end(),
      [kind](const CsvColumn& column) { return column.kind == kind; });
}

// The layout, if `line` names a key and a value with one of the delimiters.
std::optional<CsvLayout> AsHeader(absl::string_view line,
                                  absl::string_view delimiters) {
  for (const char delimiter : delimiters) {
    CsvLayout layout;
    layout.delimiter = delimiter;
    if (SplitCsvLine(line, delimiter, &layout.header) != CsvSplit::kComplete) {
      continue;
    }
    for (const CsvField& field : layout.header) {
      layout.columns.push_back(ColumnNamed(field.text));
      if (!field.quoted &&
          absl::StripAsciiWhitespace(field.text) != field.text) {
        layout.spaces = CsvLayout::Spaces::kPadding;
      }
    }
    if (CountColumns(layout, CsvColumn::kKey) > 0 &&
        CountColumns(layout, CsvColumn::kValue) > 0) {
      return layout;
    }
  }
  return std::nullopt;
}

// Excel's "sep=;".
std::optional<char> DeclaredDelimiter(absl::string_view line) {
  if (absl::ConsumePrefix(&line, "\"")) absl::ConsumeSuffix(&line, "\"");
  if (line.size() != 5 || !absl::StartsWithIgnoreCase(line, "sep=")) {
    return std::nullopt;
  }
  return line.back();
}

bool LooksLikeData(absl::string_view line, char delimiter) {
  if (absl::StartsWith(line, "#")) return false;
  CsvRow row;
  SplitCsvLine(line, delimiter, &row);
  return std::count_if(row.begin(), row.end(), [](const CsvField& field) {
           return !absl::StripAsciiWhitespace(field.text).empty();
         }) > 1;
}

// Checks the header in line `line` and the titles above it.
absl::Status CheckHeader(const CsvLayout& layout, uint64_t line,
                         const std::vector<Title>& titles,
                         std::vector<std::string>* notes) {
  if (CountColumns(layout, CsvColumn::kKey) > 1 ||
      CountColumns(layout, CsvColumn::kValue) > 1) {
    return ErrorAt(line, "the header has more than one key or value column");
  }
  for (const Title& title : titles) {
    if (LooksLikeData(title.text, layout.delimiter)) {
      return ErrorAt(
          title.line,
          absl::StrCat(Excerpt(title.text),
                       " looks like data, but the header is in line ", line,
                       "; remove it, or move the header to the top"));
    }
    notes->push_back(absl::StrCat("line ", title.line, ": ignoring the title ",
                                  Excerpt(title.text)));
  }
  for (size_t i = 0; i < layout.columns.size(); ++i) {
    if (layout.columns[i].kind != CsvColumn::kUnknown) continue;
    notes->push_back(absl::StrCat("line ", line, ": ignoring the column ",
                                  Excerpt(layout.header[i].text)));
  }
  if (layout.spaces == CsvLayout::Spaces::kPadding) {
    notes->push_back(absl::StrCat(
        "line ", line,
        ": ignoring spaces around unquoted fields, as the header has them"));
  }
  return absl::OkStatus();
}

// The layout of a file whose first row is `line`, number `number`.
absl::StatusOr<CsvLayout> WithoutHeader(absl::string_view line, uint64_t number,
                                        absl::string_view delimiters) {
  CsvLayout layout;
  layout.columns = {{CsvColumn::kKey}, {CsvColumn::kValue}};
  layout.spaces = CsvLayout::Spaces::kAmbiguous;
  layout.delimiter = delimiters.front();
  if (delimiters.size() == 1) return layout;
  size_t fitting = 0;
  for (const char delimiter : delimiters) {
    CsvRow row;
    if (SplitCsvLine(line, delimiter, &row) != CsvSplit::kTextAfterQuote &&
        row.size() > 1) {
      layout.delimiter = delimiter;
      ++fitting;
    }
  }
  if (fitting != 1) {
    return ErrorAt(number,
                   absl::StrCat("cannot tell what separates key and value in ",
                                Excerpt(line), "; use --delimiter"));
  }
  layout.reject_backslashes = layout.delimiter == '\t';
  return layout;
}

}  // namespace

absl::StatusOr<CsvLayout> ReadCsvLayout(LineReader* lines,
                                        const CsvOptions& options,
                                        std::vector<std::string>* notes) {
  std::string delimiters = kDelimiters;
  if (options.delimiter) delimiters = {*options.delimiter};
  std::vector<Title> titles;
  while (titles.size() < kMaxTitles && lines->Next()) {
    const absl::string_view line = lines->text();
    if (absl::StrContains(line, '\0')) {
      return ErrorAt(lines->number(), TextProblem(line));
    }
    if (!lines->too_long() && absl::StripAsciiWhitespace(line).empty()) {
      continue;
    }
    if (const std::optional<char> declared = DeclaredDelimiter(line)) {
      delimiters = {options.delimiter.value_or(*declared)};
      continue;
    }
    const bool is_short = line.size() <= kMaxTitleBytes;
    std::optional<CsvLayout> layout;
    if (is_short) layout = AsHeader(line, delimiters);
    if (!options.header) {
      if (layout) {
        return ErrorAt(lines->number(),
                       "this is a header; remove the option --no-header");
      }
      lines->Unread();
      return WithoutHeader(line, lines->number(), delimiters);
    }
    if (layout) {
      absl::Status status =
          CheckHeader(*layout, lines->number(), titles, notes);
      if (!status.ok()) return status;
      layout->reject_backslashes = delimiters.size() > 1 &&
                                   layout->delimiter == '\t' &&
                                   !layout->header.front().quoted;
      return *std::move(layout);
    }
    titles.push_back(
        {lines->number(), std::string(line.substr(0, kMaxTitleBytes))});
    if (!is_short) break;
  }
  if (titles.empty()) return CsvLayout();  // there are no rows
  return ErrorAt(
      titles.front().line,
      absl::StrCat("expected a JSON object, or a CSV header with the columns "
                   "'key' and 'value', but found ",
                   Excerpt(titles.front().text),
                   "; add the header, or use --no-header if this is a key and "
                   "its value"));
}

}  // namespace kv739::command::transfer
