// What a key holds, decoded for the commands.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_VALUE_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_VALUE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/request/hash_value.h"

namespace kv739::redis {

// Fields in the order of their insertion.
class Hash {
 public:
  size_t size() const { return positions_.size(); }
  // Of the stored form.
  size_t bytes() const { return bytes_; }
  const std::string* Find(absl::string_view field) const;
  // True if the field is new.
  bool Set(const std::string& field, std::string value);
  bool Erase(absl::string_view field);

  template <typename Visit>
  void ForEach(Visit visit) const {
    for (const auto& field : fields_) {
      if (field) visit(field->first, field->second);
    }
  }

 private:
  // Erasing leaves a gap, so that the positions stay valid.
  std::vector<std::optional<std::pair<std::string, std::string>>> fields_;
  absl::flat_hash_map<std::string, size_t> positions_;
  size_t bytes_ = kv::kHashHeaderBytes;
};

struct Value {
  // A malformed hash, which only another protocol can store, reads as a string.
  static Value Decode(std::string stored, kv::ValueType type);
  std::string Encode() const;
  size_t bytes() const { return hash ? hash->bytes() : string.size(); }

  std::string string;
  std::optional<Hash> hash = {};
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
using KeyStates = absl::flat_hash_map<std::string, KeyState>;  // by stored key

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_VALUE_H_
