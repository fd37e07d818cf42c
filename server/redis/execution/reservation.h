// The keys that one attempt of a batch has reserved at their leaders, so that
// no other write comes between its reads and its commit
// (docs/internals/redis.md).
//
// Threads: the listener's, unless noted.
#ifndef KV739_SERVER_REDIS_EXECUTION_RESERVATION_H_
#define KV739_SERVER_REDIS_EXECUTION_RESERVATION_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/request/extension.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {

// Must be owned by a shared_ptr.
class Reservation : public std::enable_shared_from_this<Reservation> {
 public:
  // `age` has the holder and the time of the batch's first attempt.
  Reservation(Backend* backend, const EngineOptions& options,
              std::shared_ptr<const Identity> identity,
              const kv::Extension& age)
      : backend_(backend),
        map_(options.map ? options.map() : nullptr),
        identity_(std::move(identity)),
        age_(age) {}

  raft::GroupId GroupOf(absl::string_view key) const;  // any thread
  bool empty() const { return keys_.empty(); }
  // For a read of keys in the group of `key`. Only the first may wait.
  kv::Extension Take(absl::string_view key, bool may_wait);
  kv::Extension With(kv::Extension::Reserve mode) const;  // any thread
  // For the commit.
  kv::Extension End();
  // The commit, with this first key, has run.
  void OnEnded(absl::string_view key) { keys_.erase(GroupOf(key)); }
  void Release();

  // Renews it from now on, except while it is idle.
  void KeepAlive();
  void set_idle(bool idle) { idle_ = idle; }  // any thread

 private:
  void SendToAll(kv::Extension::Reserve mode);
  void ScheduleRenewal();

  Backend* const backend_;
  const std::shared_ptr<const kv::ClusterMap> map_;
  const std::shared_ptr<const Identity> identity_;
  const kv::Extension age_;
  std::map<raft::GroupId, std::string> keys_;  // one of each group
  bool renews_ = false;
  std::atomic<bool> idle_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_RESERVATION_H_
