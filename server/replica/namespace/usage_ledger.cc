#include "server/replica/namespace/usage_ledger.h"

#include <set>
#include <utility>

namespace kv739::server {

void UsageLedger::Share::Add(const Share& other) {
  usage = usage + other.usage;
  counted += other.counted;
  settled += other.settled;
  indexed += other.indexed;
}

void UsageLedger::Share::Remove(const Share& other) {
  usage = usage - other.usage;
  counted -= other.counted;
  settled -= other.settled;
  indexed -= other.indexed;
}

void UsageLedger::SetMap(const kv::ClusterMap& map) {
  std::set<raft::GroupId> with_slots(map.slots.begin(), map.slots.end());
  for (const kv::SlotMove& move : map.moves) with_slots.insert(move.to);
  std::map<raft::GroupId, Group> before = std::exchange(groups_, {});
  moving_ = !map.moves.empty();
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
           item.settled ? 1U : 0U, item.indexed ? 1U : 0U};
    total->second = others;
    total->second.Add(own);
    reply.items.push_back(
        {item.prefix, own.usage, others.usage, IsSettled(others.settled + 1)});
  }
  return reply;
}

UsageLedger::Share UsageLedger::TotalOf(const std::string& prefix) const {
  const auto total = totals_.find(prefix);
  return total == totals_.end() ? Share() : total->second;
}

bool UsageLedger::HasSpace(const kv::Namespace& of, const Share& total) const {
  if (IsSettled(total.settled)) return !of.IsFull(total.usage);
  // Moving slots may be missing from the total. But moves can take hours, and
  // deleting much must help meanwhile too.
  const kv::Usage margin{of.max_keys / 4, of.max_bytes / 4};
  return total.counted == groups_.size() && !of.IsFull(total.usage + margin);
}

std::vector<kv::MarkNamespace> UsageLedger::Marks(
    const kv::ClusterMap& map) const {
  std::vector<kv::MarkNamespace> marks;
  for (const kv::Namespace& one : map.namespaces) {
    const Share total = TotalOf(one.prefix);
    if (one.full ? HasSpace(one, total) : one.IsFull(total.usage)) {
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
    stats.push_back({one.name, total.usage, IsSettled(total.settled),
                     !groups_.empty() && total.indexed == groups_.size()});
  }
  return stats;
}

}  // namespace kv739::server
