#include "server/membership/room_reports.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"

namespace kv739::server {
namespace {

constexpr uint8_t kRoomFormat = 1;
// Of slots, in the report.
constexpr uint64_t kSlotUnit = 4096;

}  // namespace

std::string EncodeRoomReport(const RoomReport& report) {
  std::string out;
  out.push_back(static_cast<char>(kRoomFormat));
  kv::AppendVarint(&out, report.free_bytes);
  kv::AppendVarint(&out, report.groups.size());
  for (const auto& [group, bytes] : report.groups) {
    kv::AppendVarint(&out, group.value());
    kv::AppendVarint(&out, bytes);
  }
  kv::AppendVarint(&out, report.slots.size());
  uint64_t next = 0;
  for (const auto& [slot, held] : report.slots) {
    kv::AppendVarint(&out, slot - next);
    kv::AppendVarint(&out, held / kSlotUnit);
    next = uint64_t{slot} + 1;
  }
  return out;
}

absl::StatusOr<RoomReport> DecodeRoomReport(absl::string_view bytes) {
  kv::Reader in(bytes);
  RoomReport report;
  uint8_t format = 0;
  uint64_t count = 0;
  bool good = in.Byte(&format) && format == kRoomFormat &&
              in.Varint(&report.free_bytes) && in.Varint(&count) &&
              count <= in.rest().size() / 2;
  for (uint64_t i = 0; good && i < count; ++i) {
    uint64_t group = 0;
    uint64_t held = 0;
    good = in.Varint(&group) && in.Varint(&held);
    report.groups.emplace_back(group, held);
  }
  good = good && in.Varint(&count) && count <= kv::kSlotCount;
  uint64_t next = 0;
  for (uint64_t i = 0; good && i < count; ++i) {
    uint64_t gap = 0;
    uint64_t held = 0;
    good = in.Varint(&gap) && gap < kv::kSlotCount - next && in.Varint(&held) &&
           held <= std::numeric_limits<uint64_t>::max() / kSlotUnit /
                       kv::kSlotCount;
    next += gap;
    report.slots.emplace_back(static_cast<kv::Slot>(next++), held * kSlotUnit);
  }
  if (good && in.done()) return report;
  return absl::InvalidArgumentError("malformed disk space report");
}

void RoomReports::Said(raft::NodeId node, RoomReport report) {
  const std::lock_guard lock(mutex_);
  if (!report.slots.empty()) slots_[node] = std::exchange(report.slots, {});
  reports_[node] = std::move(report);
}

std::vector<uint64_t> RoomReports::SlotSizes(const kv::ClusterMap& map) const {
  const std::lock_guard lock(mutex_);
  std::vector<uint64_t> sizes(kv::kSlotCount);
  for (const kv::GroupInfo& group : map.groups) {
    bool known = false;
    for (raft::NodeId member : group.members) {
      const auto said = slots_.find(member);
      if (said == slots_.end()) continue;
      known = true;
      for (const auto& [slot, held] : said->second) {
        if (map.OwnerOf(slot) != group.id) continue;
        sizes[slot] = std::max(sizes[slot], held);
      }
    }
    if (!known && group.state == kv::GroupState::kServing) return {};
  }
  return sizes;
}

absl::Status RoomReports::CheckDrain(const kv::ClusterMap& map,
                                     raft::GroupId group) const {
  const std::lock_guard lock(mutex_);
  uint64_t held = 0;
  for (const auto& [node, report] : reports_) {
    for (const auto& [id, bytes] : report.groups) {
      if (id == group) held = std::max(held, bytes);
    }
  }
  const auto takes = [&](const kv::GroupInfo& other) {
    return other.id != group && other.state == kv::GroupState::kServing;
  };
  const uint64_t takers =
      std::count_if(map.groups.begin(), map.groups.end(), takes);
  if (takers == 0) return absl::OkStatus();
  // A node with places in several groups gets the share of each.
  absl::flat_hash_map<raft::NodeId, uint64_t> shares;
  for (const kv::GroupInfo& other : map.groups) {
    if (!takes(other)) continue;
    for (raft::NodeId member : other.members) shares[member] += held / takers;
  }
  for (const kv::NodeInfo& node : map.nodes) {
    const auto share = shares.find(node.id);
    const auto report = reports_.find(node.id);
    if (share == shares.end() || report == reports_.end() ||
        share->second <= report->second.free_bytes) {
      continue;
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "not enough disk space for the data of group ", group.value(), ": ",
        node.address.ToString(), " would receive ", share->second >> 20,
        " MiB, but has only ", report->second.free_bytes >> 20,
        " MiB free above its reserve"));
  }
  return absl::OkStatus();
}

}  // namespace kv739::server
