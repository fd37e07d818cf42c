// The rules that every request passes before a replica sees it, whichever front
// end it came from.
#ifndef KV739_SERVER_ADMISSION_ADMISSION_H_
#define KV739_SERVER_ADMISSION_ADMISSION_H_

#include <optional>

#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"
#include "server/membership/peer_levels.h"
#include "server/replica/replica_options.h"

namespace kv739::server {

struct Admission {
  const HostOptions& options;
  const kv::ClusterMap& map;
  const PeerLevels& levels;

  // Each returns the rejection, if there is one. The host routes the operation
  // between the two.
  std::optional<kv::Result> Validate(const Operation& operation) const;
  // The rules may complete the operation, for example with a time to live.
  std::optional<kv::Result> ApplyRules(Operation& operation) const;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ADMISSION_ADMISSION_H_
