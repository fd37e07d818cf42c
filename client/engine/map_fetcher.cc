#include "client/engine/map_fetcher.h"

#include <algorithm>
#include <utility>

namespace kv739::client {
namespace {

constexpr Instant kDoubtPause = 500 * kMillisecond;
// The pause while the servers of the file do not agree on a cluster.
constexpr Instant kStrangersPause = 1000 * kMillisecond;
constexpr Instant kMaxPostponement = 3000 * kMillisecond;

}  // namespace

void MapFetcher::WantEpoch(uint64_t epoch, std::optional<NodeIndex> reporter) {
  if (epoch <= router_.epoch()) return;
  wanted_epoch_ = std::max(wanted_epoch_, epoch);
  wanted_ = true;
  if (reporter && !router_.AskedInVain(*reporter)) reporter_ = reporter;
}

void MapFetcher::Hurry(Instant now) {
  wanted_ = true;
  next_fetch_ = std::min(next_fetch_, now + hurry_);
}

void MapFetcher::Doubt(Instant now) {
  if (now < next_doubt_) return;
  next_doubt_ = now + kDoubtPause;
  doubted_ = wanted_ = true;
}

void MapFetcher::PollAll() {
  if (polls_ > 0) return;
  polls_ = router_.node_count();
  wanted_ = true;
}

Instant MapFetcher::NextDue() const {
  if (!wanted_ || in_flight_) return kNever;
  return postponed_until_ != kNever ? postponed_until_ : next_fetch_;
}

std::optional<NodeIndex> MapFetcher::Start(Instant now) {
  if (!wanted_ || in_flight_ || now < next_fetch_) return std::nullopt;
  if (reporter_) {
    server_ = std::exchange(reporter_, std::nullopt);
  } else if (!server_ || postponed_until_ == kNever) {
    server_ = NextInTurn(now);
  }
  // Under overload, a new connection waits unless a newer map was reported.
  ServerHealth& health = router_.health(*server_);
  if (wanted_epoch_ <= router_.epoch() && !health.connected() &&
      !health.InHandshake(/*or_spare=*/true) &&
      router_.HasManyHandshakes(/*or_spare=*/false)) {
    postponed_until_ = std::min(postponed_until_, now + kMaxPostponement);
    if (now < postponed_until_) return std::nullopt;
  }
  postponed_until_ = kNever;
  in_flight_ = true;
  wanted_ = false;
  health.OnRequest(kNever);
  return server_;
}

NodeIndex MapFetcher::NextInTurn(Instant now) {
  if (!first_.empty()) {
    const NodeIndex listed = first_.back();
    first_.pop_back();
    return listed;
  }
  // Many servers of the file may be gone, so one that has responded is best.
  for (size_t n = router_.sources().size(); !router_.epoch() && n > 0; --n) {
    const NodeIndex at = router_.NextForMap();
    if (router_.health(at).connected() && !router_.AskedInVain(at)) return at;
  }
  NodeIndex server = router_.NextForMap();
  if (server == server_) server = router_.NextForMap();
  // The link of a paused server would fail without trying.
  for (size_t left = router_.sources().size();
       left > 0 && router_.health(server).IsPaused(now); --left) {
    router_.GaveNoMap(server);
    server = router_.NextForMap();
  }
  return server;
}

std::optional<NodeIndex> MapFetcher::End(bool got_map, bool awaited,
                                         Instant now) {
  in_flight_ = false;
  next_fetch_ = now + kMapPause;
  if (got_map || !awaited) doubted_ = false;
  if (!got_map && server_) router_.GaveNoMap(*server_);
  if (!got_map && reporter_ == server_) reporter_.reset();
  return server_;
}

void MapFetcher::Plan(bool got_map, bool newer, Instant now) {
  if (newer) first_.clear();
  if (got_map && router_.Undecided()) {
    wanted_ = true;
    next_fetch_ = now + 1;  // The next server is asked at the next tick.
    return;
  }
  if (got_map && router_.epoch() == 0) next_fetch_ = now + kStrangersPause;
  // Another server is asked after a failure, or after a map that is too old.
  if (!got_map || (!newer && wanted_epoch_ > router_.epoch() + 1)) {
    wanted_ = wanted_epoch_ > router_.epoch() || doubted_;
  }
  if (polls_ > 0 && --polls_ > 0) wanted_ = true;
  hurry_ = newer ? kFirstHurry : std::min(2 * hurry_, kMapPause);
}

}  // namespace kv739::client
