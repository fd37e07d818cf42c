// The options of one step, and their encoding in frames and in the Raft log: a
// varint mask, then a varint for each option in it that is not a flag.
#ifndef KV739_KV_REQUEST_OPTIONS_H_
#define KV739_KV_REQUEST_OPTIONS_H_

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>

#include "kv/base/coding.h"
#include "kv/request/table.h"

namespace kv739::kv {

// The options that are not flags.
inline constexpr size_t kOptionNumbers =
    std::count_if(kOptions.begin(), kOptions.end(), [](Option option) {
      return Describe(option).type != OptionRow::Type::kFlag;
    });
// Each option's index among those, or kOptionNumbers for a flag.
inline constexpr auto kOptionPlaces = [] {
  std::array<uint8_t, kOptions.size()> places{};
  uint8_t next = 0;
  for (const Option option : kOptions) {
    const bool is_flag = Describe(option).type == OptionRow::Type::kFlag;
    places[static_cast<size_t>(option)] = is_flag ? kOptionNumbers : next++;
  }
  return places;
}();

class Options {
 public:
  OptionMask mask() const { return mask_; }
  bool Has(Option option) const { return (mask_ & MaskOf(option)) != 0; }
  // 0 if it is not set, or a flag.
  uint64_t Get(Option option) const {
    return IsFlag(option) ? 0 : numbers_[PlaceOf(option)];
  }
  int64_t GetSigned(Option option, int64_t if_absent) const {
    return Has(option) ? static_cast<int64_t>(Get(option)) : if_absent;
  }
  // Signed numbers are passed in two's complement.
  void Set(Option option, uint64_t number = 0) {
    mask_ |= MaskOf(option);
    if (!IsFlag(option)) numbers_[PlaceOf(option)] = number;
  }
  void Clear(Option option) {
    mask_ &= ~MaskOf(option);
    if (!IsFlag(option)) numbers_[PlaceOf(option)] = 0;
  }
  bool operator==(const Options&) const = default;
  bool timed() const {
    return mask_ != 0 && std::ranges::any_of(kOptions, [this](Option option) {
             return Has(option) && Describe(option).timed;
           });
  }

  void AppendTo(std::string* out) const {
    AppendVarint(out, mask_);
    if (mask_ == 0) return;
    for (const Option option : kOptions) {
      if (HasNumber(option)) AppendVarint(out, Get(option));
    }
  }
  // False for malformed bytes and unknown options.
  bool ReadFrom(Reader* in) {
    uint64_t mask = 0;
    if (!in->Varint(&mask) || mask >> kOptions.size() != 0) return false;
    mask_ = static_cast<OptionMask>(mask);
    if (mask_ == 0) return true;
    for (const Option option : kOptions) {
      if (HasNumber(option) && !in->Varint(&numbers_[PlaceOf(option)]))
        return false;
    }
    return true;
  }

 private:
  static constexpr size_t PlaceOf(Option option) {
    return kOptionPlaces[static_cast<size_t>(option)];
  }
  static constexpr bool IsFlag(Option option) {
    return PlaceOf(option) == kOptionNumbers;
  }
  bool HasNumber(Option option) const { return Has(option) && !IsFlag(option); }

  OptionMask mask_ = 0;
  std::array<uint64_t, kOptionNumbers> numbers_{};
};

// The options of the put that stores the item.
template <typename Bytes>
Options PutOptions(const BasicItem<Bytes>& item) {
  Options options;
  ForEachAttribute(item, [&](Option option, uint64_t number) {
    options.Set(option, number);
  });
  if (IsCollection(item.type)) options.Set(Option::kHash);
  return options;
}

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_OPTIONS_H_
