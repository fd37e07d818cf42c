// The commands on single bits of a string, and on all of them.
#include <algorithm>
#include <bit>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/redis/commands/command.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

int BitAt(absl::string_view bytes, uint64_t bit) {
  return bit / 8 < bytes.size() ? bytes[bit / 8] >> (7 - bit % 8) & 1 : 0;
}

// A missing key is empty. None after replying with an error.
std::optional<absl::string_view> ReadBits(KeyContext& c, size_t n) {
  const Value* const value = c.keys().Read(c.Key(n));
  if (!c.CheckString(value)) return std::nullopt;
  return value == nullptr ? absl::string_view() : value->string;
}

bool ReadBitOffset(const KeyContext& c, int64_t* offset) {
  *offset = ParseInteger(c[2]).value_or(-1);
  return (*offset >= 0 && *offset <= UINT32_MAX) ||
         c.Fail("ERR bit offset is not an integer or out of range");
}

void RunGetBit(KeyContext& c) {
  int64_t offset = 0;
  if (!ReadBitOffset(c, &offset)) return;
  if (const auto bytes = ReadBits(c, 1))
    c.reply().Integer(BitAt(*bytes, offset));
}

void RunSetBit(KeyContext& c) {
  int64_t offset = 0;
  if (!ReadBitOffset(c, &offset)) return;
  if (c[3] != "0" && c[3] != "1")
    return c.reply().Error("ERR bit is not an integer or out of range");
  const size_t size = offset / 8 + 1;
  const auto bytes = ReadBits(c, 1);
  if (!bytes || !c.CheckNewKey(1) || !c.CheckValueSize(size)) return;
  const int old = BitAt(*bytes, offset);
  const int flip = old == (c[3] == "1" ? 1 : 0) ? 0 : 0x80 >> offset % 8;
  if (flip != 0 || size > bytes->size()) {
    std::string& changed = c.keys().Modify(c.Key(1)).string;
    changed.resize(std::max(size, changed.size()));
    changed[size - 1] = static_cast<char>(changed[size - 1] ^ flip);
  }
  c.reply().Integer(old);
}

// START, END and BYTE or BIT, all optional.
struct BitRange {
  bool ReadUnit(const KeyContext& c, size_t n) {
    if (n >= c.size()) return true;
    unit = c.Is(n, "bit") ? 1 : 8;
    return unit == 1 || c.Is(n, "byte") || c.Fail(kSyntaxError);
  }
  // Calls visit(position, bits) for each byte until it returns false. `bits`
  // has a one where a bit of the range equals `bit`. Returns the last position.
  template <typename Visit>
  std::optional<int64_t> ForEachByte(absl::string_view bytes, int64_t bit,
                                     Visit visit) const {
    const int64_t size = std::ssize(bytes) * 8 / unit;
    const auto place = [size](int64_t n) {
      return n < 0 ? std::max<int64_t>(n + size, 0) : n;
    };
    const int64_t last_unit = std::min(place(end), size - 1);
    if (place(start) > last_unit) return std::nullopt;
    const int64_t first = place(start) * unit;
    const int64_t last = last_unit * unit + unit - 1;
    for (int64_t n = first / 8; n <= last / 8; ++n) {
      auto bits = static_cast<uint8_t>(bit == 1 ? bytes[n] : ~bytes[n]);
      if (n == first / 8) bits &= 0xff >> first % 8;
      if (n == last / 8) bits &= 0xff << (7 - last % 8);
      if (!visit(8 * n, bits)) break;
    }
    return last;
  }

  int64_t start = 0;
  int64_t end = -1;
  int64_t unit = 8;  // bits
};

void RunBitCount(KeyContext& c) {
  const auto bytes = ReadBits(c, 1);
  if (!bytes) return;
  if (c.keys().Read(c.Key(1)) == nullptr) return c.reply().Integer(0);
  if (c.size() == 3 || c.size() > 5) return c.reply().Error(kSyntaxError);
  BitRange range;
  if (c.size() > 2 &&
      (!c.ReadInteger(2, &range.start) || !c.ReadInteger(3, &range.end)))
    return;
  if (range.start < 0 && range.start > range.end) return c.reply().Integer(0);
  if (!range.ReadUnit(c, 4)) return;
  c.keys().CountWork(bytes->size());
  int64_t count = 0;
  range.ForEachByte(*bytes, 1, [&count](int64_t /*position*/, uint8_t bits) {
    count += std::popcount(bits);
    return true;
  });
  c.reply().Integer(count);
}

void RunBitPos(KeyContext& c) {
  int64_t bit = 0;
  if (!c.ReadInteger(2, &bit)) return;
  if (bit != 0 && bit != 1)
    return c.reply().Error("ERR The bit argument must be 1 or 0.");
  const auto bytes = ReadBits(c, 1);
  if (!bytes) return;
  if (c.keys().Read(c.Key(1)) == nullptr) return c.reply().Integer(-bit);
  if (c.size() > 6) return c.reply().Error(kSyntaxError);
  BitRange range;
  const bool has_end = c.size() > 4;
  if ((c.size() > 3 && !c.ReadInteger(3, &range.start)) ||
      !range.ReadUnit(c, 5) || (has_end && !c.ReadInteger(4, &range.end))) {
    return;
  }
  c.keys().CountWork(bytes->size());
  int64_t found = -1;
  const auto last =
      range.ForEachByte(*bytes, bit, [&found](int64_t position, uint8_t bits) {
        if (bits != 0) found = position + std::countl_zero(bits);
        return bits == 0;
      });
  // Without an end, zeros follow the string.
  c.reply().Integer(found < 0 && last && bit == 0 && !has_end ? *last + 1
                                                              : found);
}

void RunBitOp(KeyContext& c) {
  const bool is_and = c.Is(1, "and");
  const bool is_or = c.Is(1, "or");
  const bool is_not = c.Is(1, "not");
  if (!is_and && !is_or && !is_not && !c.Is(1, "xor"))
    return c.reply().Error(kSyntaxError);
  if (is_not && c.size() != 4)
    return c.reply().Error(
        "ERR BITOP NOT must be called with a single source key.");
  for (size_t n = 3; n < c.size(); ++n) c.keys().Prefetch(c.Key(n));
  std::vector<absl::string_view> sources;
  size_t size = 0;
  for (size_t n = 3; n < c.size(); ++n) {
    const auto bytes = ReadBits(c, n);
    if (!bytes) return;
    size = std::max(size, sources.emplace_back(*bytes).size());
  }
  if (!c.CheckNewKey(2)) return;
  std::string result(size, is_and || is_not ? '\xff' : '\0');
  for (const absl::string_view source : sources) {
    if (!c.keys().CountWork(size)) return;
    for (size_t n = 0; n < size; ++n) {
      const char byte = n < source.size() ? source[n] : '\0';
      result[n] = static_cast<char>(is_and  ? result[n] & byte
                                    : is_or ? result[n] | byte
                                            : result[n] ^ byte);
    }
  }
  size == 0 ? c.keys().Delete(c.Key(2))
            : c.keys().Put(c.Key(2), {std::move(result)});
  c.reply().Count(size);
}

}  // namespace

absl::Span<const Command> BitCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"getbit", 3, kRead, kOneKey, RunGetBit},
      {"setbit", 4, kWrite, kOneKey, RunSetBit},
      {"bitcount", -2, kRead, kOneKey, RunBitCount},
      {"bitpos", -3, kRead, kOneKey, RunBitPos},
      {"bitop", -4, kWrite, {2, 2, 1}, RunBitOp},
  };
  return kRows;
}

}  // namespace kv739::redis
