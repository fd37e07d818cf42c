// What only a server's own files say, and the cluster must store. Pure.
#ifndef KV739_SERVER_MEMBERSHIP_OWN_REPORTS_H_
#define KV739_SERVER_MEMBERSHIP_OWN_REPORTS_H_

#include <string>
#include <vector>

#include "kv/cluster/cluster_file.h"
#include "kv/cluster/cluster_map.h"
#include "kv/directory/directory.h"
#include "raft/types.h"

namespace kv739::server {

// Those of the sorted revocation ids that `map` lacks.
std::vector<std::string> UnstoredRevocations(
    const kv::ClusterMap& map, const std::vector<std::string>& listed);

// The changes that bring `map` up to date with this server's line in `file`
// and with its revocation lists and machine. Each would be accepted.
std::vector<kv::DirectoryChange> OwnReports(
    const kv::ClusterMap& map, raft::NodeId self, const kv::ClusterFile& file,
    const std::vector<std::string>& listed_revocations,
    const std::string& machine = {});

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_OWN_REPORTS_H_
