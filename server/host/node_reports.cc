#include "server/host/node_reports.h"

#include <algorithm>
#include <cmath>
#include <memory>

#include "kv/records.h"

namespace kv739::server {
namespace {

// Every so many reports of room have the sizes of slots in them.
constexpr uint64_t kReportsPerSizes = 6;
// Reads that one write costs the servers.
constexpr double kReadsPerWrite = 3;

uint64_t WorkOf(const Rates& rates) {
  return std::llround(rates.reads + kReadsPerWrite * rates.writes);
}

}  // namespace

void NodeReports::TellRoom() {
  const MapHolder::Map map = parts_.maps->Get();
  if (map->feature_level < 1 || !parts_.disk->known()) return;
  const uint64_t free = parts_.disk->free_bytes();
  RoomReport report;
  report.free_bytes = free - std::min(free, parts_.disk->reserve_bytes());
  const std::unique_ptr<kv::View> view = parts_.engine->NewView();
  uint64_t held = 0;
  for (const kv::GroupInfo& group : map->groups) {
    if (!group.Concerns(self_)) continue;
    const kv::RangeEstimate estimate =
        view->Estimate(kv::GroupBegin(group.id), kv::GroupBegin(group.id + 1));
    report.groups.emplace_back(group.id, estimate.bytes);
    held += estimate.bytes;
  }
  // Slots move for their sizes only where there are much larger differences.
  const bool matters =
      map->groups.size() > 1 && held > ClusterPlanner::kLeastDifference / 4;
  if (matters && rooms_told_++ % kReportsPerSizes == 0) {
    for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
      const raft::GroupId owner = map->OwnerOf(static_cast<kv::Slot>(slot));
      if (!map->FindGroup(owner)->Concerns(self_)) continue;
      const kv::RangeEstimate estimate = view->Estimate(
          kv::SlotBegin(owner, slot), kv::SlotBegin(owner, slot + 1));
      if (estimate.bytes > 0) {
        report.slots.emplace_back(static_cast<kv::Slot>(slot), estimate.bytes);
      }
    }
  }
  SendToDirectory(*map, NodeMessage::Kind::kRoom, EncodeRoomReport(report));
  if (IsOfDirectory(*map)) directory_->rooms().Said(self_, std::move(report));
}

bool NodeReports::LoadMatters() const {
  const MapHolder::Map map = parts_.maps->Get();
  return parts_.processor_nanos != nullptr && map->feature_level >= 1;
}

void NodeReports::TellLoad(const HostStats& stats) {
  const MapHolder::Map map = parts_.maps->Get();
  const uint64_t now = parts_.clock->MonotonicNanos();
  LoadReport report;
  report.processor_permille = ProcessorPermille();
  for (const ReplicaStats& replica : stats.replicas) {
    if (replica.core.soft.role != raft::Role::kLeader) continue;
    const GroupLoad load = LoadOf(stats.sample, replica.group, now);
    LoadReport::Group& group = report.groups.emplace_back();
    group.group = replica.group;
    group.work = WorkOf(load.rates);
    group.reads = std::llround(load.rates.reads);
    for (const SlotLoad& slot : load.slots) {
      group.busiest.emplace_back(slot.slot, WorkOf(slot.rates));
    }
  }
  if (report.groups.empty()) return;
  SendToDirectory(*map, NodeMessage::Kind::kLoad, EncodeLoadReport(report));
  if (IsOfDirectory(*map)) directory_->loads().Said(*map, report);
}

void NodeReports::SendToDirectory(const kv::ClusterMap& map,
                                  NodeMessage::Kind kind,
                                  const std::string& payload) {
  const kv::GroupInfo* directory = map.FindGroup(kv::kDirectoryGroup);
  if (directory == nullptr) return;
  for (raft::NodeId member : directory->members) {
    if (member != self_) parts_.transport->SendToNode(member, {kind, payload});
  }
}

bool NodeReports::IsOfDirectory(const kv::ClusterMap& map) const {
  const kv::GroupInfo* directory = map.FindGroup(kv::kDirectoryGroup);
  return directory != nullptr && directory->Concerns(self_);
}

uint64_t NodeReports::ProcessorPermille() {
  const uint64_t used = parts_.processor_nanos();
  const uint64_t now = parts_.clock->MonotonicNanos();
  const uint64_t past = now - asked_at_;
  const uint64_t permille =
      asked_at_ == 0 || past == 0 ? 0 : (used - used_nanos_) * 1000 / past;
  used_nanos_ = used;
  asked_at_ = now;
  return permille;
}

}  // namespace kv739::server
