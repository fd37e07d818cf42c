// Keeps keys alive by touching each one, by version, after a third of its time
// to live. The program's own clock decides when the lease is lost: the servers
// count the time to live from no earlier than the sending of a renewal.
#ifndef KV739_CLIENT_COORDINATION_LEASE_H_
#define KV739_CLIENT_COORDINATION_LEASE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "client/runtime/background.h"
#include "client/runtime/runtime.h"

namespace kv739::client {

// Rejects a time to live that is too short or too long for a lease.
Outcome CheckLeaseTtl(int64_t ttl_ms);
kv::Request RenewalOf(std::string key, kv::Version version, int64_t ttl_ms);
kv::Request ReleaseOf(std::string key, kv::Version version);

// Thread-safe. It lives until Close(), or until the client is closed.
class Lease : public std::enable_shared_from_this<Lease> {
 public:
  // The program's callback; may be null.
  using OnLost = absl::AnyInvocable<void(const std::string& reason)>;
  // Runs on any thread. 0: all keys were deleted; 1: not all, or none existed.
  using OnClosed = absl::AnyInvocable<void(Outcome)>;

  // Null if the client is closed. Calls no callback.
  static std::shared_ptr<Lease> Open(std::shared_ptr<Runtime> client,
                                     int64_t ttl_ms, OnLost on_lost);

  // Adds the time to live to a put and sends it. `done` runs on any thread,
  // unless the outcome is an error.
  Outcome Put(kv::Request put, int timeout_ms, BackgroundOperation::Done done);
  // Renews a key whose write or last renewal was sent at `sent`. Calls no
  // callback.
  void Adopt(const std::string& key, kv::Version version, Instant sent);
  bool Detach(const std::string& key);
  // Somebody else has changed one of its keys.
  void LoseKey(const std::string& key, bool overwritten);
  bool IsLost();
  void Close(Instant deadline, OnClosed done);

 private:
  struct Key {
    std::string name;
    kv::Version version = 0;
    Instant sent = 0;  // of the last successful write or renewal
    bool detached = false;
    Timer timer;  // not running while a renewal is in flight
  };
  using KeyPtr = std::shared_ptr<Key>;
  struct Deletions;

  Lease(std::shared_ptr<Runtime> client, int64_t ttl_ms, OnLost on_lost)
      : client_(std::move(client)),
        ttl_ms_(ttl_ms),
        on_lost_(std::move(on_lost)) {}

  Instant RenewAt(const Key& key) const;
  Instant LoseAt(const Key& key) const;
  bool Renews(const Key& key) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Keep(const std::string& name, kv::Version version, Instant sent)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Schedule(const KeyPtr& key, Instant when)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void LoseIfLate(const Key& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Lose(std::string reason) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Follows every section that may call Lose().
  void ReportLoss() ABSL_LOCKS_EXCLUDED(mutex_);

  void OnPut(const Operation& put, Instant sent);
  void OnTimer(const KeyPtr& key);
  void OnRenewal(const KeyPtr& key, const Operation& renewal, Instant sent);

  const std::shared_ptr<Runtime> client_;
  const int64_t ttl_ms_;
  CallbackGate gate_;

  std::mutex mutex_;
  OnLost on_lost_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, KeyPtr> keys_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> putting_ ABSL_GUARDED_BY(mutex_);
  std::string last_error_ ABSL_GUARDED_BY(mutex_);           // of a renewal
  std::optional<std::string> lost_ ABSL_GUARDED_BY(mutex_);  // the reason
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  Timer client_closes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_COORDINATION_LEASE_H_
