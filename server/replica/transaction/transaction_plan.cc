#include "server/replica/transaction/transaction_plan.h"

#include "absl/algorithm/container.h"
#include "kv/cluster/slot_route.h"
#include "kv/transaction/evaluation.h"

namespace kv739::server {

std::optional<std::vector<TransactionPart>> SplitTransaction(
    const kv::Transaction& whole, const TransactionRoutes& routes) {
  std::vector<TransactionPart> parts(1);
  parts.front().group = routes.home;
  bool routable = true;
  const auto part_of = [&](absl::string_view key) -> TransactionPart& {
    const kv::Slot slot = kv::SlotOf(routes.table.function, key);
    if (routes.table.served[slot]) return parts.front();
    const raft::GroupId group =
        kv::RouteSlot(routes.map, slot, [&](const kv::SlotMove& move) {
          return move.from == routes.home ||
                 (routes.prefers_destinations && move.to != routes.home);
        });
    routable = routable && group != routes.home;
    const auto found = absl::c_find_if(
        parts,
        [group](const TransactionPart& part) { return part.group == group; });
    return found != parts.end() ? *found
                                : parts.emplace_back(TransactionPart{group});
  };
  for (const kv::Comparison& comparison : whole.comparisons) {
    part_of(comparison.key).part.comparisons.push_back(comparison);
  }
  for (const kv::Branch branch : kv::kBranches) {
    uint32_t position = 0;
    for (const kv::Step& step : whole.branches[branch]) {
      TransactionPart& part = part_of(step.key);
      part.part.branches[branch].push_back(step);
      part.positions[branch].push_back(position++);
    }
  }
  if (!routable) return std::nullopt;
  return parts;
}

bool Fits(const kv::PartOutcome& outcome, const kv::Transaction& part) {
  return absl::c_all_of(kv::kBranches, [&](kv::Branch branch) {
    const kv::BranchOutcome& one = outcome.branches[branch];
    return one.rejection || one.results.size() == part.branches[branch].size();
  });
}

kv::PartOutcome MergeOutcomes(const std::vector<TransactionPart*>& parts) {
  kv::PartOutcome merged;
  for (const kv::Branch branch : kv::kBranches) {
    std::vector<kv::BranchPiece> pieces;
    for (TransactionPart* part : parts) {
      merged.holds = merged.holds && part->outcome.holds;
      pieces.push_back(
          {&part->outcome.branches[branch], &part->positions[branch]});
    }
    merged.branches[branch] = kv::MergeBranch(pieces);
  }
  return merged;
}

}  // namespace kv739::server
