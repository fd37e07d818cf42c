// Splits a transaction into the parts of its groups, and combines their
// outcomes. Pure functions.
#ifndef KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_PLAN_H_
#define KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_PLAN_H_

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "kv/cluster/cluster_map.h"
#include "kv/format/control.h"
#include "kv/slots/slots.h"

namespace kv739::server {

struct TransactionPart {
  raft::GroupId group;
  kv::Transaction part;
  std::array<std::vector<uint32_t>, 2> positions;  // of its steps, by branch
  kv::PartOutcome outcome;
};

struct TransactionRoutes {
  raft::GroupId home;
  const kv::SlotTable& table;  // of home
  const kv::ClusterMap& map;
  // A group has rejected a slot, so moves may be further than the map shows.
  bool prefers_destinations = false;

  bool IsLocal(absl::string_view key) const {
    return table.served[kv::SlotOf(table.function, key)];
  }
};

// Home's part comes first. None if the map gives a key to home that home does
// not serve.
std::optional<std::vector<TransactionPart>> SplitTransaction(
    const kv::Transaction& whole, const TransactionRoutes& routes);

// Whether an outcome from another server has a result for each step.
bool Fits(const kv::PartOutcome& outcome, const kv::Transaction& part);
// Consumes the outcomes.
kv::PartOutcome MergeOutcomes(const std::vector<TransactionPart*>& parts);

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_TRANSACTION_TRANSACTION_PLAN_H_
