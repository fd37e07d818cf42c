// Reads the epoch of an encoded cluster map without decoding the map.
#ifndef KV739_KV_DIRECTORY_MAP_EPOCH_H_
#define KV739_KV_DIRECTORY_MAP_EPOCH_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::kv {

// Fails as DecodeClusterMap does for a wrong checksum, format or feature level.
absl::StatusOr<uint64_t> DecodeMapEpoch(absl::string_view bytes);

}  // namespace kv739::kv

#endif  // KV739_KV_DIRECTORY_MAP_EPOCH_H_
