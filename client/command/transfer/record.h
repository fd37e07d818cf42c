// The files of `kv739 export` and `kv739 import`: their formats, and one entry.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
#define KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/item.h"
#include "kv/collection/elements.h"

namespace kv739::command::transfer {

// The last two are only read.
enum class Format { kJsonLines, kCsv, kEtcd, kConsul };

// The last line of an export that failed, in every format.
inline constexpr absl::string_view kFailedExportLine =
    R"({"error":"this export is incomplete"})";

// A line of JSON, a row of CSV, or a key of another store. It has no version
// and no `expiry`.
struct Record : kv::Item {
  uint64_t line = 0;  // where it begins, from 1; 0 for other stores
  std::string key;
  std::string problem;           // why it cannot be imported
  uint64_t expires_unix_ms = 0;  // 0: only `ttl_ms` counts
  bool vanished = false;   // from its Redis, so there is nothing to import
  bool long_key = false;   // the key may have more than 256 bytes
  bool exported = false;   // it has fields that only an export writes
  bool plain_key = false;  // of database 0, even if it begins like another's
  // A collection has these instead of a value, in one record or several.
  std::vector<kv::Element> elements;
  uint64_t offset = 0;  // elements in the earlier records
  bool more = false;
  std::string last_id;  // of a stream

  bool bad() const { return !problem.empty(); }
  // For messages: "line 3", or "key 'a'" if the input has no lines.
  std::string Place() const;
};

// Why it cannot be stored with a value of this size; empty if it can.
std::string SizeProblem(const Record& record, size_t value_size);

// Sets `expires_unix_ms` or `ttl_ms`. Returns why the number is invalid, or "".
std::string SetTime(bool is_date, uint64_t ms, Record* record);

// In quotes, escaped and shortened, for messages.
std::string Excerpt(absl::string_view bytes);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
