// The files of `kv739 export` and `kv739 import`: their formats, and one entry.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
#define KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::command::transfer {

enum class Format { kJsonLines, kCsv };

// A line of JSON or a row of CSV.
struct Record {
  uint64_t line = 0;  // where it begins, from 1
  std::string key;
  std::string value;
  uint64_t ttl_ms = 0;  // 0: the key does not expire
  // Of a record that cannot be imported: the reason, and its text in the file.
  std::string problem;
  std::string text;

  bool bad() const { return !problem.empty(); }
};

// In quotes, escaped and shortened, for messages.
std::string Excerpt(absl::string_view bytes);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
