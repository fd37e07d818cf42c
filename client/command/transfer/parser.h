// What the parsers of the formats share. Programs use RecordReader.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_PARSER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_PARSER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "client/command/transfer/line_reader.h"
#include "client/command/transfer/record.h"

namespace kv739::command::transfer {

struct CsvOptions {
  std::optional<char> delimiter;  // detected if not given
  bool header = true;             // false: two columns, key and value
  bool quoted = false;            // quotes are CSV's, whatever the delimiter is
};

struct EtcdOptions {
  uint64_t lease_ttl_ms = 0;  // for keys with a lease; 0: they are bad
  bool allow_empty = false;   // accept an input in which no key has a value
};

class Parser {
 public:
  virtual ~Parser() = default;
  // Fills an empty record. False when the lines end. An error means that the
  // following records cannot be found.
  virtual absl::StatusOr<bool> Next(Record* record) = 0;
  // The text of the last record; valid until Next().
  virtual absl::string_view text() const = 0;
};

std::unique_ptr<Parser> NewJsonLinesParser(LineReader* lines);
// Reads up to the first row of data. A parser appends to `notes`, which outlive
// it, what it ignores.
absl::StatusOr<std::unique_ptr<Parser>> NewCsvParser(
    LineReader* lines, const CsvOptions& options,
    std::vector<std::string>* notes);

bool LooksLikeEtcd(absl::string_view beginning);
std::unique_ptr<Parser> NewEtcdParser(LineReader* input,
                                      const EtcdOptions& options);

bool LooksLikeConsul(absl::string_view beginning);
std::unique_ptr<Parser> NewConsulParser(LineReader* input,
                                        std::vector<std::string>* notes);

// Why this is not text; empty if it is.
absl::string_view TextProblem(absl::string_view text);

inline absl::Status ErrorAt(uint64_t line, absl::string_view problem) {
  return absl::InvalidArgumentError(absl::StrCat("line ", line, ": ", problem));
}

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_PARSER_H_
