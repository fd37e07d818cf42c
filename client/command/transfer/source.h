// Where `kv739 import` gets its records: a file, or another store.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_SOURCE_H_
#define KV739_CLIENT_COMMAND_TRANSFER_SOURCE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/command/transfer/record.h"

namespace kv739::command::transfer {

class Source {
 public:
  virtual ~Source() = default;

  // The next record, which has vanished, is bad, or is within the limits of
  // keys and values. False at the end of the input, or after an error: see
  // status().
  virtual bool Next(Record* record) = 0;
  // The last record as it is in the input, if that has lines.
  virtual absl::string_view text() const { return ""; }
  // Why the rest of the input cannot be read.
  virtual absl::Status status() const = 0;
  // Parts of the input that are ignored, such as a title or a column. Next()
  // may append to them.
  virtual const std::vector<std::string>& notes() const = 0;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_SOURCE_H_
