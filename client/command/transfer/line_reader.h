// Splits a stream into lines, in bounded memory. Accepts LF, CRLF and CR as
// line ends, and decodes the text as kv::TextDecoder does.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_LINE_READER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_LINE_READER_H_

#include <cstddef>
#include <cstdint>
#include <istream>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/base/text_decoder.h"

namespace kv739::command::transfer {

// Holds the largest key and value with every byte escaped as \u00NN.
inline constexpr size_t kMaxLineBytes = size_t{8} << 20;

class LineReader {
 public:
  // If the input does not have `expected_bytes`, that is an error, and the line
  // at which it was cut off is not returned.
  explicit LineReader(std::istream* in,
                      std::optional<uint64_t> expected_bytes = {})
      : in_(in), expected_bytes_(expected_bytes) {}

  // False at the end of the input, or after an error: see status().
  bool Next();
  // The next call of Next() stays on this line.
  void Unread() { unread_ = true; }

  // The bytes that come next, and `at_least` that many unless the input ends.
  // Empty after an error. Any call ends their validity, and that of text().
  absl::string_view Peek(size_t at_least = 1);
  void Skip(size_t bytes) { consumed_ += bytes; }  // of those

  // Of the current line; valid until Next().
  absl::string_view text() const { return text_; }
  absl::string_view end() const { return end_; }  // empty if it has none
  uint64_t number() const { return number_; }     // from 1
  // The line is longer than kMaxLineBytes, and text() is its beginning.
  bool too_long() const { return too_long_; }

  // The input cannot be read, or is not a text file.
  const absl::Status& status() const { return status_; }

 private:
  bool ReadLine();
  // Appends to the buffer, and drops the lines that were consumed.
  void Fill();

  std::istream* const in_;
  const std::optional<uint64_t> expected_bytes_;
  uint64_t bytes_read_ = 0;
  absl::Status status_;
  kv::TextDecoder decoder_;
  std::string chunk_;    // as read
  std::string buffer_;   // UTF-8
  size_t consumed_ = 0;  // of the buffer
  bool exhausted_ = false;

  absl::string_view text_;
  absl::string_view end_;
  uint64_t number_ = 0;
  bool too_long_ = false;
  bool unread_ = false;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_LINE_READER_H_
