// BITFIELD: integers of any width at any bit of a string.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/numeric/int128.h"
#include "absl/strings/strip.h"
#include "server/redis/commands/command.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

struct Bitfield {
  enum class Action : uint8_t { kGet, kSet, kAdd };
  enum class Overflow : uint8_t { kWrap, kSaturate, kFail };

  Action action = Action::kGet;
  Overflow overflow = Overflow::kWrap;
  bool is_signed = false;
  int width = 0;
  uint64_t offset = 0;
  int64_t operand = 0;

  absl::int128 lowest() const {
    return is_signed ? -(absl::int128(1) << (width - 1)) : 0;
  }
  absl::int128 highest() const {
    return lowest() + (absl::int128(1) << width) - 1;
  }
  absl::int128 Wrap(absl::int128 number) const {
    return ((number - lowest()) & (highest() - lowest())) + lowest();
  }

  int64_t Get(absl::string_view bytes) const {
    uint64_t bits = 0;
    for (uint64_t bit = offset; bit < offset + width; ++bit) {
      bits = bits << 1 |
             (bit / 8 < bytes.size() ? bytes[bit / 8] >> (7 - bit % 8) & 1 : 0);
    }
    return static_cast<int64_t>(Wrap(bits));
  }
  void Set(uint64_t bits, std::string* bytes) const {
    for (uint64_t bit = offset + width; bit-- > offset; bits >>= 1) {
      const int mask = 1 << (7 - bit % 8);
      char& byte = (*bytes)[bit / 8];
      byte = static_cast<char>((bits & 1) != 0 ? byte | mask : byte & ~mask);
    }
  }
  // The new value, or none if it overflows and must not.
  std::optional<int64_t> After(int64_t old) const {
    const absl::int128 wanted = action == Action::kAdd
                                    ? absl::int128(old) + operand
                                : is_signed ? absl::int128(operand)
                                            : static_cast<uint64_t>(operand);
    const absl::int128 fitted = overflow == Overflow::kSaturate
                                    ? std::clamp(wanted, lowest(), highest())
                                    : Wrap(wanted);
    if (fitted != wanted && overflow == Overflow::kFail) return std::nullopt;
    return static_cast<int64_t>(fitted);
  }

  // The type and the offset are in arguments `n` and `n + 1`.
  bool ReadPlace(const KeyContext& c, size_t n) {
    absl::string_view type = c[n];
    is_signed = absl::ConsumePrefix(&type, "i");
    const int64_t bits = is_signed || absl::ConsumePrefix(&type, "u")
                             ? ParseInteger(type).value_or(0)
                             : 0;
    if (bits < 1 || bits > (is_signed ? 64 : 63)) {
      return c.Fail(
          "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 "
          "is "
          "not supported but i64 is.");
    }
    width = static_cast<int>(bits);
    absl::string_view place = c[n + 1];
    const int unit = absl::ConsumePrefix(&place, "#") ? width : 1;
    const int64_t number = ParseInteger(place).value_or(-1);
    offset = static_cast<uint64_t>(number) * unit;
    return (number >= 0 && number <= UINT32_MAX && offset <= UINT32_MAX) ||
           c.Fail("ERR bit offset is not an integer or out of range");
  }
};

bool ReadBitfields(const KeyContext& c, std::vector<Bitfield>* fields) {
  using enum Bitfield::Overflow;
  Bitfield::Overflow overflow = kWrap;
  for (size_t n = 2; n < c.size();) {
    const size_t left = c.size() - n - 1;
    if (c.Is(n, "overflow") && left >= 1) {
      overflow = c.Is(n + 1, "sat")    ? kSaturate
                 : c.Is(n + 1, "fail") ? kFail
                                       : kWrap;
      if (overflow == kWrap && !c.Is(n + 1, "wrap")) {
        return c.Fail("ERR Invalid OVERFLOW type specified");
      }
      n += 2;
      continue;
    }
    const bool gets = c.Is(n, "get");
    if (gets ? left < 2 : left < 3 || !(c.Is(n, "set") || c.Is(n, "incrby"))) {
      return c.Fail(kSyntaxError);
    }
    Bitfield& field = fields->emplace_back(Bitfield{.overflow = overflow});
    if (!field.ReadPlace(c, n + 1)) return false;
    if (!gets) {
      field.action =
          c.Is(n, "set") ? Bitfield::Action::kSet : Bitfield::Action::kAdd;
      if (!c.ReadInteger(n + 3, &field.operand)) return false;
    }
    n += gets ? 3 : 4;
  }
  return true;
}

void RunBitfield(KeyContext& c) {
  std::vector<Bitfield> fields;
  if (!ReadBitfields(c, &fields)) return;
  size_t written_end = 0;
  for (const Bitfield& field : fields) {
    if (field.action == Bitfield::Action::kGet) continue;
    written_end =
        std::max<size_t>(written_end, (field.offset + field.width + 7) / 8);
  }
  if (written_end > 0 && !c.call().may_write) {
    return c.reply().Error("ERR BITFIELD_RO only supports the GET subcommand");
  }
  const Value* value = c.keys().Read(c.Key(1));
  if (!c.CheckString(value)) return;
  if (written_end > 0 && (!c.CheckNewKey(1) || !c.CheckValueSize(written_end)))
    return;
  // Only a command that changes something is a write.
  std::string* bytes = nullptr;
  const auto change = [&] {
    if (bytes != nullptr) return bytes;
    Value& changed = c.keys().Modify(c.Key(1));
    value = &changed;
    return bytes = &changed.string;
  };
  if (written_end > (value ? value->string.size() : 0))
    change()->resize(written_end);
  c.reply().Array(fields.size());
  for (const Bitfield& field : fields) {
    const int64_t old =
        field.Get(value ? absl::string_view(value->string) : "");
    if (field.action == Bitfield::Action::kGet) {
      c.reply().Integer(old);
    } else if (const std::optional<int64_t> after = field.After(old)) {
      if (*after != old) field.Set(static_cast<uint64_t>(*after), change());
      c.reply().Integer(field.action == Bitfield::Action::kSet ? old : *after);
    } else {
      c.reply().Null();
    }
  }
}

}  // namespace

absl::Span<const Command> BitfieldCommands() {
  static constexpr Command kRows[] = {
      {"bitfield", -2, Command::kWrite, kOneKey, RunBitfield},
      {"bitfield_ro", -2, Command::kRead, kOneKey, RunBitfield},
  };
  return kRows;
}

}  // namespace kv739::redis
