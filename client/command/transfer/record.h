// The files of `kv739 export` and `kv739 import`: their formats, and one entry.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
#define KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"
#include "kv/base/item.h"

namespace kv739::command::transfer {

// The last two are only read.
enum class Format { kJsonLines, kCsv, kEtcd, kConsul };

// Why a key of another store is left out, although it is not an error.
enum class Omission { kNone, kLease, kOtherType, kVanished };

// A line of JSON, a row of CSV, or a key of another store. It has no version
// and no `expiry`.
struct Record : kv::Item {
  uint64_t line = 0;  // where it begins, from 1; 0 for other stores
  std::string key;
  std::string problem;  // why it cannot be imported
  Omission omission = Omission::kNone;
  std::string other_type;  // with kOtherType

  bool bad() const { return !problem.empty(); }
  // For messages: "line 3", or "key 'a'" if the input has no lines.
  std::string Place() const;
};

// Why a key and a value of these sizes cannot be stored; empty if they can.
std::string SizeProblem(size_t key_size, size_t value_size);

// In quotes, escaped and shortened, for messages.
std::string Excerpt(absl::string_view bytes);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_RECORD_H_
