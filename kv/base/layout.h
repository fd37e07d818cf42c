// Describes a format once, for both its writer and its reader. A *layout* is a
// function that returns the stored fields of a value, in their order:
//
//   constexpr auto kMove = [](auto& move) {
//     return Seq(Fixed(move.id), move.to, List(move.slots, kOneField, 128));
//   };
//
// A plain field is stored as fields.h says, and the functions below give other
// forms. A field can also be a function of the Codec, which may then depend on
// fields that were read before it. The writer gets a const value and checks
// nothing. The reader fills a default-constructed value.
#ifndef KV739_KV_BASE_LAYOUT_H_
#define KV739_KV_BASE_LAYOUT_H_

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

#include "kv/base/fields.h"

namespace kv739::kv {

// Writes or reads its arguments in turn. False if the bytes do not hold them.
template <bool reads>
struct Codec {
  static constexpr bool kReads = reads;
  std::conditional_t<reads, Reader*, std::string*> bytes;

  bool operator()(auto&&... fields) const { return (Field(fields) && ...); }
  // What the reader demands of the fields that it has read.
  bool Require(bool holds) const { return !reads || holds; }
  // The reader assigns; the writer's value has it already.
  bool Set(auto& field, const auto& value) const {
    if constexpr (reads) field = value;
    return true;
  }
  // Whether an optional last field follows, which the writer `has`.
  bool More(bool has) const {
    if constexpr (reads) return !bytes->done();
    return has;
  }

  // Calls append(value, bytes) or read(bytes, &value).
  bool Either(auto& value, auto append, auto read) const {
    if constexpr (reads) return read(bytes, &value);
    if constexpr (!reads) append(value, bytes);
    return true;
  }
  void Grow(auto& list) const {
    if constexpr (reads) list.emplace_back();
  }

  template <typename T>
  bool Field(T& field) const {
    if constexpr (std::invocable<T&, Codec>) {
      return field(*this);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
      return std::apply(*this, field);
    } else if constexpr (std::convertible_to<T&, absl::string_view>) {
      if constexpr (reads) return bytes->Bytes(&field);
      if constexpr (!reads) AppendBytes(bytes, field);
    } else if constexpr (reads) {
      return FieldReader{bytes}(field);
    } else {
      FieldWriter{bytes}(field);
    }
    return true;
  }
};

template <typename... T>
std::tuple<T...> Seq(T&&... fields) {
  return {std::forward<T>(fields)...};
}
inline constexpr auto kOneField = [](auto& value) { return Seq(value); };

// A field with a writer and a reader of its own.
auto Custom(auto& value, auto append, auto read) {
  return [&value, append, read](auto io) {
    return io.Either(value, append, read);
  };
}

// An integer, enum or strong integer as a number of type T, in `form`.
template <typename T, typename Value>
auto As(Value& value, auto form) {
  return [&value, form](auto io) {
    T number = 0;
    if constexpr (requires { value.value(); }) {
      number = value.value();
    } else {
      number = static_cast<T>(value);
    }
    return form(io, number) &&
           io.Set(value, static_cast<std::remove_const_t<Value>>(number));
  };
}

// Eight bytes.
auto Fixed(auto& value) {
  return As<uint64_t>(value, [](auto io, uint64_t& number) {
    if constexpr (io.kReads) return io.bytes->Fixed64(&number);
    if constexpr (!io.kReads) AppendFixed64(io.bytes, number);
    return true;
  });
}
inline constexpr auto kFixed = [](auto& value) { return Fixed(value); };

// A varint of at most `most`. A negative integer is stored as a large one.
auto AtMost(auto& value, auto most) {
  return As<uint64_t>(value, [most](auto io, uint64_t& number) {
    return io(number) && io.Require(number <= static_cast<uint64_t>(most));
  });
}

// One byte, which is the same as a varint only below 128.
auto Byte(auto& value) {
  return As<uint8_t>(value, [](auto io, uint8_t& byte) {
    if constexpr (io.kReads) return io.bytes->Byte(&byte);
    if constexpr (!io.kReads) io.bytes->push_back(static_cast<char>(byte));
    return true;
  });
}

inline auto Constant(uint8_t wanted) {
  return [wanted](auto io) {
    uint8_t byte = wanted;
    return io(Byte(byte)) && byte == wanted;
  };
}

// One byte, whose lowest bit is the first flag. Its other bits must be 0.
auto Flags(auto&... flags) {
  return [&flags...](auto io) {
    int bit = 0;
    uint8_t byte = 0;
    ((byte |= (flags ? 1 : 0) << bit++), ...);
    if (!io(Byte(byte)) || byte >> bit != 0) return false;
    bit = 0;
    return (io.Set(flags, (byte >> bit++ & 1) != 0) && ...);
  };
}

// These fields, or none.
auto If(bool present, auto&&... fields) {
  return [present, all = Seq(std::forward<decltype(fields)>(fields)...)](
             auto io) { return !present || io(all); };
}

// A last field that is left out if it is 0.
auto UnlessZero(auto& value) {
  return [&value](auto io) {
    return !io.More(value != 0) || (io(value) && value != 0);
  };
}

// All remaining bytes, as a view.
auto Remainder(auto& view) {
  return Custom(
      view,
      [](absl::string_view bytes, std::string* out) {
        out->append(bytes.data(), bytes.size());
      },
      [](Reader* in, absl::string_view* out) {
        *out = std::exchange(*in, Reader("")).rest();
        return true;
      });
}

// The value of an optional that an earlier field has announced.
auto Present(bool present, auto& optional, auto layout) {
  return [present, &optional, layout](auto io) {
    using Held = std::remove_cvref_t<decltype(*optional)>;
    return !present || (io.Set(optional, Held()) && io(layout(*optional)));
  };
}

// Elements without a count. The reader takes them while `more` says so.
auto While(auto& list, auto layout, auto more) {
  return [&list, layout, more](auto io) {
    for (size_t n = 0; io.kReads ? more(io, n) : n < list.size(); ++n) {
      io.Grow(list);
      if (!io(layout(list[n]))) return false;
    }
    return true;
  };
}
auto Exactly(uint64_t count, auto& list, auto layout) {
  return While(list, layout, [count](auto, size_t n) { return n < count; });
}
auto UntilEnd(auto& list, auto layout) {
  return While(list, layout, [](auto io, size_t) { return io.More(false); });
}
// A count and the elements, each of which takes at least a byte.
auto List(auto& list, auto layout, uint64_t most = UINT64_MAX) {
  return [&list, layout, most](auto io) {
    uint64_t count = list.size();
    return io(AtMost(count, most)) && io(Exactly(count, list, layout));
  };
}

// One form of a variant: its tag, and the values of type T that have it.
template <typename T, typename Layout, typename Has>
struct Form {
  using Type = T;
  uint8_t tag;
  Layout layout;
  Has has;
};
inline constexpr auto kAnyValue = [](const auto&) { return true; };
template <typename T, typename Layout, typename Has = decltype(kAnyValue)>
Form<T, Layout, std::decay_t<Has>> Case(uint8_t tag, Layout layout,
                                        Has has = kAnyValue) {
  return {tag, layout, has};
}

template <typename Variant, typename... Forms>
struct HasEveryForm;
template <typename... T, typename... Forms>
struct HasEveryForm<std::variant<T...>, Forms...> {
  template <typename One>
  static constexpr bool kHas = (std::same_as<One, typename Forms::Type> || ...);
  static constexpr bool value = (kHas<T> && ...);
};

// A tag byte, and the fields of the form that it names.
template <typename Variant, typename... Forms>
auto OneOf(Variant& variant, Forms... forms) {
  static_assert(HasEveryForm<std::remove_const_t<Variant>, Forms...>::value);
  return [&variant, forms...](auto io) {
    uint8_t tag = 0;
    if (io.kReads && !io(Byte(tag))) return false;
    const auto code = [&]<typename F>(const F& form) {
      if constexpr (decltype(io)::kReads) {
        if (form.tag != tag) return false;
        auto& value = variant.template emplace<typename F::Type>();
        return io(form.layout(value)) && form.has(value);
      } else {
        const auto* value = std::get_if<typename F::Type>(&variant);
        return value != nullptr && form.has(*value) &&
               io(Constant(form.tag), form.layout(*value));
      }
    };
    return (code(forms) || ...);
  };
}

void Append(std::string* out, auto&&... fields) {
  Codec<false>{out}(fields...);
}
bool Read(Reader* in, auto&&... fields) { return Codec<true>{in}(fields...); }

std::string Encode(const auto& value, auto layout) {
  std::string out;
  Append(&out, layout(value));
  return out;
}
// None unless `bytes` hold exactly one value.
template <typename T>
std::optional<T> Decode(absl::string_view bytes, auto layout) {
  Reader in(bytes);
  std::optional<T> value(std::in_place);
  if (!Read(&in, layout(*value)) || !in.done()) value.reset();
  return value;
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_LAYOUT_H_
