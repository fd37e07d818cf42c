#include "server/replica/write_gathering.h"

#include <algorithm>
#include <utility>

#include "raft/planted.h"

namespace kv739::server {
namespace {

// How much one batch says about the next ones.
constexpr size_t kForget = 16;
constexpr double kKeep = 7.0 / 8;

}  // namespace

uint64_t WriteGathering::Patience(size_t count, double limit) const {
  const double usual =
      count_ > 0 ? static_cast<double>(count) * nanos_ / count_ : 0;
  return static_cast<uint64_t>(
      std::min({2 * usual, limit, static_cast<double>(kMaxWait)}));
}

bool WriteGathering::Waits(uint64_t now) {
  const auto [waiting, under_way] = writes_;
  if (under_way == 0 && now > active_at_ + kMaxWait && !began_) expected_ = 0;
  active_at_ = now;
  expected_ = std::max(expected_, waiting + under_way);
  if (from_ == 0 || expected_ < from_) return false;
  const size_t all = std::min(expected_, kMany);
  const size_t share = expected_ < kMany ? 0 : (expected_ - 1) / kShare + 1;
  if (waiting >= std::max(all, share)) return false;
  if (!began_) began_ = now;
  ends_ = *began_ + std::max(waiting < all ? Patience(all, sync_nanos_) : 0,
                             waiting < share ? Patience(share, kMaxWait) : 0);
  if (now < ends_ || KV739_PLANTED(L5_gathering_never_ends)) return true;
  // These are all that there are.
  if (share == 0 || waiting < share) expected_ = waiting + under_way;
  return false;
}

void WriteGathering::Proposed(size_t count, uint64_t now) {
  if (now != proposed_at_) {
    expected_ -= (expected_ + kForget - 1) / kForget;
    // A pause is no measure of how fast they come.
    const uint64_t since =
        std::min(now - std::min(now, proposed_at_), kMaxWait);
    nanos_ = nanos_ * kKeep + static_cast<double>(since);
    count_ *= kKeep;
  }
  count_ += static_cast<double>(count);
  began_.reset();
  syncing_ = true;
  proposed_at_ = active_at_ = now;
}

void WriteGathering::Synced(uint64_t now) {
  if (!std::exchange(syncing_, false)) return;
  const uint64_t taken = std::min(now - std::min(now, proposed_at_), kMaxWait);
  sync_nanos_ = sync_nanos_ * kKeep + static_cast<double>(taken) * (1 - kKeep);
}

}  // namespace kv739::server
