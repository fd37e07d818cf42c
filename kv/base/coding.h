// Numbers and byte strings in records of our own: little-endian fixed width,
// LEB128 varints in their shortest form (a longer one does not decode, so a
// value has one encoding), and big-endian where bytes must sort like numbers.
// Loops over bytes are unrolled, so that gcc makes one load or store of each.
#ifndef KV739_KV_CODING_H_
#define KV739_KV_CODING_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <variant>

#include "absl/strings/string_view.h"
#include "raft/types.h"

namespace kv739::kv {

inline constexpr size_t kMaxVarintBytes = 10;

inline size_t VarintBytes(uint64_t value) {
  size_t bytes = 1;
  for (; value >= 0x80; value >>= 7) ++bytes;
  return bytes;
}

inline void AppendVarint(std::string* out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) {
    out->push_back(static_cast<char>(value | 0x80));
  }
  out->push_back(static_cast<char>(value));
}

inline void AppendFixed64(std::string* out, uint64_t value) {
  char bytes[8];
#pragma GCC unroll 8
  for (int i = 0; i < 8; ++i) bytes[i] = static_cast<char>(value >> (8 * i));
  out->append(bytes, sizeof bytes);
}

inline void AppendFixed32(std::string* out, uint32_t value) {
  char bytes[4];
#pragma GCC unroll 8
  for (int i = 0; i < 4; ++i) bytes[i] = static_cast<char>(value >> (8 * i));
  out->append(bytes, sizeof bytes);
}

inline void AppendBigEndian64(std::string* out, uint64_t value) {
  char bytes[8];
#pragma GCC unroll 8
  for (int i = 0; i < 8; ++i) {
    bytes[i] = static_cast<char>(value >> (56 - 8 * i));
  }
  out->append(bytes, sizeof bytes);
}

inline void AppendBigEndian16(std::string* out, uint16_t value) {
  out->push_back(static_cast<char>(value >> 8));
  out->push_back(static_cast<char>(value));
}

inline void AppendBytes(std::string* out, absl::string_view bytes) {
  AppendVarint(out, bytes.size());
  out->append(bytes.data(), bytes.size());
}

// Takes fields off the front of `bytes`. Each call is false, and what it was
// to set undefined, when the bytes do not hold such a field.
class Reader {
 public:
  explicit Reader(absl::string_view bytes) : rest_(bytes) {}

  bool Byte(uint8_t* out) {
    if (rest_.empty()) return false;
    *out = static_cast<uint8_t>(rest_[0]);
    rest_.remove_prefix(1);
    return true;
  }

  // These compute in a local variable: `out` could alias the bytes.
  bool Fixed64(uint64_t* out) { return Fixed(out); }
  bool Fixed32(uint32_t* out) { return Fixed(out); }

  bool BigEndian64(uint64_t* out) {
    if (rest_.size() < 8) return false;
    uint64_t value = 0;
#pragma GCC unroll 8
    for (int i = 0; i < 8; ++i) {
      value = value << 8 | static_cast<uint8_t>(rest_[i]);
    }
    rest_.remove_prefix(8);
    *out = value;
    return true;
  }

  bool Varint(uint64_t* out) {
    if (rest_.empty() || (rest_[0] & 0x80) != 0) return LongVarint(out);
    *out = static_cast<uint8_t>(rest_[0]);
    rest_.remove_prefix(1);
    return true;
  }

  // A varint length and as many bytes; a view into what is read.
  bool Bytes(absl::string_view* out) {
    uint64_t size = 0;
    if (!Varint(&size) || size > rest_.size()) return false;
    *out = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return true;
  }

  // The same fields, read into other types.
  template <typename Tag>
  bool Fixed64(raft::StrongInt<Tag>* out) {
    uint64_t value = 0;
    if (!Fixed64(&value)) return false;
    *out = raft::StrongInt<Tag>(value);
    return true;
  }

  template <typename Tag>
  bool Varint(raft::StrongInt<Tag>* out) {
    uint64_t value = 0;
    if (!Varint(&value)) return false;
    *out = raft::StrongInt<Tag>(value);
    return true;
  }

  bool Bytes(std::string* out) {
    absl::string_view bytes;
    if (!Bytes(&bytes)) return false;
    out->assign(bytes.data(), bytes.size());
    return true;
  }

  // One byte from 0 to `last`.
  template <typename T>
  bool Enum(T last, T* out) {
    uint8_t byte = 0;
    if (!Byte(&byte) || byte > static_cast<uint8_t>(last)) return false;
    *out = static_cast<T>(byte);
    return true;
  }

  bool Bool(bool* out) { return Enum(true, out); }

  // One byte that selects an alternative, which is default-constructed.
  template <typename... T>
  bool Alternative(std::variant<T...>* out) {
    uint8_t wanted = 0;
    uint8_t index = 0;
    return Byte(&wanted) &&
           ((index++ == wanted && (out->template emplace<T>(), true)) || ...);
  }

  absl::string_view rest() const { return rest_; }
  bool done() const { return rest_.empty(); }

 private:
  bool LongVarint(uint64_t* out) {
    uint64_t value = 0;
    const size_t most = std::min(kMaxVarintBytes, rest_.size());
    for (size_t i = 0; i < most; ++i) {
      const uint64_t byte = static_cast<uint8_t>(rest_[i]);
      value |= (byte & 0x7f) << (7 * i);
      if (byte & 0x80) continue;
      if (i == kMaxVarintBytes - 1 && byte > 1) return false;  // over 64 bits
      if (byte == 0) return false;  // not the shortest form
      rest_.remove_prefix(i + 1);
      *out = value;
      return true;
    }
    return false;
  }

  template <typename T>
  bool Fixed(T* out) {
    if (rest_.size() < sizeof(T)) return false;
    T value = 0;
#pragma GCC unroll 8
    for (size_t i = 0; i < sizeof(T); ++i) {
      value |= T{static_cast<uint8_t>(rest_[i])} << (8 * i);
    }
    rest_.remove_prefix(sizeof(T));
    *out = value;
    return true;
  }

  absl::string_view rest_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_CODING_H_
