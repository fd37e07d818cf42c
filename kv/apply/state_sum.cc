#include "kv/apply/state_sum.h"

#include <xxhash.h>

#include "kv/apply/state_machine.h"
#include "kv/base/coding.h"
#include "kv/base/invariant.h"
#include "kv/format/records.h"

namespace kv739::kv {

void StateSum::Free::operator()(XXH3_state_s* state) const {
  XXH3_freeState(state);
}

StateSum::StateSum() : hash_(XXH3_createState()), shares_(kCountedShares) {
  KV739_KV_CHECK(hash_ != nullptr, "out of memory");
  XXH3_64bits_reset(hash_.get());
}

StateSum::StateSum(const StateSum& other) : StateSum() { *this = other; }

StateSum& StateSum::operator=(const StateSum& other) {
  if (this == &other) return *this;
  XXH3_copyState(hash_.get(), other.hash_.get());
  records_ = other.records_;
  keys_ = other.keys_;
  shares_ = other.shares_;
  return *this;
}

StateSum::~StateSum() = default;

void StateSum::Add(absl::string_view key, absl::string_view value) {
  sizes_.clear();
  AppendFixed64(&sizes_, key.size());
  AppendFixed64(&sizes_, value.size());
  XXH3_64bits_update(hash_.get(), sizes_.data(), sizes_.size());
  XXH3_64bits_update(hash_.get(), key.data(), key.size());
  XXH3_64bits_update(hash_.get(), value.data(), value.size());
  ++records_;
  if (key.size() < 3 || key[0] != static_cast<char>(Space::kData)) return;
  ++keys_;
  const uint32_t slot = static_cast<uint32_t>(static_cast<uint8_t>(key[1]))
                            << 8 |
                        static_cast<uint8_t>(key[2]);
  if (slot < kSlotCount) ++shares_[slot * kCountedShares / kSlotCount];
}

SnapshotChecksum StateSum::checksum() const {
  return {XXH3_64bits_digest(hash_.get()), keys_};
}

}  // namespace kv739::kv
