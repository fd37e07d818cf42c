// Reads a client's cluster file or DNS name again when servers fail: at most
// one read at a time, and one per second. Never blocks. Not thread-safe.
#ifndef KV739_CLIENT_LINK_LIST_REFRESH_H_
#define KV739_CLIENT_LINK_LIST_REFRESH_H_

#include <future>
#include <optional>
#include <utility>

#include "client/engine/timer_wheel.h"
#include "kv/cluster/cluster_map.h"
#include "kv/cluster/server_source.h"

namespace kv739::client {

class ListRefresh {
 public:
  explicit ListRefresh(kv::ServerSource source) : source_(std::move(source)) {}

  void Request() { requested_ = source_.may_change(); }
  // Starts a read that is due. When one has succeeded, returns the map that a
  // cluster file with its servers would give.
  std::optional<kv::ClusterMap> Poll(Instant now);

 private:
  const kv::ServerSource source_;
  bool requested_ = false;
  Instant next_read_ = 0;
  std::future<std::optional<kv::ClusterFile>> reading_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_LIST_REFRESH_H_
