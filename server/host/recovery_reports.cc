#include "server/host/recovery_reports.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "kv/feed/feed_writer.h"
#include "kv/slots/slots.h"
#include "kv/transaction/open_transactions.h"

namespace kv739::server {
namespace {

kv::GroupHoldings::Attempt AttemptOf(const kv::TransactionId& id) {
  return {id.home, id.term, id.whole().counter};
}

raft::LogPosition HighestMentioned(const kv::OpenTransactions& open) {
  raft::LogPosition highest;
  for (const auto& [index, part] : open.prepared()) {
    highest.term = std::max(highest.term, part->id.term);
  }
  for (const auto& [index, decision] : open.decisions()) {
    for (const kv::Participant& writer : decision.writers) {
      highest.index = std::max(highest.index, writer.prepared);
    }
  }
  return highest;
}

// Takes the bytes of the keys from `budget`.
kv::GroupHoldings::Intent IntentOf(const kv::Prepared& part,
                                   kv::SlotFunction function, size_t* budget) {
  kv::GroupHoldings::Intent intent{AttemptOf(part.id), part.index, {}, {}};
  std::set<kv::Slot> slots;
  for (const kv::KeyUse& use : part.keys) {
    slots.insert(kv::SlotOf(function, use.key));
    if (!use.exclusive || *budget < use.key.size() + 2) continue;
    *budget -= use.key.size() + 2;
    intent.keys.emplace_back(use.key);
  }
  intent.slots.assign(slots.begin(), slots.end());
  return intent;
}

}  // namespace

kv::SurveyedMap SurveyMap(const kv::ClusterMap& map) {
  kv::SurveyedMap surveyed;
  surveyed.cluster_id = map.cluster_id;
  surveyed.generation = map.generation;
  surveyed.epoch = map.epoch;
  surveyed.feature_level = map.feature_level;
  for (const kv::NodeInfo& node : map.nodes) {
    surveyed.servers.push_back(
        {node.id, node.address.ToString(), node.state == kv::NodeState::kLeft});
  }
  for (const kv::GroupInfo& group : map.groups) {
    surveyed.groups.push_back({group.id, group.members, group.target,
                               group.settled,
                               group.state == kv::GroupState::kForming,
                               group.state == kv::GroupState::kDraining});
  }
  surveyed.owners = map.slots;
  surveyed.lost_slots = map.restore.lost_slots;
  surveyed.recovery = map.recovery;
  return surveyed;
}

kv::SurveyedReplica SurveyReplica(const Replica& replica) {
  const ReplicaStats stats = replica.Stats();
  const kv::StateMachine& machine = replica.machine();
  kv::SurveyedReplica surveyed;
  surveyed.group = replica.group();
  surveyed.term = replica.core().term();
  surveyed.last = replica.core().log_end();
  surveyed.commit = replica.core().commit();
  surveyed.applied = machine.applied();
  surveyed.leads = replica.IsLeader();
  surveyed.voters = stats.core.configuration.voters;
  surveyed.outgoing = stats.core.configuration.outgoing;
  surveyed.last_version = machine.last_version();
  surveyed.highest_mentioned = HighestMentioned(machine.transactions());
  if (replica.core().in_doubt()) surveyed.fault = kv::SurveyedReplica::kInDoubt;
  if (stats.out_of_service) surveyed.fault += stats.fault;
  for (const kv::NamedSubscription& named : machine.feed().table().named()) {
    surveyed.backups.push_back(named.info);
  }
  return surveyed;
}

kv::GroupHoldings HoldingsOf(const kv::StateMachine& machine,
                             kv::SlotFunction function) {
  kv::GroupHoldings holdings;
  if (const auto table = machine.slots()) {
    holdings.has_table = true;
    const std::vector<bool> held = kv::HeldSlots(*table);
    for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
      if (held[slot]) holdings.slots.push_back({slot, table->ended[slot]});
    }
  }
  size_t budget = kv::kMaxRecoveryMessageBytes / 4;
  for (const auto& [index, part] : machine.transactions().prepared()) {
    if (std::ranges::any_of(part->keys, &kv::KeyUse::exclusive)) {
      holdings.intents.push_back(IntentOf(*part, function, &budget));
    }
  }
  for (const auto& [index, decision] : machine.transactions().decisions()) {
    kv::GroupHoldings::Decided decided{AttemptOf(decision.id), index, {}};
    for (const kv::Participant& writer : decision.writers) {
      decided.writers.push_back({writer.group, writer.prepared});
    }
    holdings.decisions.push_back(std::move(decided));
  }
  return holdings;
}

}  // namespace kv739::server
