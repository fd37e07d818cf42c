// One watch of a key or a prefix. It merges the feeds of the groups, so that
// every change of a key is delivered once and in order, also when slots move
// (docs/internals/data_model.md).
//
// It only computes: the owner sends its requests and passes the results back.
// It fetches more only when what it has is consumed. Not thread-safe.
#ifndef KV739_KV_WATCH_WATCHER_H_
#define KV739_KV_WATCH_WATCHER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/request/feed.h"
#include "kv/request/request.h"
#include "kv/watch/cursor.h"
#include "kv/watch/listing.h"
#include "kv/watch/page_pool.h"
#include "kv/watch/watch_start.h"

namespace kv739::kv {

struct WatchOptions {
  std::string prefix;
  bool exact = false;  // `prefix` is one key
  // First deliver the current keys. With a cursor, that happens only by
  // `relist`.
  bool list = false;
  bool relist = false;  // instead of failing with Code::kGone, start again
  std::string cursor;   // empty: start now
  uint32_t wait_ms = kMaxFeedWaitMs;  // how long a server holds a request
  // `prefix` and the keys of events are relative to a namespace. The watch then
  // starts with a request whose Result::value must be the request's key with
  // the namespace's prefix. Later requests have full keys.
  bool in_namespace = false;
  std::shared_ptr<PagePool> pages;  // null: the watch keeps its own
};

// Only kPut and kTouched have a value. `ttl_ms` is what was left at the time of
// the event. The version is that of the write, or with kTouched of the value.
struct WatchEvent : Item {
  enum class Kind : uint8_t {
    kPut,
    kDelete,
    kExpired,
    kTouched,  // the time to live changed
    kSynced,   // the listing is complete
    kReset,    // events were lost: forget all keys, a new listing follows
  };
  Kind kind = Kind::kPut;
  bool listed = false;  // a kPut that is part of a listing
  std::string key;

  bool operator==(const WatchEvent&) const = default;
};
// "put", "delete", "expired", "touched", "synced" or "reset".
const char* NameOf(WatchEvent::Kind kind);

class Watcher {
 public:
  // Its timeout must be longer than request.wait_ms.
  struct Call {
    uint64_t id = 0;
    Request request;
  };

  // INVALID_ARGUMENT for a bad key or cursor.
  static absl::StatusOr<std::unique_ptr<Watcher>> Create(WatchOptions options);

  // To be called after Create(), OnResult(), and a Next() without an event.
  std::vector<Call> TakeCalls();
  void OnResult(uint64_t id, Result result);

  // Whether Next() has an event, unless it finds that its page was evicted.
  bool HasEvent();
  std::optional<WatchEvent> Next();
  // A failure, to be taken when there is no event. The failed request is sent
  // again afterwards, unless the watch has ended(): then every call returns it.
  bool HasError() const { return error_.has_value(); }
  std::optional<Result> TakeError();
  bool ended() const { return ended_; }

  // All changes from now on will be delivered.
  bool started() const { return phase_ >= Phase::kListing; }
  // The position after the last event that Next() returned. Empty until the
  // watch has started, and during a listing.
  std::string Cursor() const;
  // Of the changes that were fetched and not yet returned.
  size_t UnreadBytes() const;
  // The pages that it has in memory, for checks.
  std::vector<std::shared_ptr<const std::string>> Pages() const;

 private:
  enum class Phase : uint8_t {
    kResolving,
    kLocating,
    kSubscribing,
    kListing,
    kFollowing
  };
  // The events of one group that were fetched and not yet consumed.
  struct Feed {
    PagePool::Page page;
    size_t unread = 0;             // bytes at the end of `page`
    bool at_event = false;         // they begin with an event for the program
    std::optional<Version> until;  // set while `page` is being consumed
    uint64_t call = 0;             // in flight
    bool urgent = false;           // that call does not wait
    bool needed = false;           // another group's feed waits for this one
  };

  explicit Watcher(WatchOptions options) : options_(std::move(options)) {}

  void AddCall(raft::GroupId group, Request request, std::vector<Call>* calls);
  Request FeedCall(FeedRequest feed, raft::GroupId group,
                   uint32_t wait_ms) const;
  void Subscribe(std::vector<Call>* calls);
  void Poll(raft::GroupId group, std::vector<Call>* calls);

  absl::Status ReadCursor();
  void OnResolved(std::string full_prefix);
  void OnFailure(raft::GroupId group, Result result);
  void OnAnswer(raft::GroupId asked, std::string bytes);
  void OnLocated(const FeedAnswer& answer);
  void OnPage(uint64_t call, const std::shared_ptr<const ScanPage>& page);
  bool HasEntry() const { return listing_ && listing_->HasEntry(); }
  std::optional<WatchEvent> NextEntry();
  void Join(raft::GroupId group, const FeedAnswer& answer);
  void Begin(std::map<raft::GroupId, Version> serials);
  void AddFeeds();
  void OnGone(std::string why);
  void Fail(Result error, bool ends);

  // Consumes everything before the feed's next event for the program. False if
  // there is none.
  bool Advance(raft::GroupId group, Feed* feed);
  bool PassMark(const FeedEvent& mark);
  void Reached(raft::GroupId group, Version serial);
  bool IsClosed(raft::GroupId group) const;

  WatchOptions options_;
  size_t hidden_bytes_ = 0;  // of each key: the prefix of the namespace
  Phase phase_ = Phase::kLocating;
  uint64_t map_epoch_ = 0;
  Topology topology_;
  std::optional<Slot> slot_;  // of all watched keys, if they share one
  WatchStart start_;
  std::optional<Listing> listing_;
  bool lists_ = false;  // at the next start
  WatchPosition position_;
  std::map<raft::GroupId, Feed> feeds_;
  raft::GroupId current_ = raft::kNoGroup;  // whose feed has the next event
  std::optional<raft::GroupId> first_;      // goes first after a cursor
  std::set<raft::GroupId> closed_;          // before topology_ says so
  std::set<raft::GroupId> silent_;          // not joined; see OnFailure()
  // What Advance() has found.
  bool progressed_ = false;
  std::optional<WatchPosition> left_;  // where the watched slot went
  std::string lost_;                   // why events are gone
  std::deque<WatchEvent> queued_;      // kSynced and kReset
  // Calls in flight, with their group; kNoGroup for those that go by key.
  std::map<uint64_t, raft::GroupId> calls_;
  uint64_t next_call_ = 1;
  std::optional<Result> error_;
  bool ended_ = false;
};

}  // namespace kv739::kv

#endif  // KV739_KV_WATCH_WATCHER_H_
