// Takes the batches that servers send to the groups which this one leads, and
// has the executor run them (docs/internals/redis.md).
//
// Threads: the listener's, unless noted.
#ifndef KV739_SERVER_REDIS_EXECUTION_REMOTE_BATCHES_H_
#define KV739_SERVER_REDIS_EXECUTION_REMOTE_BATCHES_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "server/base/operation.h"
#include "server/redis/commands/services.h"
#include "server/request/batch_inbox.h"

namespace kv739::redis {

class RemoteOwner;

class RemoteBatches final : public server::BatchInbox::Receiver {
 public:
  // `submit` returns an operation to its replica, for the log to settle it.
  RemoteBatches(Services* services,
                std::function<void(server::Operation)> submit)
      : services_(*services), submit_(std::move(submit)) {}

  void Take(server::Operation batch) override;  // any thread
  bool idle() const { return running_.empty(); }

 private:
  using Id = std::pair<kv::SessionId, kv::Sequence>;
  struct Running {
    uint64_t tag = 0;
    size_t bytes = 0;
  };

  void Start(const std::shared_ptr<RemoteOwner>& owner);

  Services& services_;
  const std::function<void(server::Operation)> submit_;
  absl::flat_hash_map<Id, Running> running_;
  size_t bytes_ = 0;  // of `running_`
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_REMOTE_BATCHES_H_
