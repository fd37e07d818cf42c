// What a key holds, decoded for the commands.
#ifndef KV739_SERVER_REDIS_WORKSPACE_VALUE_H_
#define KV739_SERVER_REDIS_WORKSPACE_VALUE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_map.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/request/hash_value.h"

namespace kv739::redis {

// Fields in the order of their insertion. A fetched hash keeps its stored form
// and notes changes beside it: decoded, small fields take 15 times the memory.
class Hash {
 public:
  Hash() = default;
  // `stored` is a valid encoding of `size` fields.
  Hash(std::string stored, size_t size)
      : stored_(std::move(stored)), size_(size), bytes_(stored_.size()) {}

  size_t size() const { return size_; }
  // Of the stored form.
  size_t bytes() const { return bytes_; }
  // Valid until the next change.
  std::optional<absl::string_view> Find(absl::string_view field) const;
  // True if the field is new.
  bool Set(const std::string& field, std::string value);
  bool Erase(absl::string_view field);
  void ForEach(kv::HashFieldVisitor visit) const;

 private:
  struct Change {
    std::optional<std::string> value;  // none: erased
    std::optional<size_t> position;    // in `added_`; none: as in `stored_`
  };

  std::optional<absl::string_view> FindStored(absl::string_view field) const;

  std::string stored_;
  // Where the fields of `stored_` begin, sorted by field. Filled on demand.
  mutable std::vector<uint32_t> index_;
  absl::flat_hash_map<std::string, Change> changes_;
  std::vector<std::string> added_;  // with those that were erased again
  size_t size_ = 0;
  size_t bytes_ = kv::kHashHeaderBytes;
};

struct Value {
  // A malformed hash, which only another protocol can store, reads as a string.
  static Value Decode(std::string stored, kv::ValueType type);
  std::string Encode() const;
  size_t bytes() const { return hash ? hash->bytes() : string.size(); }

  std::string string;  // or a root, or a page
  std::optional<Hash> hash = {};
  kv::ValueType type = kv::ValueType::kBytes;
};

// A key as it was read.
struct KeyState {
  std::optional<Value> value;
  kv::Version version = 0;
  kv::Millis ttl_ms = 0;  // 0: it does not expire
  kv::Millis expiry = 0;  // only for comparisons

  // From a kv::Result or a kv::StepResult.
  template <typename Read>
  static KeyState Of(Read read) {
    if (!read.found) return {};
    return {Value::Decode(std::move(read.value), read.type), read.version,
            read.ttl_ms, read.expiry};
  }
};
using KeyStates = absl::node_hash_map<std::string, KeyState>;  // by stored key

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_WORKSPACE_VALUE_H_
