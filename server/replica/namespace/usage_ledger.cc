#include "server/replica/namespace/usage_ledger.h"

#include <set>
#include <utility>

namespace kv739::server {

void UsageLedger::Share::Add(const Share& other) {
  usage = usage + other.usage;
  counted += other.counted;
  indexed += other.indexed;
}

void UsageLedger::Share::Remove(const Share& other) {
  usage = usage - other.usage;
  counted -= other.counted;
  indexed -= other.indexed;
}

void UsageLedger::SetMap(const kv::ClusterMap& map) {
  std::set<raft::GroupId> with_slots(map.slots.begin(), map.slots.end());
  for (const kv::SlotMove& move : map.moves) with_slots.insert(move.to);
  std::map<raft::GroupId, Group> before = std::exchange(groups_, {});
  totals_.clear();
  for (const kv::Namespace& one : map.namespaces) totals_[one.prefix];
  for (const raft::GroupId id : with_slots) {
    Group& group = groups_[id] = std::move(before[id]);
    absl::erase_if(group.shares, [this](const auto& share) {
      return !totals_.contains(share.first);
    });
    for (const auto& [prefix, share] : group.shares) totals_[prefix].Add(share);
  }
}

std::optional<UsageReply> UsageLedger::Add(const UsageReport& report) {
  const auto group = groups_.find(report.group);
  if (group == groups_.end() || report.term < group->second.term) {
    return std::nullopt;
  }
  group->second.term = report.term;
  UsageReply reply;
  for (const UsageReport::Item& item : report.items) {
    const auto total = totals_.find(item.prefix);
    if (total == totals_.end()) continue;
    Share& own = group->second.shares[item.prefix];
    Share others = total->second;
    others.Remove(own);
    own = {item.usage.value_or(own.usage), item.counted ? 1U : 0U,
           item.indexed ? 1U : 0U};
    total->second = others;
    total->second.Add(own);
    reply.items.push_back({item.prefix, own.usage, others.usage,
                           others.counted + 1 == groups_.size()});
  }
  return reply;
}

UsageLedger::Share UsageLedger::TotalOf(const std::string& prefix) const {
  const auto total = totals_.find(prefix);
  return total == totals_.end() ? Share() : total->second;
}

std::vector<kv::MarkNamespace> UsageLedger::Marks(
    const kv::ClusterMap& map) const {
  std::vector<kv::MarkNamespace> marks;
  for (const kv::Namespace& one : map.namespaces) {
    const Share total = TotalOf(one.prefix);
    const bool full = one.IsFull(total.usage);
    // A group that has not been heard may hold the rest.
    if (full != one.full.has_value() &&
        (full || total.counted == groups_.size())) {
      marks.push_back({one.prefix, total.usage});
    }
  }
  return marks;
}

std::vector<NamespaceStats> UsageLedger::Stats(
    const kv::ClusterMap& map) const {
  std::vector<NamespaceStats> stats;
  stats.reserve(map.namespaces.size());
  for (const kv::Namespace& one : map.namespaces) {
    const Share total = TotalOf(one.prefix);
    const bool known = !groups_.empty();
    stats.push_back({one.name, total.usage,
                     known && total.counted == groups_.size(),
                     known && one.sorted && total.indexed == groups_.size()});
  }
  return stats;
}

}  // namespace kv739::server
