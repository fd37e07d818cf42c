#include "kv/slots/slot_sum.h"

#include <xxhash.h>

namespace kv739::kv {
namespace {

uint64_t HashOfKey(absl::string_view key, Version version,
                   absl::string_view value) {
  return XXH3_64bits_withSeed(
      value.data(), value.size(),
      XXH3_64bits_withSeed(key.data(), key.size(), version));
}

}  // namespace

void SlotSum::Add(absl::string_view key, Version version,
                  absl::string_view value) {
  ++keys;
  hash += HashOfKey(key, version, value);
}

void SlotSum::Remove(absl::string_view key, Version version,
                     absl::string_view value) {
  --keys;
  hash -= HashOfKey(key, version, value);
}

}  // namespace kv739::kv
