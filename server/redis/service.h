// The Redis service of one server: all that its connections share. It needs no
// sockets, so the listener, the simulator and the tests use the same one.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_SERVICE_H_
#define KV739_SERVER_REDIS_SERVICE_H_

#include <functional>
#include <utility>

#include "server/redis/commands/scan_positions.h"
#include "server/redis/commands/script_store.h"
#include "server/redis/commands/services.h"
#include "server/redis/execution/executor.h"
#include "server/redis/execution/hand_overs.h"
#include "server/redis/execution/remote_batches.h"
#include "server/redis/messages/broker.h"
#include "server/redis/queues/blocked_clients.h"
#include "server/redis/queues/limited_clients.h"

namespace kv739::redis {

class Service : public Services {
 public:
  // The backend and the pools outlive it. For `readers` see
  // AttemptState::Shared.
  Service(Backend* cluster, ScriptPool* pool, EngineOptions given,
          ScriptPool* readers = nullptr)
      : Services{cluster,          &executor_,      &budget_,     &scripts_,
                 &scan_positions_, &blocked_,       &hand_overs_, &broker_,
                 &limited_,        std::move(given)},
        scripts_(backend, pool, options),
        executor_(this, pool, readers) {
    options.count_receivers = [this](absl::string_view channel, bool sharded) {
      return broker_.subscriptions().CountReceivers(sharded ? kShard : kChannel,
                                                    channel);
    };
  }
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  RemoteBatches& remote_batches() { return remote_batches_; }
  // Whether it may stop once its connections have ended.
  bool idle() const { return hand_overs_.idle() && remote_batches_.idle(); }

 private:
  // The sender of the batch has been checked.
  void Resubmit(server::Operation batch) {
    const server::Sender sender{.free = true,
                                .in_sessions = batch.session_caller};
    backend->SubmitHere(sender, std::move(batch), options.timeout);
  }

  ReadBudget budget_{backend, options.read_memory};
  ScriptStore scripts_;
  ScanPositions scan_positions_;
  Broker broker_{backend, options};
  Executor executor_;
  BlockedClients blocked_{backend};
  LimitedClients limited_{backend};
  HandOvers hand_overs_{backend, &executor_};
  RemoteBatches remote_batches_{this,
                                std::bind_front(&Service::Resubmit, this)};
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SERVICE_H_
