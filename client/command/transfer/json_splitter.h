// Walks through a JSON document of any size in bounded memory: the caller reads
// the outer brackets and commas, and gets each value between them parsed. The
// library's own streaming parser cannot be paused, and holds each string whole.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_JSON_SPLITTER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_JSON_SPLITTER_H_

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "client/command/transfer/line_reader.h"

namespace kv739::command::transfer {

// After the first error, nothing more is read: see status().
class JsonSplitter {
 public:
  // Longer strings are truncated to this size.
  static constexpr size_t kMaxStringBytes = size_t{4} << 20;

  explicit JsonSplitter(LineReader* input) : input_(*input) {}

  // These skip white space first.
  bool AtEnd();
  bool Consume(char symbol);  // if it comes next
  void Expect(char symbol);
  nlohmann::json Value();  // null after an error

  // A string of the last value was truncated.
  bool truncated() const { return truncated_; }
  // Makes `problem` the error, with the current position.
  void Fail(absl::string_view problem);
  const absl::Status& status() const { return status_; }

 private:
  void Advance(size_t bytes);
  void FailAtEnd();
  // Append to text_.
  void CopyValue();
  void CopyRestOfString();

  LineReader& input_;
  absl::Status status_;
  uint64_t position_ = 0;
  std::string text_;  // of the current value
  bool truncated_ = false;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_JSON_SPLITTER_H_
