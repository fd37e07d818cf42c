#include "server/membership/link_watch.h"

#include <algorithm>
#include <numeric>

#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr size_t kHeldUpSeconds = 5;  // of the last seven
constexpr uint64_t kRateMessageSeconds = 4;
constexpr uint64_t kRememberedSeconds = 300;
// By then, the next leader has found out whether its link is the limit too.
constexpr uint64_t kComparedAfterSeconds = 12;

// Smaller differences may come from the mix of requests, or from the number of
// groups that share a link.
bool IsFaster(uint64_t rate, uint64_t other) { return rate / 3 > other; }

}  // namespace

void LinkWatch::OnPeerRate(raft::NodeId peer, uint64_t bytes_per_second) {
  peers_[peer] = {bytes_per_second, now_ + kRateMessageSeconds};
}

std::optional<uint64_t> LinkWatch::Tick() {
  ++now_;
  if (held_up_.count() < kHeldUpSeconds) {
    limited_for_ = 0;
    // While the link is the limit, what was learned of the others still holds.
    std::erase_if(peers_,
                  [&](const auto& peer) { return peer.second.until <= now_; });
  } else if (held_up_[0]) {
    if (limited_for_++ == 0 && now_ >= remembered_until_) limited_from_ = now_;
    rate_ = std::accumulate(bytes_.begin(), bytes_.end(), uint64_t{0}) /
            bytes_.size();
    remembered_until_ = now_ + kRememberedSeconds;
    had_equal_ = false;
  }
  had_equal_ |= std::ranges::any_of(
      peers_, [this](const auto& peer) { return IsLike(peer.second); });
  held_up_ <<= 1;
  bytes_[now_ % bytes_.size()] = 0;
  return now_ < remembered_until_ ? std::optional(rate_) : std::nullopt;
}

bool LinkWatch::IsLike(const PeerRate& peer) const {
  return !IsFaster(peer.bytes_per_second, rate_) &&
         !IsFaster(rate_, peer.bytes_per_second);
}

bool LinkWatch::IsSlow(absl::Span<const raft::NodeId> voters) const {
  // It waits a second for the rates of leaders that reach their limit with it.
  if (limited_for_ < 2 || KV739_PLANTED(I5_slow_link_keeps_leading)) {
    return false;
  }
  bool has_equal = false;
  for (const raft::NodeId voter : voters) {
    const auto peer = peers_.find(voter);
    if (peer == peers_.end()) continue;
    if (IsFaster(peer->second.bytes_per_second, rate_)) return true;
    has_equal |= IsLike(peer->second);
  }
  return !has_equal || KV739_PLANTED(I5_overload_passes_the_lead_around);
}

bool LinkWatch::MayBeFaster(raft::NodeId peer) const {
  const auto known = peers_.find(peer);
  return limited_for_ == 0 || known == peers_.end() ||
         IsFaster(known->second.bytes_per_second, rate_);
}

bool LinkWatch::WasSlow() const {
  return now_ < remembered_until_ && !had_equal_ &&
         now_ >= limited_from_ + kComparedAfterSeconds;
}

}  // namespace kv739::server
