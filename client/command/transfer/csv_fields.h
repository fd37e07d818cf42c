// Splits the lines of CSV into fields, by RFC 4180. Beyond it, spaces may stand
// around a quoted field, and an unquoted field may contain quotes.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_CSV_FIELDS_H_
#define KV739_CLIENT_COMMAND_TRANSFER_CSV_FIELDS_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::command::transfer {

inline constexpr size_t kMaxCsvFields = 1024;

struct CsvField {
  std::string text;
  bool quoted = false;

  bool operator==(const CsvField&) const = default;
};
using CsvRow = std::vector<CsvField>;

enum class CsvSplit {
  kComplete,
  kOpenQuote,  // the last field continues on the next line
  kTextAfterQuote,
  kTooManyFields,
};

// Appends the fields of `line` to `row`. If `row` has fields, the line
// continues the last one, whose quote is open.
CsvSplit SplitCsvLine(absl::string_view line, char delimiter, CsvRow* row);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_CSV_FIELDS_H_
