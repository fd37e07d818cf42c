// Starts the subscriptions of watches, and renews them.
#ifndef KV739_SERVER_REPLICA_FEED_WATCH_SUBSCRIBER_H_
#define KV739_SERVER_REPLICA_FEED_WATCH_SUBSCRIBER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "server/replica/feed/watch_responder.h"

namespace kv739::server {

class WatchSubscriber {
 public:
  // `started` is called before a new subscription is answered.
  WatchSubscriber(TaskContext context, WatchResponder* responder,
                  WatchWaiters* waiters,
                  std::function<void(const WatchRequest&)> started)
      : context_(context),
        responder_(*responder),
        waiters_(*waiters),
        started_(std::move(started)) {}

  void Subscribe(WatchPointer request);
  // Continues those that wait for transactions.
  void SettleAll();
  // Whether every change after the request's serial has had an event. Renews
  // the subscription.
  bool IsUnbroken(const WatchRequest& request);
  // Call it when entries were applied, and at each tick: a new group gets no
  // OnProgress().
  void NoteVacancy();
  void RejectAll();

 private:
  // A subscription that waits for the transactions prepared up to `applied`.
  struct Starting {
    WatchPointer request;
    raft::Index applied;
    uint64_t since_nanos = 0;
  };

  const kv::FeedWriter& feed() const { return context_.machine().feed(); }
  kv::Version last_version() const { return context_.machine().last_version(); }
  bool IsFresh(const std::optional<kv::Subscription>& covering) const;
  void ProposeSubscription(absl::string_view watched, TaskContext::Done done);
  void Settle(Starting starting);
  const kv::Prepared* FindWriter(const Starting& starting) const;
  void AnswerSubscribed(WatchPointer request);

  TaskContext context_;
  WatchResponder& responder_;
  WatchWaiters& waiters_;
  const std::function<void(const WatchRequest&)> started_;
  std::vector<Starting> starting_;
  absl::flat_hash_set<std::string> renewing_;
  size_t subscribing_ = 0;  // entries in flight
  // The last serial at which the group served no slot. Only a leader sees every
  // such state, because it proposes the cutovers.
  std::optional<kv::Version> vacant_at_;
  std::shared_ptr<const kv::SlotTable> seen_slots_;
  bool vacant_ = false;  // by `seen_slots_`
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_FEED_WATCH_SUBSCRIBER_H_
