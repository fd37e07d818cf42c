// What the leader of group 0 knows of the usage of all groups. It only
// computes. Not thread-safe.
#ifndef KV739_SERVER_REPLICA_NAMESPACE_USAGE_LEDGER_H_
#define KV739_SERVER_REPLICA_NAMESPACE_USAGE_LEDGER_H_

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "kv/directory/directory.h"
#include "server/replica/namespace/usage_message.h"
#include "server/replica/stats.h"

namespace kv739::server {

class UsageLedger {
 public:
  // Before the first report, and with each new map.
  void SetMap(const kv::ClusterMap& map);
  // None for a report of a deposed leader or of an unknown group.
  std::optional<UsageReply> Add(const UsageReport& report);

  // The namespaces whose mark in the map is wrong.
  std::vector<kv::MarkNamespace> Marks(const kv::ClusterMap& map) const;
  std::vector<NamespaceStats> Stats(const kv::ClusterMap& map) const;

 private:
  struct Share {
    kv::Usage usage;
    size_t counted = 0;  // groups
    size_t settled = 0;
    size_t indexed = 0;

    void Add(const Share& other);
    void Remove(const Share& other);
  };
  using Shares = absl::flat_hash_map<std::string, Share>;  // by prefix
  struct Group {
    raft::Term term;
    Shares shares;
  };

  Share TotalOf(const std::string& prefix) const;
  bool IsSettled(size_t groups) const {
    return !moving_ && groups > 0 && groups == groups_.size();
  }
  bool HasSpace(const kv::Namespace& of, const Share& total) const;

  std::map<raft::GroupId, Group>
      groups_;     // that have slots, or are getting some
  Shares totals_;  // of the map's namespaces
  bool moving_ = false;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_USAGE_LEDGER_H_
