#include "server/host/space_gate.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"

namespace kv739::server {
namespace {

constexpr uint64_t kNearlyFullReserves = 4;
constexpr size_t kMinSlowedBytes = 64'000;
constexpr uint64_t kSlowedNanosPerByte = 500;
constexpr size_t kMaxRenewedBytes = 8 << 20;

// A renewal stores its value again.
bool RenewsAtLeast(size_t limit, const kv::Transaction& steps,
                   const kv::StateMachine& machine) {
  size_t bytes = 0;
  for (const std::vector<kv::Step>& branch : steps.branches) {
    for (const kv::Step& step : branch) {
      if (step.action != kv::Action::kTouch) continue;
      bytes += machine.Get(step.key).value_or(kv::Value()).value.size();
      if (bytes >= limit) return true;
    }
  }
  return false;
}

}  // namespace

std::string SpaceGate::WhyRejected(const kv::Request& write,
                                   const kv::StateMachine& machine,
                                   uint64_t now_nanos) {
  const std::vector<raft::NodeId>& voters = machine.configuration().voters;
  const auto full = std::ranges::count_if(
      voters, [this](raft::NodeId voter) { return conditions_.IsLow(voter); });
  const bool low = conditions_.disk_low();
  const bool rejects = low || 2 * full >= std::ssize(voters);
  // Disks that fill together must not leave the first full one behind.
  const bool slows =
      full > 0 && disk_ != nullptr &&
      disk_->free_bytes() < kNearlyFullReserves * disk_->reserve_bytes();
  if (!rejects && !slows) return "";

  const kv::Transaction steps =
      write.IsTransaction()
          ? *kv::DecodeTransaction(write.value)
          : kv::Transaction{{},
                            {std::vector<kv::Step>{{write.action, write.key}}}};
  if (rejects && steps.NeedsDiskSpace()) {
    return low ? conditions_.why()
               : absl::StrCat(kDiskIsFull, " on ", full,
                              " servers of this group; only reads and deletes "
                              "are accepted");
  }
  // Until a compaction has caught up.
  const bool critical = low && disk_->free_bytes() < disk_->reserve_bytes() / 2;
  const size_t limit = critical ? kv::kLargeValueBytes : kMaxRenewedBytes;
  if ((critical || write.IsTransaction()) &&
      RenewsAtLeast(limit, steps, machine)) {
    return absl::StrCat(
        kDiskIsFull, ", so one request cannot renew ", limit,
        " bytes of values or more; retry, or renew fewer keys at a time");
  }
  if (write.value.size() >= kMinSlowedBytes && steps.NeedsDiskSpace()) {
    if (now_nanos < next_large_write_nanos_) return kDiskIsNearlyFull;
    next_large_write_nanos_ =
        now_nanos + kSlowedNanosPerByte * write.value.size();
  }
  return "";
}

}  // namespace kv739::server
