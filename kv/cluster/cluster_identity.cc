#include "kv/cluster/cluster_identity.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace kv739::kv {

std::string ClusterIdentity::ToString() const {
  return absl::StrCat(absl::Hex(id, absl::kZeroPad16), "-",
                      absl::Hex(generation, absl::kZeroPad16));
}

std::optional<ClusterIdentity> ClusterVote::Winner(size_t least) const {
  std::map<std::pair<uint64_t, uint64_t>, size_t> counts;
  std::optional<ClusterIdentity> winner;
  size_t most = 0;
  for (const auto& [server, cluster] : answers_) {
    const size_t count = ++counts[{cluster.id, cluster.generation}];
    if (count == most) winner.reset();
    if (count > most) winner = cluster;
    most = std::max(most, count);
  }
  return most >= least ? winner : std::nullopt;
}

std::string ClusterVote::DescribeTie() const {
  std::string text = "the listed servers belong to different clusters (";
  std::vector<ClusterIdentity> named;
  for (const auto& [server, cluster] : answers_) {
    if (std::ranges::count(named, cluster) > 0) continue;
    absl::StrAppend(&text, named.empty() ? "" : ", ", server, " to ",
                    cluster.ToString());
    named.push_back(cluster);
  }
  return text + "); list only the servers of one cluster";
}

std::string DescribeStranger(const ClusterIdentity& theirs) {
  return "belongs to another cluster, " + theirs.ToString();
}

}  // namespace kv739::kv
