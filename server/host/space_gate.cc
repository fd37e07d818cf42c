#include "server/host/space_gate.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/request/request_keys.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr size_t kMinSlowedBytes = 64'000;
constexpr uint64_t kSlowedNanosPerByte = 500;
constexpr int64_t kLargeRenewalBytes = 8 << 20;
// With a larger allowance, renewals are not worth an additional read.
constexpr int64_t kMeasuredAllowance = int64_t{1} << 30;
// Leases and locks, which must not compete with larger renewals.
constexpr int64_t kSmallRenewalBytes = 1 << 10;
constexpr int64_t kMediumRenewalBytes = 32 << 10;
constexpr uint64_t kRecordBytes = 100;  // of a renewal, beside keys and values
// On a full disk, the renewals of one second may take this part of the reserve.
constexpr uint64_t kReservePerRenewedByte = 32;
constexpr uint64_t kCriticalReservePerRenewedByte = 1024;
// Of one request then. With the default reserve, it admits the largest value.
constexpr int64_t kCriticalReservePerRequestByte = 256;

constexpr char kDiskIsNearlyFull[] =
    "writes are slowed because the disk is nearly full; retry, and free some "
    "space";
constexpr char kCompactionIsBehind[] =
    "large writes are slowed because compaction is behind; retry, or give the "
    "servers more memory and disk space";

// A renewal stores its value again. To bound the reads, a large one counts as
// the largest possible.
std::optional<int64_t> RenewedBytes(const kv::Request& write,
                                    const kv::StateMachine& machine) {
  std::optional<int64_t> bytes;
  const bool large = kv::AnyStep(write, [&](const kv::Step& step) {
    if (!step.row().keeps_version) return false;
    bytes = bytes.value_or(0) +
            std::ssize(machine.Get(step.key).value_or(kv::Value()).value);
    return bytes >= kLargeRenewalBytes;
  });
  if (large) return kv::kMaxTransactionDataBytes;
  return bytes;
}

std::string CannotRenew(absl::string_view reason, int64_t limit) {
  return absl::StrCat(reason, ", so one request cannot renew ", limit,
                      " bytes of values or more; retry, renew less at a time, "
                      "or free some space");
}

}  // namespace

void RenewAllowance(raft::NodeId self, const DiskMonitor& disk,
                    const kv::ClusterMap& map, const RoomReports& rooms,
                    NodeConditions* conditions) {
  const int64_t own = disk.WriteAllowance();
  int64_t of_most = own;
  int64_t of_all = own;
  for (const kv::GroupInfo& group : map.groups) {
    if (!group.Concerns(self) || KV739_PLANTED(D7_allowance_ignores_followers))
      continue;
    std::vector<std::pair<int64_t, raft::NodeId>> others;
    for (const raft::NodeId member : group.members) {
      if (member == self) continue;
      const ServerSpace space = rooms.ServerOf(member).disk;
      if (space.reserve == 0) continue;  // unknown, or without a reserve
      others.emplace_back(DiskMonitor::AllowanceOf(space.free, space.reserve),
                          member);
    }
    std::ranges::sort(others);
    if (!others.empty()) of_all = std::min(of_all, others.front().first);
    // If half the members are full, the group rejects new data anyway, and must
    // not slow the other groups.
    const size_t half = (group.members.size() - 1) / 2;
    if (half < others.size() && !conditions->IsLow(others[half].second)) {
      of_most = std::min(of_most, others[half].first);
    }
  }
  conditions->AllowWrites(of_most, of_all);
}

void SpaceGate::BeginBatch() {
  constrained_ = conditions_.disk_low() || conditions_.AnyPeerIsLow() ||
                 conditions_.AnyHasBacklog();
  allowance_ = KV739_PLANTED(D7_writers_overrun_the_reserve)
                   ? INT64_MAX
                   : conditions_.write_allowance();
  measures_renewals_ =
      std::min(allowance_, conditions_.allowance_everywhere()) <
      kMeasuredAllowance;
}

std::string SpaceGate::Check(const kv::Request& write,
                             const kv::StateMachine& machine,
                             uint64_t now_nanos) {
  const std::vector<raft::NodeId>& voters = machine.configuration().voters;
  const auto full = std::ranges::count_if(
      voters, [this](raft::NodeId voter) { return conditions_.IsLow(voter); });
  const bool low = conditions_.disk_low();
  const bool rejects = low || 2 * full >= std::ssize(voters);
  // Disks that fill together must not leave the first full one behind.
  const bool slows = full > 0 && disk_ != nullptr && disk_->was_nearly_full();
  const bool large = write.payload().size() >= kMinSlowedBytes;
  const bool backlog =
      large && std::ranges::any_of(voters, [this](raft::NodeId voter) {
        return conditions_.HasBacklog(voter);
      });
  if (!rejects && full == 0 && !backlog && !measures_renewals_ &&
      written_ <= allowance_) {
    return "";
  }

  const bool critical =
      (rejects || slows) &&
      ((disk_ != nullptr && disk_->critical()) ||
       std::ranges::any_of(voters, [this](raft::NodeId voter) {
         return conditions_.IsCritical(voter);
       }));
  if (!write.only_removes() && kv::AnyStep(write, [](const kv::Step& step) {
        return step.row().needs_disk_space;
      })) {
    if (low) return conditions_.why();
    if (rejects) {
      return absl::StrCat(
          kDiskIsFull, " on ", full,
          " servers of this group; only reads and deletes are accepted");
    }
    if (written_ > allowance_) return kDiskIsNearlyFull;
    if (large && critical) {
      return absl::StrCat(kDiskIsFull,
                          " on a server of this group; large writes are "
                          "rejected until it has more space");
    }
    if (large && (slows || backlog)) {
      if (now_nanos < next_large_write_nanos_) {
        return slows ? kDiskIsNearlyFull : kCompactionIsBehind;
      }
      next_large_write_nanos_ =
          now_nanos + kSlowedNanosPerByte * write.payload().size();
    }
  }
  const std::optional<int64_t> renewed =
      rejects || full > 0 || measures_renewals_ ? RenewedBytes(write, machine)
                                                : std::nullopt;
  if (!renewed || KV739_PLANTED(D7_renewals_count_as_their_request)) return "";
  if (*renewed >= kLargeRenewalBytes && (rejects || slows)) {
    return CannotRenew(kDiskIsFull, kLargeRenewalBytes);
  }
  // Until a compaction has caught up.
  const int64_t critical_limit = std::max<int64_t>(
      kv::kLargeValueBytes,
      static_cast<int64_t>(reserve_bytes()) / kCriticalReservePerRequestByte);
  if (critical && *renewed >= critical_limit) {
    return CannotRenew(kDiskIsFull, critical_limit);
  }
  if (*renewed >= kLargeRenewalBytes &&
      (*renewed > allowance_ - written_ ||
       !conditions_.ReserveEverywhere(*renewed))) {
    return CannotRenew("the disk is nearly full on a server",
                       kLargeRenewalBytes);
  }
  if (*renewed >= kSmallRenewalBytes && written_ > allowance_) {
    return kDiskIsNearlyFull;
  }
  const uint64_t stored = *renewed + write.bytes() + kRecordBytes;
  if ((rejects || full > 0) && disk_ != nullptr &&
      !PaceRenewal(*renewed, stored, critical, now_nanos)) {
    return kDiskIsNearlyFull;
  }
  written_ += *renewed;
  return "";
}

bool SpaceGate::PaceRenewal(int64_t value_bytes, uint64_t bytes, bool critical,
                            uint64_t now_nanos) {
  const uint64_t rate =
      std::max<uint64_t>(reserve_bytes(), kLargeRenewalBytes) /
      (critical ? kCriticalReservePerRenewedByte : kReservePerRenewedByte);
  if (value_bytes < kSmallRenewalBytes) {
    return small_renewals_.Admit(bytes, rate, now_nanos);
  }
  return (value_bytes < kMediumRenewalBytes ? medium_renewals_
                                            : large_renewals_)
      .Admit(bytes, rate / 2, now_nanos);
}

bool SpaceGate::RenewalPace::Admit(uint64_t bytes, uint64_t per_second,
                                   uint64_t now_nanos) {
  const auto rate = static_cast<double>(per_second);
  const auto nanos = static_cast<double>(now_nanos - at_nanos);
  excess_bytes = std::max(0.0, excess_bytes - rate * nanos / 1e9);
  at_nanos = now_nanos;
  if (excess_bytes > rate) return false;
  excess_bytes += static_cast<double>(bytes);
  return true;
}

}  // namespace kv739::server
