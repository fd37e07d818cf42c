// Server addresses without a port, as clients accept them: `kv739 -c db1`.
#ifndef KV739_KV_CLUSTER_BARE_HOST_H_
#define KV739_KV_CLUSTER_BARE_HOST_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::kv {

// Like Address::Parse, but a host without a port gets port 50051, unless it
// looks like the name of a file. A host that is `alone`, and not one of a list,
// may be a mistyped file name all the same. It is accepted only if it resolves,
// so this call can wait for DNS.
absl::StatusOr<Address> ParseClientAddress(absl::string_view text, bool alone);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_BARE_HOST_H_
