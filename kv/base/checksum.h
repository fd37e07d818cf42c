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

#ifdef KV739_XXHASH_DISPATCH
// XXH3 uses no vector instructions up to this length.
inline constexpr size_t kMaxScalarChecksumBytes = 240;

// Debian's xxhash returns from its AVX code without this instruction. The next
// SSE instruction then stalls for longer than hashing a kilobyte takes.
[[gnu::target("avx")]] inline void ZeroUpperHalves() {
  __builtin_ia32_vzeroupper();
}
inline void LeaveAvxCode() {
  if (__builtin_cpu_supports("avx")) ZeroUpperHalves();
}
#endif

inline uint64_t ChecksumOf(absl::string_view bytes, uint64_t seed = 0) {
#ifdef KV739_XXHASH_DISPATCH
  if (bytes.size() > kMaxScalarChecksumBytes) {
    const uint64_t checksum =
        XXH3_64bits_withSeed_dispatch(bytes.data(), bytes.size(), seed);
    LeaveAvxCode();
    return checksum;
  }
#endif
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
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
    LeaveAvxCode();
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
