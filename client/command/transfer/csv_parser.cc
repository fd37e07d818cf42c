// The rows of CSV, as records.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/command/transfer/csv_fields.h"
#include "client/command/transfer/csv_layout.h"
#include "client/command/transfer/parser.h"
#include "kv/base/plural.h"

namespace kv739::command::transfer {
namespace {

bool IsBlankField(const CsvField& field) {
  return field.quoted ? field.text.empty()
                      : absl::StripAsciiWhitespace(field.text).empty();
}

// How far the parser looks for a backslash that shows whether a file is
// escaped.
constexpr size_t kBackslashSearchBytes = size_t{32} << 20;

// Whether each backslash can begin an escape of `jq @tsv` or `kv739 scan`, also
// one that is cut off by the end of `text`.
bool MayBeEscaped(absl::string_view text) {
  for (size_t at = text.find('\\'); at < text.size();
       at = text.find('\\', at + 2)) {
    const absl::string_view next = text.substr(at + 1, 3);
    if (next.empty() || absl::StrContains("\\tnr0", next[0])) continue;
    if (next[0] != 'x' ||
        !std::ranges::all_of(next.substr(1), absl::ascii_isxdigit)) {
      return false;
    }
  }
  return true;
}

class CsvParser final : public Parser {
 public:
  CsvParser(LineReader* lines, CsvLayout layout, bool quoted,
            std::vector<std::string>* notes)
      : lines_(*lines),
        layout_(std::move(layout)),
        quoted_(quoted),
        notes_(*notes) {}

  absl::StatusOr<bool> Next(Record* record) override {
    while (lines_.Next()) {
      record->line = lines_.number();
      if (absl::Status status = ReadRow(); !status.ok()) return status;
      if (std::all_of(row_.begin(), row_.end(), IsBlankField)) continue;
      if (std::exchange(first_row_, false) && IsMarkdownRule()) {
        notes_.push_back(absl::StrCat("line ", record->line,
                                      ": ignoring the rule below the header"));
        continue;
      }
      record->problem = RowProblem();
      for (size_t i = 0; i < row_.size() && !record->bad(); ++i) {
        record->problem = TakeField(i, record);
      }
      return true;
    }
    return false;
  }
  absl::string_view text() const override { return text_; }

 private:
  // Reads the row that begins on the current line. A wrong quote is an error
  // of the file, not of a row: it hides where the next row begins.
  absl::Status ReadRow();
  bool IsMarkdownRule() const {
    return layout_.delimiter == '|' && !layout_.header.empty() &&
           absl::StrContains(text_, '-') &&
           text_.find_first_not_of("-:| ") == std::string::npos;
  }
  // Programs that write tabs or bars often do not quote.
  bool QuotesMayBeData() const {
    return !quoted_ && absl::StrContains("\t|", layout_.delimiter) &&
           (layout_.header.empty() || !layout_.header.front().quoted);
  }
  // Both return why the row is bad, or "".
  std::string RowProblem();
  std::string TakeField(size_t i, Record* record);

  LineReader& lines_;
  const CsvLayout layout_;
  const bool quoted_;  // as in CsvOptions
  std::vector<std::string>& notes_;
  bool first_row_ = true;
  std::optional<bool> may_be_escaped_;  // decided at the first backslash
  CsvRow row_;
  std::string text_;
};

absl::Status CsvParser::ReadRow() {
  const uint64_t first = lines_.number();
  row_.clear();
  text_.clear();
  do {
    const absl::string_view line = lines_.text();
    if (lines_.too_long() || text_.size() + line.size() > kMaxLineBytes) {
      return ErrorAt(first,
                     absl::StrCat("the row is longer than ", kMaxLineBytes,
                                  " bytes; is a closing quote missing?"));
    }
    absl::StrAppend(&text_, line);
    switch (SplitCsvLine(line, layout_.delimiter, &row_)) {
      case CsvSplit::kComplete:
        return absl::OkStatus();
      case CsvSplit::kTextAfterQuote:
        return ErrorAt(
            first, absl::StrCat("field ", row_.size(),
                                " has text after its closing quote in line ",
                                lines_.number(),
                                "; write a quote inside a field as \"\""));
      case CsvSplit::kTooManyFields:
        return ErrorAt(first, absl::StrCat("the row has more than ",
                                           kMaxCsvFields, " fields"));
      case CsvSplit::kOpenQuote:
        absl::StrAppend(&row_.back().text, lines_.end());
        absl::StrAppend(&text_, lines_.end());
    }
  } while (lines_.Next());
  return ErrorAt(first, "a quote is never closed; is the file truncated?");
}

std::string CsvParser::RowProblem() {
  if (const absl::string_view problem = TextProblem(text_); !problem.empty()) {
    return std::string(problem);
  }
  if (row_.size() != layout_.columns.size()) {
    return absl::StrCat("expected ",
                        kv::Counted(layout_.columns.size(), "field"),
                        " separated by ", Excerpt({&layout_.delimiter, 1}),
                        ", but found ", row_.size(),
                        row_.size() > layout_.columns.size()
                            ? "; quote a field that contains the delimiter"
                            : "");
  }
  if (row_ == layout_.header) return "the row repeats the header";
  if (absl::StartsWith(text_, "\xef\xbb\xbf")) {
    return "the row begins with a byte order mark; import files one by one";
  }
  // The last row of an export is cut off after a comma.
  if (lines_.end().empty() && row_.front().quoted && !row_.back().quoted &&
      row_.back().text.empty() &&
      (layout_.columns.back().kind == CsvColumn::kValue ||
       layout_.columns.back().kind == CsvColumn::kExpires)) {
    return "the input ends before the last field; is the file truncated?";
  }
  if (!layout_.reject_backslashes || !absl::StrContains(text_, '\\')) return "";
  if (!may_be_escaped_) {
    may_be_escaped_ = MayBeEscaped(text_ + "\n") &&
                      MayBeEscaped(lines_.Peek(kBackslashSearchBytes));
  }
  if (!*may_be_escaped_) return "";
  return "a backslash may be an escape of `kv739 scan` or `jq @tsv`; use "
         "JSON lines instead, or --delimiter tab to import it as it is";
}

std::string CsvParser::TakeField(size_t i, Record* record) {
  const CsvColumn& column = layout_.columns[i];
  CsvField& field = row_[i];
  if (column.kind != CsvColumn::kKey && column.kind != CsvColumn::kValue) {
    if (IsBlankField(field)) return "";
    if (column.kind == CsvColumn::kOtherTime) {
      return "the key has a time to live in an unknown unit; name its column "
             "ttl_ms or expires_unix_ms, or remove the column";
    }
    if (const bool is_date = column.kind == CsvColumn::kExpires;
        is_date || column.kind == CsvColumn::kTimeToLive) {
      uint64_t ms = 0;
      return SetTime(is_date, absl::SimpleAtoi(field.text, &ms) ? ms : 0,
                     record);
    }
    if (column.kind != CsvColumn::kUnnamed) return "";
    return absl::StrCat("field ", i + 1, " has no name in the header");
  }
  if (!field.quoted && layout_.spaces != CsvLayout::Spaces::kData &&
      absl::StripAsciiWhitespace(field.text).size() != field.text.size()) {
    if (layout_.spaces == CsvLayout::Spaces::kAmbiguous) {
      return absl::StrCat("field ", i + 1,
                          " has spaces around it; remove them, or quote it");
    }
    absl::StripAsciiWhitespace(&field.text);
  }
  if (field.quoted && QuotesMayBeData()) {
    return absl::StrCat(
        "the quotes around field ", i + 1,
        " may be data; pass --format csv to remove them, or write real CSV "
        "(sqlite3 -csv) to keep them");
  }
  std::string& bytes =
      column.kind == CsvColumn::kKey ? record->key : record->value;
  if (!column.base64) {
    bytes = std::move(field.text);
  } else if (!absl::Base64Unescape(field.text, &bytes)) {
    return absl::StrCat("field ", i + 1, " is not valid base64");
  }
  return "";
}

}  // namespace

absl::StatusOr<std::unique_ptr<Parser>> NewCsvParser(
    LineReader* lines, const CsvOptions& options,
    std::vector<std::string>* notes) {
  absl::StatusOr<CsvLayout> layout = ReadCsvLayout(lines, options, notes);
  if (!layout.ok()) return layout.status();
  return std::make_unique<CsvParser>(lines, *std::move(layout), options.quoted,
                                     notes);
}

}  // namespace kv739::command::transfer
