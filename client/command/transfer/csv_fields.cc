#include "client/command/transfer/csv_fields.h"

#include <algorithm>

#include "absl/strings/strip.h"

namespace kv739::command::transfer {
namespace {

absl::string_view SkipSpaces(absl::string_view text) {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

// Moves the text before `stop`, or all of it, from `line` to `field`.
void TakeUntil(char stop, absl::string_view* line, std::string* field) {
  const size_t length = std::min(line->find(stop), line->size());
  field->append(line->data(), length);
  line->remove_prefix(length);
}

// Consumes a field up to its closing quote. False if the line ends before.
bool TakeQuoted(absl::string_view* line, std::string* field) {
  while (true) {
    TakeUntil('"', line, field);
    if (!absl::ConsumePrefix(line, "\"")) return false;
    if (!absl::ConsumePrefix(line, "\"")) return true;
    field->push_back('"');
  }
}

}  // namespace

CsvSplit SplitCsvLine(absl::string_view line, char delimiter, CsvRow* row) {
  for (bool continued = !row->empty();; continued = false) {
    if (!continued) {
      if (row->size() == kMaxCsvFields) return CsvSplit::kTooManyFields;
      absl::string_view inside = SkipSpaces(line);
      row->emplace_back().quoted = absl::ConsumePrefix(&inside, "\"");
      if (row->back().quoted) line = inside;
    }
    CsvField& field = row->back();
    if (field.quoted) {
      if (!TakeQuoted(&line, &field.text)) return CsvSplit::kOpenQuote;
      line = SkipSpaces(line);
    } else {
      TakeUntil(delimiter, &line, &field.text);
    }
    if (line.empty()) return CsvSplit::kComplete;
    if (line.front() != delimiter) return CsvSplit::kTextAfterQuote;
    line.remove_prefix(1);
  }
}

}  // namespace kv739::command::transfer
