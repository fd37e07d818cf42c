// The usage of all namespaces in the group that this replica leads: it counts
// them, adds what is applied, and checks writes. For one term as the leader.
#ifndef KV739_SERVER_REPLICA_NAMESPACE_GROUP_USAGE_H_
#define KV739_SERVER_REPLICA_NAMESPACE_GROUP_USAGE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kv/apply/usage.h"
#include "server/replica/background_scan.h"
#include "server/replica/namespace/usage_account.h"

namespace kv739::server {

class GroupUsage {
 public:
  explicit GroupUsage(TaskContext context) : context_(context) {}

  void SetMap(const kv::ClusterMap& map);
  // Takes in what was applied. True: a report is urgent.
  bool Update();
  void Tick();
  bool counting() const { return scan_.busy() || count_wanted_; }

  std::vector<UsageReport::Item> Report();
  void OnReply(const UsageReply& reply);

  std::optional<kv::Result> Check(const Operation& write, bool others_current);
  // Whether a write has met a quota since the last call.
  bool TakeDemand() { return std::exchange(demand_, false); }

 private:
  UsageAccount* FindAccount(absl::string_view prefix);
  void FollowSlots();
  void RequestCountOfAll();
  void StartCount();
  void OnCounted(const absl::StatusOr<std::vector<kv::PrefixUsage>>& sums);

  TaskContext context_;
  std::vector<UsageAccount> accounts_;  // as the map's namespaces
  uint64_t groups_ = 1;
  bool any_quota_ = false;
  std::shared_ptr<const kv::SlotTable> table_;
  bool moving_ = false;
  bool count_wanted_ = false;
  BackgroundScan scan_{context_, BackgroundScan::Role::kReplica};
  bool urgent_ = false;
  bool demand_ = false;
  uint64_t writes_ = 0;  // that were admitted
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_NAMESPACE_GROUP_USAGE_H_
