// Reads keys and values from JSON lines, CSV, or the JSON of etcd or Consul, in
// bounded memory. Input that has more than one plausible meaning is rejected or
// noted, never guessed at.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_RECORD_READER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_RECORD_READER_H_

#include <istream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/command/transfer/line_reader.h"
#include "client/command/transfer/parser.h"
#include "client/command/transfer/record.h"
#include "client/command/transfer/source.h"

namespace kv739::command::transfer {

struct ReadOptions {
  std::optional<Format> format;  // detected from the first line if not given
  CsvOptions csv;
  std::optional<uint64_t> bytes;  // of the input, if an earlier pass found them
  EtcdOptions etcd = {};
};

class RecordReader final : public Source {
 public:
  // Reads up to the first record.
  RecordReader(std::istream* in, const ReadOptions& options);
  RecordReader(const RecordReader&) = delete;
  RecordReader& operator=(const RecordReader&) = delete;

  bool Next(Record* record) override;
  absl::string_view text() const override { return parser_->text(); }
  // Names the line if there is one.
  absl::Status status() const override {
    return lines_.status().ok() ? status_ : lines_.status();
  }
  const std::vector<std::string>& notes() const override { return notes_; }
  bool is_etcd() const { return is_etcd_; }
  bool has_lines() const { return !is_etcd_ && !is_consul_; }

 private:
  LineReader lines_;
  bool is_etcd_ = false;
  bool is_consul_ = false;
  std::unique_ptr<Parser> parser_;  // null if there are no records
  absl::Status status_;
  std::vector<std::string> notes_;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_RECORD_READER_H_
