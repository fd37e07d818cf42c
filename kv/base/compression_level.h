// Chooses the zstd level for snapshots and backups.
#ifndef KV739_KV_BASE_COMPRESSION_LEVEL_H_
#define KV739_KV_BASE_COMPRESSION_LEVEL_H_

#include <zstd.h>

#include <array>
#include <cstddef>

#include "absl/strings/string_view.h"

namespace kv739::kv {

inline constexpr int kNormalZstdLevel = 1;  // the network is faster than 3
// Costs little more than a copy, and still finds long repetitions.
inline constexpr int kFastZstdLevel = -64;

// The fast level if a sample from all over `bytes` hardly shrinks, as with
// encrypted or compressed values. The result depends only on the bytes, because
// a snapshot chunk that is sent again must be identical.
inline int ChooseZstdLevel(ZSTD_CCtx* context, absl::string_view bytes) {
  constexpr size_t kSlices = 16;
  constexpr size_t kSliceBytes = 512;
  constexpr size_t kSampleBytes = kSlices * kSliceBytes;
  if (bytes.size() < 8 * kSampleBytes) return kNormalZstdLevel;
  std::array<char, kSampleBytes> sample = {};
  for (size_t n = 0; n < kSlices; ++n) {
    bytes.copy(&sample[n * kSliceBytes], kSliceBytes,
               bytes.size() / kSlices * n);
  }
  std::array<char, ZSTD_COMPRESSBOUND(kSampleBytes)> out = {};
  const size_t size =
      ZSTD_compressCCtx(context, out.data(), out.size(), sample.data(),
                        sample.size(), kNormalZstdLevel);
  return size > kSampleBytes / 32 * 31 ? kFastZstdLevel : kNormalZstdLevel;
}

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_COMPRESSION_LEVEL_H_
