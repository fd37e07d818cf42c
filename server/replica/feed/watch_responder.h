// Counts the watch requests of a group, and ends each of them.
#ifndef KV739_SERVER_REPLICA_FEED_WATCH_RESPONDER_H_
#define KV739_SERVER_REPLICA_FEED_WATCH_RESPONDER_H_

#include <cstddef>
#include <cstdint>

#include "server/replica/feed/watch_shares.h"
#include "server/replica/feed/watch_waiters.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

inline constexpr size_t kMaxWatchRequests = 65536;

inline constexpr char kEventsTrimmed[] =
    "the events after the cursor are no longer stored";
inline constexpr char kOtherHistory[] =
    "the cursor is not from the cluster's history, as after its data "
    "directories were replaced with older copies";
inline constexpr char kSubscriptionEnded[] =
    "the watch was away for too long, and changes were not recorded";

class WatchResponder {
 public:
  explicit WatchResponder(TaskContext context) : context_(context) {}

  // False if there is no room for the request.
  bool Begin(const Operation& request) {
    return shares_.Add(request.session_caller.id);
  }
  size_t open() const { return shares_.open(); }
  void Stop() { stopped_ = true; }
  bool stopped() const { return stopped_; }
  bool Serves() const { return !stopped_ && context_.ready(); }

  // Follows the cluster map. True if the topology has changed.
  bool UpdateTopology();
  const kv::Topology& topology() const { return topology_; }
  bool KnowsTopology(const WatchRequest& request) const {
    return request.feed.map_epoch >= topology_epoch_;
  }

  void AnswerPage(WatchPointer request, const kv::FeedPage& page);
  void Answer(WatchPointer request, kv::FeedAnswer answer,
              absl::string_view events = "");
  void Gone(WatchPointer request, absl::string_view why);
  void Reject(WatchPointer request);  // because it does not serve
  void End(WatchPointer request, kv::Result result);

 private:
  TaskContext context_;
  bool stopped_ = false;
  WatchShares shares_{kMaxWatchRequests};
  kv::Topology topology_;
  uint64_t topology_epoch_ = 0;  // it has been the same since this one
  uint64_t map_epoch_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_WATCH_RESPONDER_H_
