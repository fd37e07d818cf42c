// Which cluster a server belongs to, and which one a new client adopts.
#ifndef KV739_KV_CLUSTER_CLUSTER_IDENTITY_H_
#define KV739_KV_CLUSTER_CLUSTER_IDENTITY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "kv/cluster/cluster_map.h"

namespace kv739::kv {

// Equal cluster files give equal ids, so only the pair identifies a cluster.
// Generation 0, of a cluster that has not drawn one yet, equals no other.
struct ClusterIdentity {
  uint64_t id = 0;
  uint64_t generation = 0;

  bool operator==(const ClusterIdentity&) const = default;
  // Whether this may be `earlier` after it got its first generation.
  bool MayContinue(const ClusterIdentity& earlier) const {
    return id == earlier.id && earlier.generation == 0;
  }
  // "ID-GENERATION", with 16 hexadecimal digits each.
  std::string ToString() const;
};

inline ClusterIdentity IdentityOf(const ClusterMap& map) {
  return {map.cluster_id, map.generation};
}

// What listed servers have reported as their cluster.
class ClusterVote {
 public:
  // Replaces the server's earlier answer.
  void Add(const std::string& server, const ClusterIdentity& cluster) {
    answers_[server] = cluster;
  }
  bool empty() const { return answers_.empty(); }
  size_t size() const { return answers_.size(); }
  // The cluster with more answers than any other, and at least `least`.
  std::optional<ClusterIdentity> Winner(size_t least = 1) const;
  // The error if there are answers but no winner. It names the clusters.
  std::string DescribeTie() const;

 private:
  std::map<std::string, ClusterIdentity> answers_;
};

// Why a server of the cluster `theirs` is not used. It follows the server's
// name.
std::string DescribeStranger(const ClusterIdentity& theirs);

}  // namespace kv739::kv

#endif  // KV739_KV_CLUSTER_CLUSTER_IDENTITY_H_
