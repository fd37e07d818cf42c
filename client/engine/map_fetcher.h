// Decides when the client fetches the cluster map, and from which server. One
// fetch is in flight at a time. It goes to the server that has reported a newer
// map, or else to all servers in turn. Like the engine that owns it, it only
// computes.
#ifndef KV739_CLIENT_ENGINE_MAP_FETCHER_H_
#define KV739_CLIENT_ENGINE_MAP_FETCHER_H_

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "client/engine/routing.h"

namespace kv739::client {

inline constexpr Instant kMapPause = 50 * kMillisecond;
inline constexpr Instant kMapTimeout = 1000 * kMillisecond;

class MapFetcher {
 public:
  explicit MapFetcher(Router* router) : router_(*router) {}

  // Asks for one fetch.
  void Want() { wanted_ = true; }
  // Asks for a map of this epoch, which `reporter` says that it has.
  void WantEpoch(uint64_t epoch, std::optional<NodeIndex> reporter = {});
  // Asks for a fetch after a short pause, which grows while maps bring no news.
  void Hurry(Instant now);
  // Asks for a fetch, at a limited rate, because servers fail: they may have
  // been replaced without anybody telling this client.
  void Doubt(Instant now);
  // Asks every server once, because most must agree on another cluster.
  void PollAll();
  // These servers were just listed, so they are asked before the others.
  void AskFirst(std::vector<NodeIndex> nodes) { first_ = std::move(nodes); }
  // Ends that poll. Epochs of a `replaced` cluster are no longer awaited.
  void OnClusterChanged(bool replaced) {
    polls_ = 0;
    if (replaced) wanted_epoch_ = 0;
  }

  bool wanted() const { return wanted_; }
  // No server has returned a map since Doubt().
  bool doubted() const { return doubted_; }
  // Returns when Start() may next return a server, or kNever.
  Instant NextDue() const;
  // Returns the server to ask now, if a fetch is due.
  std::optional<NodeIndex> Start(Instant now);
  std::optional<NodeIndex> in_flight() const {
    return in_flight_ ? server_ : std::nullopt;
  }
  // Ends the fetch and returns its server. `awaited`: operations are pending.
  std::optional<NodeIndex> End(bool got_map, bool awaited, Instant now);
  // Plans the next fetch, after the router has seen the outcome of the last.
  void Plan(bool got_map, bool newer, Instant now);

 private:
  static constexpr Instant kFirstHurry = 5 * kMillisecond;

  NodeIndex NextInTurn(Instant now);

  Router& router_;
  bool wanted_ = false;
  bool in_flight_ = false;
  bool doubted_ = false;  // until a server has returned a map
  uint64_t wanted_epoch_ = 0;
  size_t polls_ = 0;  // fetches that are left of PollAll()
  std::optional<NodeIndex> reporter_;
  std::vector<NodeIndex> first_;     // until a newer map is known
  std::optional<NodeIndex> server_;  // of the last or the postponed fetch
  Instant next_fetch_ = 0;
  Instant next_doubt_ = 0;
  Instant postponed_until_ = kNever;
  Instant hurry_ = kFirstHurry;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_ENGINE_MAP_FETCHER_H_
