// Finds out from the first lines of a CSV file how to read its rows: the
// delimiter, and what each column means.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_CSV_LAYOUT_H_
#define KV739_CLIENT_COMMAND_TRANSFER_CSV_LAYOUT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/command/transfer/csv_fields.h"
#include "client/command/transfer/line_reader.h"
#include "client/command/transfer/parser.h"

namespace kv739::command::transfer {

struct CsvColumn {
  enum Kind {
    kKey,
    kValue,
    kVersion,
    kTimeToLive,
    kExpires,
    kOtherTime,
    kUnnamed,
    kUnknown
  };
  Kind kind = kUnknown;
  bool base64 = false;
};

struct CsvLayout {
  // What spaces around an unquoted field mean.
  enum class Spaces {
    kData,       // as RFC 4180 says
    kPadding,    // the header has them too: "key, value"
    kAmbiguous,  // there is no header to tell
  };

  char delimiter = ',';
  std::vector<CsvColumn> columns;
  CsvRow header;  // empty if there is none
  Spaces spaces = Spaces::kData;
  // The input may come from `kv739 scan` or `jq @tsv`, which write escapes.
  bool reject_backslashes = false;
};

// Consumes the lines before the first row of data, and appends to `notes` what
// is ignored.
absl::StatusOr<CsvLayout> ReadCsvLayout(LineReader* lines,
                                        const CsvOptions& options,
                                        std::vector<std::string>* notes);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_CSV_LAYOUT_H_
