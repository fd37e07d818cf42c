#include "server/host/node_reports.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/format/records.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// The sizes of slots are measured at least this often.
constexpr uint64_t kSlotSizeTicks = 6 * NodeReports::kReportTicks;
// Less data can grow by much between two regular reports, so it is measured
// more often.
constexpr uint64_t kLittleDataBytes = uint64_t{1} << 30;
constexpr uint64_t kLittleDataTicks = NodeReports::kReportTicks / 10;
// Reads that one write costs the servers.
constexpr double kReadsPerWrite = 3;
// Bytes that cost as much as one read, as in kv::ScanPage::work().
constexpr double kBytesPerRead = 1024;

uint64_t WorkOf(const Rates& rates) {
  return std::llround(rates.reads + kReadsPerWrite * rates.writes +
                      rates.bytes / kBytesPerRead);
}

uint64_t RawBytesOf(const RoomReport& report) {
  uint64_t held = 0;
  for (const auto& [group, bytes] : report.groups) held += bytes;
  return held;
}

bool DifferByAPart(uint64_t a, uint64_t b, uint64_t part) {
  return std::max(a, b) - std::min(a, b) > std::max(a, b) / part;
}

bool IsInGroup(const kv::ClusterMap& map, raft::GroupId id, raft::NodeId node) {
  const kv::GroupInfo* group = map.FindGroup(id);
  return group != nullptr && group->Concerns(node);
}

// Some server is outside of group 0, so data may be sent to it.
bool HasOtherServers(const kv::ClusterMap& map) {
  return absl::c_any_of(map.nodes, [&map](const kv::NodeInfo& node) {
    return node.state == kv::NodeState::kActive &&
           !IsInGroup(map, kv::kDirectoryGroup, node.id);
  });
}

}  // namespace

bool ReceivesData(const kv::ClusterMap& map, raft::NodeId node) {
  const auto slots = [&](const kv::SlotMove& move) {
    return IsInGroup(map, move.to, node);
  };
  const auto replica = [node](const kv::GroupInfo& group) {
    return absl::c_binary_search(group.target, node) &&
           !absl::c_binary_search(group.members, node);
  };
  return absl::c_any_of(map.moves, slots) ||
         absl::c_any_of(map.groups, replica);
}

void NodeReports::TellRoom(uint64_t now) {
  const MapHolder::Map map = parts_.maps->Get();
  if (!parts_.disk->known()) return;
  RoomReports& rooms = directory_->rooms();
  // Not at every call: a new peer may report before our own stream to it is up.
  if (now - pruned_at_ >= kReportTicks) {
    pruned_at_ = now;
    rooms.ForgetUnreachable(
        [this](raft::NodeId node) { return directory_->IsThere(node); });
  }
  const bool due = !told_at_ || now - measured_at_ >= kReportTicks;
  RoomReport report = newest_;
  if (due || (now - measured_at_ >= kLittleDataTicks &&
              RawBytesOf(report) < kLittleDataBytes && HasOtherServers(*map))) {
    MeasureGroups(*map, now, &report);
  }
  report.reserve_bytes = parts_.disk->reserve_bytes();
  report.free_bytes =
      std::max<int64_t>(parts_.disk->Above(kv::SpaceLedger::Line::kFull), 0);
  report.credit_bytes = parts_.disk->Credit();
  report.epoch = map->epoch;
  newest_ = report;
  newest_.slots.clear();

  std::vector<raft::NodeId> audience = Audience(*map);
  const bool news = !report.slots.empty() || audience != told_to_ ||
                    (map->epoch != told_epoch_ && !report.groups.empty()) ||
                    IsShort(SpaceOf(report)) != IsShort(SpaceOf(told_)) ||
                    DifferByAPart(report.free_bytes, told_.free_bytes, 16) ||
                    DifferByAPart(RawBytesOf(report), RawBytesOf(told_), 16);
  // Leaders count against a disk that is not ample, until its next report.
  const uint64_t pause =
      parts_.disk->ample() ? kReportTicks : kReportTicks / 10;
  if (!due && !news && now - *told_at_ < pause) return;
  const std::string all = EncodeRoomReport(report);
  const std::string brief = EncodeRoomReport(newest_);
  for (raft::NodeId node : audience) {
    parts_.transport->SendToNode(
        node, {NodeMessage::Kind::kRoom,
               IsInGroup(*map, kv::kDirectoryGroup, node) ? all : brief});
  }
  rooms.Said(self_, std::move(report));
  told_ = newest_;
  told_to_ = std::move(audience);
  told_at_ = now;
  told_epoch_ = map->epoch;
}

void NodeReports::MeasureGroups(const kv::ClusterMap& map, uint64_t now,
                                RoomReport* report) {
  measured_at_ = now;
  const std::unique_ptr<kv::View> view = parts_.engine->NewView();
  report->groups.clear();
  uint64_t saved = 0;
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.Concerns(self_)) continue;
    const kv::RangeEstimate estimate =
        view->Estimate(kv::GroupBegin(group.id), kv::GroupBegin(group.id + 1));
    report->groups.emplace_back(group.id, estimate.bytes);
    saved += std::min(estimate.saved, estimate.bytes);
  }
  const uint64_t held = RawBytesOf(*report);
  report->stored_permille = held == 0 ? 1000 : 1000 - saved * 1000 / held;
  if (!SlotsAreDue(map, held, now)) return;
  sized_at_ = now;
  sized_bytes_ = held;
  for (uint32_t slot = 0; slot < kv::kSlotCount; ++slot) {
    const raft::GroupId owner = map.OwnerOf(static_cast<kv::Slot>(slot));
    if (!IsInGroup(map, owner, self_)) continue;
    const kv::RangeEstimate estimate = view->Estimate(
        kv::SlotBegin(owner, slot), kv::SlotBegin(owner, slot + 1));
    if (estimate.bytes > 0) {
      report->slots.emplace_back(static_cast<kv::Slot>(slot), estimate.bytes);
    }
  }
}

bool NodeReports::SlotsAreDue(const kv::ClusterMap& map, uint64_t held,
                              uint64_t now) {
  if (map.groups.size() < 2 || held < RoomReport::kLeastBytesForSlots) {
    sized_at_.reset();
    return false;
  }
  // Slots take their sizes along, so a move is no reason to measure.
  if (!map.moves.empty() || map.moves_started != sized_moves_) {
    sized_bytes_ = held;
    sized_moves_ = map.moves_started;
  }
  return !sized_at_ || now - *sized_at_ >= kSlotSizeTicks ||
         DifferByAPart(held, sized_bytes_, 5);
}

std::vector<raft::NodeId> NodeReports::Audience(const kv::ClusterMap& map) {
  if (map.epoch != audience_epoch_) {
    audience_epoch_ = map.epoch;
    const auto places = static_cast<uint32_t>(absl::c_count_if(
        map.groups,
        [this](const kv::GroupInfo& group) { return group.Concerns(self_); }));
    audience_.clear();
    for (const kv::GroupInfo& group : map.groups) {
      // Any group may choose a server with a free place as a replacement.
      if (group.id == kv::kDirectoryGroup || group.Concerns(self_) ||
          places < map.groups_per_five) {
        audience_.insert(audience_.end(), group.members.begin(),
                         group.members.end());
        audience_.insert(audience_.end(), group.target.begin(),
                         group.target.end());
      }
    }
    absl::c_sort(audience_);
    audience_.erase(std::unique(audience_.begin(), audience_.end()),
                    audience_.end());
  }
  std::vector<raft::NodeId> connected = audience_;
  std::erase_if(connected, [this](raft::NodeId node) {
    return node == self_ || !parts_.transport->Connected(node);
  });
  return connected;
}

bool NodeReports::LoadMatters() const {
  return parts_.processor_nanos != nullptr;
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
  const kv::GroupInfo* directory = map->FindGroup(kv::kDirectoryGroup);
  if (directory == nullptr) return;
  const NodeMessage message{NodeMessage::Kind::kLoad, EncodeLoadReport(report)};
  for (raft::NodeId member : directory->members) {
    if (member != self_) parts_.transport->SendToNode(member, message);
  }
  if (directory->Concerns(self_)) directory_->loads().Said(*map, report);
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
