#include "server/membership/room_reports.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "kv/base/layout.h"
#include "kv/store/space_ledger.h"

namespace kv739::server {
namespace {

constexpr uint8_t kRoomFormat = 3;

uint64_t HeldBytes(const RoomReport& report) {
  uint64_t held = 0;
  for (const auto& [group, bytes] : report.groups) {
    held = std::min(held + std::min(bytes, kMaxSpaceBytes), kMaxSpaceBytes);
  }
  return held;
}

int64_t StoredBytes(const RoomReport& report, uint64_t bytes) {
  return BoundedBytes(bytes) * static_cast<int64_t>(report.stored_permille) /
         1000;
}

int64_t StoredBytesOfGroup(const RoomReport& report, raft::GroupId group) {
  for (const auto& [id, bytes] : report.groups) {
    if (id == group) return StoredBytes(report, bytes);
  }
  return 0;
}

ClusterSpace::Server ServerFrom(const RoomReport& report, uint64_t shortages) {
  ClusterSpace::Server server;
  server.disk = SpaceOf(report);
  server.shortages = shortages;
  for (const auto& [group, held] : report.groups) {
    server.replicas[group] = StoredBytes(report, held);
  }
  return server;
}

// Each slot is stored as its distance from the one after the previous slot.
auto SlotBytesLayout(auto& slots) {
  return [&slots](auto io) {
    uint64_t next = 0;
    const auto one = [&next](auto& slot) {
      return [&slot, &next](auto each) {
        uint64_t gap = slot.first - next;
        const bool good =
            each(gap, kv::AtMost(slot.second, UINT64_MAX / kv::kSlotCount)) &&
            each.Require(gap < kv::kSlotCount - next);
        each.Set(slot.first, static_cast<kv::Slot>(next + gap));
        next += gap + 1;
        return good;
      };
    };
    return io(kv::List(slots, one, kv::kSlotCount));
  };
}

constexpr auto kRoomLayout = [](auto& r) {
  return kv::Seq(kv::Constant(kRoomFormat), kv::Fixed(r.credit_bytes), r.epoch,
                 r.reserve_bytes, kv::AtMost(r.stored_permille, 1000),
                 r.free_bytes, kv::List(r.groups, kv::kOneField),
                 SlotBytesLayout(r.slots));
};

}  // namespace

std::string EncodeRoomReport(const RoomReport& report) {
  return kv::Encode(report, kRoomLayout);
}

absl::StatusOr<RoomReport> DecodeRoomReport(absl::string_view bytes) {
  if (auto report = kv::Decode<RoomReport>(bytes, kRoomLayout))
    return *std::move(report);
  return absl::InvalidArgumentError("malformed disk space report");
}

ServerSpace SpaceOf(const RoomReport& report) {
  return {BoundedBytes(report.free_bytes), BoundedBytes(report.reserve_bytes),
          StoredBytes(report, HeldBytes(report))};
}

void RoomReports::Said(raft::NodeId node, RoomReport report) {
  const std::lock_guard lock(mutex_);
  Known& known = known_[node];
  ++known.reports;
  if (IsShort(SpaceOf(report))) ++known.shortages;
  if (report.slots.empty() &&
      HeldBytes(report) >= RoomReport::kLeastBytesForSlots) {
    report.slots = std::move(known.report.slots);
  } else {
    known.slots_epoch = report.epoch;
    for (size_t slot = 0; slot < owners_.size(); ++slot) {
      Arrival& arrival = arrivals_[slot];
      if (arrival.bytes > 0 && arrival.epoch <= report.epoch &&
          StoredBytesOfGroup(report, owners_[slot]) > 0) {
        arrival.bytes = 0;
      }
    }
  }
  known.report = std::move(report);
}

void RoomReports::Observe(const kv::ClusterMap& map) {
  const std::lock_guard lock(mutex_);
  if (map.epoch <= epoch_) return;
  epoch_ = map.epoch;
  if (owners_ == map.slots) return;
  if (owners_.size() == map.slots.size()) {
    const std::vector<int64_t> bytes = SlotBytes(map, owners_);
    for (size_t slot = 0; slot < owners_.size(); ++slot) {
      if (owners_[slot] == map.slots[slot]) continue;
      arrivals_[slot] = {map.epoch, bytes[slot]};
    }
  }
  owners_ = map.slots;
}

void RoomReports::ForgetUnreachable(
    absl::FunctionRef<bool(raft::NodeId)> is_there) {
  std::vector<raft::NodeId> nodes;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [node, known] : known_) nodes.push_back(node);
  }
  std::erase_if(nodes, is_there);
  const std::lock_guard lock(mutex_);
  for (raft::NodeId node : nodes) known_.erase(node);
}

std::vector<int64_t> RoomReports::SlotBytes(
    const kv::ClusterMap& map, const std::vector<raft::GroupId>& owners) const {
  struct Owner {
    int64_t slots = 0;
    int64_t bytes = 0;
    std::optional<uint64_t> measured_in;  // the newest epoch
  };
  absl::flat_hash_map<raft::GroupId, Owner> groups;
  for (raft::GroupId owner : owners) ++groups[owner].slots;
  std::vector<int64_t> sizes(kv::kSlotCount);
  for (const kv::GroupInfo& group : map.groups) {
    Owner& owner = groups[group.id];
    for (raft::NodeId member : group.members) {
      const auto known = known_.find(member);
      if (known == known_.end()) continue;
      const RoomReport& report = known->second.report;
      owner.bytes = std::max(owner.bytes, StoredBytesOfGroup(report, group.id));
      if (report.slots.empty()) continue;
      owner.measured_in =
          std::max(owner.measured_in.value_or(0), known->second.slots_epoch);
      for (const auto& [slot, held] : report.slots) {
        if (slot >= owners.size() || owners[slot] != group.id) continue;
        sizes[slot] = std::max(sizes[slot], StoredBytes(report, held));
      }
    }
  }
  for (size_t slot = 0; slot < owners.size(); ++slot) {
    const Owner& owner = groups[owners[slot]];
    const Arrival& arrival = arrivals_[slot];
    if (owner.measured_in && *owner.measured_in >= arrival.epoch) continue;
    const int64_t mean = (owner.bytes + owner.slots - 1) / owner.slots;
    sizes[slot] = std::max(arrival.bytes, mean);
  }
  return sizes;
}

ClusterSpace RoomReports::Space(const kv::ClusterMap& map) const {
  const std::lock_guard lock(mutex_);
  ClusterSpace space;
  space.slots = SlotBytes(map, map.slots);
  for (const auto& [node, known] : known_) {
    space.servers[node] = ServerFrom(known.report, known.shortages);
    for (const auto& [group, bytes] : space.servers[node].replicas) {
      space.groups[group] = std::max(space.groups[group], bytes);
    }
  }
  // By owner and epoch of arrival.
  absl::flat_hash_map<std::pair<raft::GroupId, uint64_t>, int64_t> arrived;
  for (size_t slot = 0; slot < map.slots.size(); ++slot) {
    if (arrivals_[slot].epoch == 0) continue;
    arrived[{map.slots[slot], arrivals_[slot].epoch}] += space.slots[slot];
  }
  for (const auto& [when, bytes] : arrived) {
    const kv::GroupInfo* group = map.FindGroup(when.first);
    if (group == nullptr) continue;
    for (raft::NodeId member : group->members) {
      const auto known = known_.find(member);
      if (known != known_.end() && known->second.report.epoch < when.second) {
        space.servers[member].unreported += bytes;
      }
    }
  }
  return space;
}

absl::Status RoomReports::CheckPlan(const kv::ClusterMap& before,
                                    const kv::ClusterMap& after) const {
  return CheckSpace(before, after, Space(before));
}

raft::NodeId RoomReports::ShortMember(const kv::GroupInfo& group) const {
  const std::lock_guard lock(mutex_);
  for (const auto* nodes : {&group.members, &group.target}) {
    for (raft::NodeId node : *nodes) {
      const auto known = known_.find(node);
      if (known != known_.end() && IsShort(SpaceOf(known->second.report))) {
        return node;
      }
    }
  }
  return {};
}

uint64_t RoomReports::GroupBytes(raft::GroupId group) const {
  const std::lock_guard lock(mutex_);
  int64_t bytes = 0;
  for (const auto& [node, known] : known_) {
    bytes = std::max(bytes, StoredBytesOfGroup(known.report, group));
  }
  return static_cast<uint64_t>(bytes);
}

uint64_t RoomReports::OnDisk(raft::GroupId group, uint64_t raw_bytes) const {
  const std::lock_guard lock(mutex_);
  int64_t bytes = BoundedBytes(raw_bytes);
  int64_t largest = 0;
  for (const auto& [node, known] : known_) {
    const int64_t held = StoredBytesOfGroup(known.report, group);
    if (held <= largest) continue;
    largest = held;
    bytes = StoredBytes(known.report, raw_bytes);
  }
  return static_cast<uint64_t>(bytes);
}

std::optional<RoomReports::Credit> RoomReports::CreditOf(
    raft::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto known = known_.find(node);
  if (known == known_.end()) return std::nullopt;
  const RoomReport& report = known->second.report;
  const int64_t free = BoundedBytes(report.free_bytes);
  const int64_t reserve = BoundedBytes(report.reserve_bytes);
  if (kv::SpaceLedger::IsAmple(free, reserve)) return std::nullopt;
  return Credit{std::clamp(report.credit_bytes, -BoundedBytes(UINT64_MAX),
                           free + reserve),
                free, std::max<int64_t>(std::ssize(report.groups), 1),
                known->second.reports};
}

ClusterSpace::Server RoomReports::ServerOf(raft::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto known = known_.find(node);
  if (known == known_.end()) return {};
  return ServerFrom(known->second.report, known->second.shortages);
}

std::vector<uint64_t> RoomReports::SlotSizes(const kv::ClusterMap& map) const {
  const std::lock_guard lock(mutex_);
  std::vector<uint64_t> sizes(kv::kSlotCount);
  for (const kv::GroupInfo& group : map.groups) {
    bool measured = false;
    for (raft::NodeId member : group.members) {
      const auto known = known_.find(member);
      if (known == known_.end()) continue;
      const RoomReport& report = known->second.report;
      measured = measured || !report.slots.empty();
      for (const auto& [slot, held] : report.slots) {
        if (map.OwnerOf(slot) != group.id) continue;
        sizes[slot] = std::max(sizes[slot], held);
      }
    }
    if (!measured && group.state == kv::GroupState::kServing) return {};
  }
  return sizes;
}

}  // namespace kv739::server
