#include "client/command/transfer/record_reader.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "kv/text/text.h"

namespace kv739::command::transfer {
namespace {

// A row of CSV may begin with a brace too: "{user1}name,Ada".
Format DetectFormat(absl::string_view line) {
  line = absl::StripAsciiWhitespace(line);
  if (!absl::ConsumePrefix(&line, "{") && !absl::ConsumePrefix(&line, "[")) {
    return Format::kCsv;
  }
  line = absl::StripLeadingAsciiWhitespace(line);
  return line.empty() || absl::StrContains("\"'{}]", line.front())
             ? Format::kJsonLines
             : Format::kCsv;
}

}  // namespace

absl::string_view TextProblem(absl::string_view text) {
  if (absl::StartsWith(text, "REDIS00") && !IsUtf8(text)) {
    return "this is an RDB file; start a Redis server on it, and import from "
           "that server";
  }
  if (absl::StrContains(text, '\0')) {
    return "found a NUL byte; the input must be UTF-8 text, or UTF-16 with a "
           "byte order mark";
  }
  if (IsUtf8(text)) return "";
  return "found bytes that are not valid Unicode; save the file as UTF-8, and "
         "use base64 for binary data";
}

RecordReader::RecordReader(std::istream* in, const ReadOptions& options)
    : lines_(in, options.bytes) {
  is_etcd_ = options.format ? options.format == Format::kEtcd
                            : LooksLikeEtcd(lines_.Peek());
  if (is_etcd_) {
    parser_ = NewEtcdParser(&lines_, options.etcd);
    return;
  }
  is_consul_ = options.format ? options.format == Format::kConsul
                              : LooksLikeConsul(lines_.Peek());
  if (is_consul_) {
    parser_ = NewConsulParser(&lines_, &notes_);
    return;
  }
  do {
    if (!lines_.Next()) return;
  } while (!lines_.too_long() &&
           absl::StripAsciiWhitespace(lines_.text()).empty());
  lines_.Unread();
  if (options.format.value_or(DetectFormat(lines_.text())) ==
      Format::kJsonLines) {
    parser_ = NewJsonLinesParser(&lines_);
    return;
  }
  auto parser = NewCsvParser(&lines_, options.csv, &notes_);
  status_ = parser.status();
  if (parser.ok()) parser_ = *std::move(parser);
}

bool RecordReader::Next(Record* record) {
  if (parser_ == nullptr) return false;
  *record = Record();
  const absl::StatusOr<bool> found = parser_->Next(record);
  if (!found.value_or(false)) {
    status_ = found.status();
    parser_ = nullptr;
    return false;
  }
  if (record->bad() && parser_->text() == kFailedExportLine) {
    status_ = ErrorAt(record->line,
                      "the export that wrote this input is incomplete; repeat "
                      "it, or remove this line to import the keys that it has");
    parser_ = nullptr;
    return false;
  }
  if (!record->bad()) {
    record->problem = SizeProblem(*record, record->value.size());
  }
  return true;
}

}  // namespace kv739::command::transfer
