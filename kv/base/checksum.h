// The checksum of frames, log records and values: XXH3 with 64 bits. Where the
// library can choose instructions at run time, long inputs are hashed several
// times faster, with the same result.
#ifndef KV739_KV_BASE_CHECKSUM_H_
#define KV739_KV_BASE_CHECKSUM_H_

#include <xxhash.h>

#ifdef KV739_XXHASH_DISPATCH
#define XXH_DISPATCH_DISABLE_REPLACE
#include <xxh_x86dispatch.h>
#endif

#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/strings/string_view.h"
#include "kv/base/invariant.h"

namespace kv739::kv {

inline uint64_t ChecksumOf(absl::string_view bytes, uint64_t seed = 0) {
#ifdef KV739_XXHASH_DISPATCH
  return XXH3_64bits_withSeed_dispatch(bytes.data(), bytes.size(), seed);
#else
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
#endif
}

// ChecksumOf() the concatenation of several parts.
class RunningChecksum {
 public:
  RunningChecksum() {
    KV739_KV_CHECK(state_ != nullptr, "out of memory");
    XXH3_64bits_reset(state_.get());
  }
  void Add(absl::string_view bytes) {
#ifdef KV739_XXHASH_DISPATCH
    XXH3_64bits_update_dispatch(state_.get(), bytes.data(), bytes.size());
#else
    XXH3_64bits_update(state_.get(), bytes.data(), bytes.size());
#endif
  }
  uint64_t value() const { return XXH3_64bits_digest(state_.get()); }

 private:
  std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> state_{
      XXH3_createState(), &XXH3_freeState};
};

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_CHECKSUM_H_
