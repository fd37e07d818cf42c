// Encodes a struct by the list of its fields, so that the writer and the reader
// cannot disagree. The struct names them once, in their stored order:
//
//   static auto Fields(auto& self) { return std::tie(self.name, self.count); }
//
// Integers and enums are varints; an enum names its highest value kLast.
// Strings, vectors and maps begin with their size, optionals with 0 or 1, and
// variants with the position of the alternative. A value has one encoding.
#ifndef KV739_KV_BASE_FIELDS_H_
#define KV739_KV_BASE_FIELDS_H_

#include <concepts>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "raft/types.h"

namespace kv739::kv {

template <typename T>
concept HasFields = requires(T& value) {
  T::Fields(value);
};

// A field that encodes itself, with Write(writer) and Read(reader).
template <typename T>
concept HasOwnEncoding = T::kHasOwnEncoding;

struct FieldWriter {
  std::string* out;

  template <std::unsigned_integral T>
  void operator()(T value) const {
    AppendVarint(out, value);
  }
  template <typename T>
  requires std::is_enum_v<T>
  void operator()(T value) const {
    AppendVarint(out, static_cast<uint64_t>(value));
  }
  template <typename Tag>
  void operator()(raft::StrongInt<Tag> value) const {
    AppendVarint(out, value.value());
  }
  void operator()(const raft::LogPosition& value) const {
    (*this)(value.term);
    (*this)(value.index);
  }
  void operator()(const std::string& value) const { AppendBytes(out, value); }
  template <typename T>
  void operator()(const std::vector<T>& values) const {
    AppendVarint(out, values.size());
    for (const T& value : values) (*this)(value);
  }
  template <typename Key, typename Value>
  void operator()(const std::map<Key, Value>& values) const {
    AppendVarint(out, values.size());
    for (const auto& [key, value] : values) {
      (*this)(key);
      (*this)(value);
    }
  }
  template <typename T>
  void operator()(const std::optional<T>& value) const {
    (*this)(value.has_value());
    if (value) (*this)(*value);
  }
  template <typename... T>
  void operator()(const std::variant<T...>& value) const {
    (*this)(value.index());
    std::visit(*this, value);
  }
  template <HasFields T>
  void operator()(const T& value) const {
    std::apply([&](const auto&... field) { ((*this)(field), ...); },
               T::Fields(value));
  }
  template <HasOwnEncoding T>
  void operator()(const T& value) const {
    value.Write(*this);
  }
};

// Containers grow as their elements are read, so a wrong size allocates
// nothing.
struct FieldReader {
  Reader* in;

  template <std::unsigned_integral T>
  bool operator()(T& value) const {
    uint64_t number = 0;
    if (!in->Varint(&number)) return false;
    value = static_cast<T>(number);
    return number <= uint64_t{std::numeric_limits<T>::max()};
  }
  template <typename T>
  requires std::is_enum_v<T>
  bool operator()(T& value) const { return in->Enum(T::kLast, &value); }
  template <typename Tag>
  bool operator()(raft::StrongInt<Tag>& value) const {
    return in->Varint(&value);
  }
  bool operator()(raft::LogPosition& value) const {
    return (*this)(value.term) && (*this)(value.index);
  }
  bool operator()(std::string& value) const { return in->Bytes(&value); }
  template <typename T>
  bool operator()(std::vector<T>& values) const {
    uint64_t count = 0;
    if (!in->Varint(&count) || count > in->rest().size()) return false;
    for (; count > 0; --count) {
      if (!(*this)(values.emplace_back())) return false;
    }
    return true;
  }
  template <typename Key, typename Value>
  bool operator()(std::map<Key, Value>& values) const {
    uint64_t count = 0;
    if (!in->Varint(&count)) return false;
    for (; count > 0; --count) {
      Key key{};
      if (!(*this)(key) || (!values.empty() && key <= values.rbegin()->first) ||
          !(*this)(values[key])) {
        return false;
      }
    }
    return true;
  }
  template <typename T>
  bool operator()(std::optional<T>& value) const {
    bool present = false;
    return in->Bool(&present) && (!present || (*this)(value.emplace(T())));
  }
  template <typename... T>
  bool operator()(std::variant<T...>& value) const {
    return in->Alternative(&value) && std::visit(*this, value);
  }
  template <HasFields T>
  bool operator()(T& value) const {
    return std::apply([&](auto&&... field) { return ((*this)(field) && ...); },
                      T::Fields(value));
  }
  template <HasOwnEncoding T>
  bool operator()(T& value) const {
    return value.Read(*this);
  }
};

template <typename T>
void AppendFields(const T& value, std::string* out) {
  FieldWriter{out}(value);
}
// `out` is default-constructed.
template <typename T>
bool ReadFields(Reader* in, T* out) {
  return FieldReader{in}(*out);
}

template <typename T>
std::string EncodeFields(const T& value) {
  std::string out;
  AppendFields(value, &out);
  return out;
}
template <typename T>
std::optional<T> DecodeFields(absl::string_view bytes) {
  Reader in(bytes);
  std::optional<T> value(std::in_place);
  if (!ReadFields(&in, &*value) || !in.done()) value.reset();
  return value;
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_FIELDS_H_
