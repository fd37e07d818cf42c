// The start of a collection's root, which is all that replicas read of it.
#ifndef KV739_KV_COLLECTION_ROOT_H_
#define KV739_KV_COLLECTION_ROOT_H_

#include <cstdint>
#include <optional>
#include <tuple>

#include "absl/strings/string_view.h"
#include "kv/base/fields.h"
#include "kv/base/types.h"

namespace kv739::kv {

struct RootHeader {
  ValueType type = ValueType::kList;
  uint64_t id = 0;    // in the keys of its pages; 0: it has never had one
  uint64_t size = 0;  // elements

  static auto Fields(auto& self) {
    return std::tie(self.type, self.id, self.size);
  }
};

inline std::optional<RootHeader> ReadRootHeader(absl::string_view root) {
  Reader in(root);
  RootHeader header;
  if (!ReadFields(&in, &header) || !IsCollection(header.type)) return {};
  return header;
}

// The id of the pages that a value refers to, or 0.
inline uint64_t PageIdOf(ValueType type, absl::string_view value) {
  if (!IsCollection(type)) return 0;
  return ReadRootHeader(value).value_or(RootHeader()).id;
}

// Of a value that is written with Option::kHash.
inline ValueType TypeOfMarkedValue(absl::string_view value) {
  const std::optional<RootHeader> header = ReadRootHeader(value);
  return header ? header->type : ValueType::kHash;
}

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_ROOT_H_
