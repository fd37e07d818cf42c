// Finds out whether this server's own link holds up the commits of the groups
// that it leads (docs/internals/identity.md, "Slow links").
//
// Plain overload fills a healthy link too. So a server whose link has held up
// commits tells the others the rate that it reached, and a leader blames its
// link only if another voter may do better.
//
// It only computes. Time: the seconds that Tick() counts.
#ifndef KV739_SERVER_MEMBERSHIP_LINK_WATCH_H_
#define KV739_SERVER_MEMBERSHIP_LINK_WATCH_H_

#include <array>
#include <bitset>
#include <cstdint>
#include <map>
#include <optional>

#include "absl/types/span.h"
#include "raft/types.h"

namespace kv739::server {

class LinkWatch {
 public:
  // In this second, commits wait, and the links to most voters are congested.
  void NoteHeldUp() { held_up_.set(0); }
  void NoteCommitted(uint64_t bytes) { bytes_[now_ % bytes_.size()] += bytes; }
  void OnPeerRate(raft::NodeId peer, uint64_t bytes_per_second);
  // Ends a second. Returns the rate to tell the peers, if there is one.
  std::optional<uint64_t> Tick();

  // Whether the link has held up commits in one of the last three seconds.
  bool is_full() const { return (held_up_ & Seconds(0b1111)).any(); }
  // Whether a leader of these voters should hand over.
  bool IsSlow(absl::Span<const raft::NodeId> voters) const;
  // False if this link is the limit, and that peer's is known to be no faster.
  bool MayBeFaster(raft::NodeId peer) const;
  // It was the limit in the last five minutes, and no peer's has been since.
  bool WasSlow() const;

 private:
  using Seconds = std::bitset<7>;  // bit 0 is the current one

  struct PeerRate {
    uint64_t bytes_per_second = 0;
    uint64_t until = 0;
  };

  bool IsLike(const PeerRate& peer) const;

  uint64_t now_ = 0;
  Seconds held_up_;
  std::array<uint64_t, 4> bytes_{};  // by second
  uint64_t limited_for_ = 0;         // seconds in a row
  // Of the last time that the link was the limit.
  uint64_t rate_ = 0;
  uint64_t limited_from_ = 0;
  uint64_t remembered_until_ = 0;
  bool had_equal_ = false;
  std::map<raft::NodeId, PeerRate> peers_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MEMBERSHIP_LINK_WATCH_H_
