// A limited number of connections or streams that all callers share.
//
// Each member belongs to a holder: its caller's name, or without credentials
// its address. While there is room, a holder may take any number of places. A
// member that finds none is on trial until its caller is known. Then it takes
// the place of the longest-idle member of the largest holder, if that has more
// than twice as many as its own holder. Otherwise it is rejected.
//
// Threads: any, if the members' functions allow that. A Place is used by one
// thread at a time.
#ifndef KV739_SERVER_NET_SHARED_POOL_H_
#define KV739_SERVER_NET_SHARED_POOL_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "kv/request/feed.h"
#include "server/auth/access.h"
#include "server/log/logging.h"
#include "server/net/poller.h"

namespace kv739::server {

// Must be owned by a shared_ptr.
class SharedPool : public std::enable_shared_from_this<SharedPool> {
 public:
  static constexpr size_t kMaxTrials = 16;

  enum class Activity : uint8_t { kAwaitsServer, kAwaitsClient, kIdle };
  // The member with the greatest one is closed first.
  using Idleness = std::pair<Activity, absl::Duration>;

  struct Member {
    std::string address;             // without the port
    std::function<Idleness()> idle;  // must not use the pool
    std::function<void()> close;     // it has lost its place by then
    // Ends a trial that takes too long. Add() is called on its thread.
    Poller* poller = nullptr;
    bool overflows = false;  // see overflowing()
  };

  struct Options {
    const Access* access = nullptr;  // outlives all calls of the pool
    std::string members;             // for messages: "Redis connections"
    std::string remedy;              // for messages: how to get more
    size_t capacity = 0;             // 0 if only the owner can tell
    absl::Duration trial_time = absl::Seconds(2);
    // Watches have learned the reason by then.
    absl::Duration withdrawn_time =
        absl::Milliseconds(kv::kMaxFeedWaitMs) + absl::Seconds(1);
  };

  // A member's handle. The member leaves the pool when this is destroyed.
  class Place {
   public:
    Place() = default;  // in no pool; every claim succeeds

    // Names the member's caller, which may change; that is cheap if it does
    // not. RESOURCE_EXHAUSTED: the member is rejected, and should end with this
    // reason. A caller that lacks the required credentials stays on trial.
    //
    // `is_admin_call` sets an operator without credentials apart from the
    // applications on the same host.
    absl::Status Claim(const Caller& caller, bool is_admin_call = false);

   private:
    friend class SharedPool;
    struct Leave {
      void operator()(SharedPool* pool) const { pool->Remove(id); }
      std::shared_ptr<SharedPool> keeps_alive;
      uint64_t id;
    };

    std::unique_ptr<SharedPool, Leave> pool_;
    std::optional<Caller> claimed_;
  };

  struct Share {
    std::string holder;
    size_t places = 0;
  };

  explicit SharedPool(Options options) : options_(std::move(options)) {}

  // Without room, the member is on trial, and may end the trial of another.
  Place Add(Member member, bool has_room);
  // By the capacity. It stays true only if one thread uses the pool.
  bool has_room() const { return seated_ < options_.capacity; }
  // For protocols whose clients expect that: closes the longest-idle member of
  // the largest holder. False if all of its members wait for the server.
  bool CloseIdle();
  // Closes the members whose token or certificate has been withdrawn for
  // Options::withdrawn_time. Call it periodically.
  void CloseWithdrawn(absl::Time now);

  std::vector<Share> Largest(size_t count) const;  // the largest first
  bool has_trials() const { return on_trial_ > 0; }
  // Members with Member::overflows that have a place.
  size_t overflowing() const { return overflowing_; }
  uint64_t rejected() const { return rejected_; }  // trials without success

 private:
  enum class State : uint8_t { kSeated, kOnTrial, kRejected };
  struct Entry {
    Member member;
    State state = State::kOnTrial;
    std::string holder = {};  // while it is seated
    Caller caller = nullptr;
    absl::Time withdrawn_at = absl::InfiniteFuture();
  };
  using Close = std::function<void()>;

  absl::Status Claim(uint64_t id, const Caller& caller, bool is_admin_call);
  void Remove(uint64_t id);
  void EndTrial(uint64_t id);
  void LogFull();

  // mutex_ is held, for these.
  void Seat(uint64_t id, std::string holder);
  void Unlink(uint64_t id);
  Close Erase(uint64_t id);  // the caller runs the result without the mutex
  size_t PlacesOf(const std::string& holder) const;
  const std::set<uint64_t>* LargestHolding() const;  // null if there is none
  std::pair<Idleness, uint64_t> LongestIdle(
      const std::set<uint64_t>& ids) const;
  uint64_t WeakestTrial() const;

  const Options options_;
  LogLimit full_log_{10};
  mutable std::mutex mutex_;  // guards what follows; atomics only for writing
  uint64_t last_id_ = 0;
  absl::flat_hash_map<uint64_t, Entry> entries_;
  absl::flat_hash_map<std::string, std::set<uint64_t>> holdings_;
  std::set<uint64_t> trials_;
  std::atomic<size_t> seated_ = 0;
  std::atomic<size_t> on_trial_ = 0;
  std::atomic<size_t> overflowing_ = 0;
  std::atomic<uint64_t> rejected_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_NET_SHARED_POOL_H_
