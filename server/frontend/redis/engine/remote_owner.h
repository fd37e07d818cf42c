// A batch that one server sends to the leader of its first key, as a
// kv::Action::kRedisBatch (docs/internals/redis.md).
//
// Threads: the listener's.
#ifndef KV739_SERVER_FRONTEND_REDIS_ENGINE_REMOTE_OWNER_H_
#define KV739_SERVER_FRONTEND_REDIS_ENGINE_REMOTE_OWNER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "kv/request/transaction.h"
#include "server/base/operation.h"
#include "server/frontend/redis/engine/job_codec.h"

namespace kv739::redis {

// The request's value. The jobs follow.
struct BatchHeader {
  std::string settings;    // of EngineOptions
  bool is_shared = false;  // by connections, which can still be tried alone
  uint64_t server_id = 0;  // of EngineOptions
  static auto Fields(auto& self) {
    return std::tie(self.settings, self.is_shared, self.server_id);
  }
};

// The result's value, and the answer of a receipt, so a stored format.
struct BatchOutcome {
  // Only with kRan has any job taken effect.
  enum class End : uint8_t {
    kRan,
    kUnavailable,
    kRepliesTooLarge,
    kOtherSettings,
    kLast = kOtherSettings,
  };

  End end = End::kRan;
  std::vector<std::string>
      replies;  // of the first jobs; the others did not run
  JobEffects effects;
  std::string message;  // of kUnavailable
  static auto Fields(auto& self) {
    return std::tie(self.end, self.replies, self.effects, self.message);
  }
};

// The leader's handle of such a request. Only the first of Answer(), Reject()
// and Settle() counts. Without any, its outcome is reported as unknown.
class RemoteOwner {
 public:
  // Called once, unless it is destroyed first. An operation that still has its
  // sink must be settled by the log.
  using OnEnd = std::function<void(server::Operation)>;

  RemoteOwner(server::Operation request, OnEnd on_end)
      : request_(std::move(request)), on_end_(std::move(on_end)) {}
  RemoteOwner(const RemoteOwner&) = delete;
  RemoteOwner& operator=(const RemoteOwner&) = delete;
  ~RemoteOwner();

  server::Operation& request() { return request_; }
  raft::GroupId group() const { return request_.group; }
  uint64_t server_id() const { return server_id_; }  // of the sender
  void set_server_id(uint64_t id) { server_id_ = id; }
  bool has_ended() const { return ended_; }
  kv::Receipt ReceiptOf(std::string outcome) const {
    return {request_.session, request_.sequence, request_.floor,
            std::move(outcome)};
  }

  void Answer(std::string outcome);
  // Any other code than kUnknown says that this attempt had no effect.
  void Reject(kv::Code code, std::string message);
  // It has had no effect, and its session may know more.
  void Settle();

 private:
  void Deliver(kv::Result result);

  server::Operation request_;
  const OnEnd on_end_;
  uint64_t server_id_ = 0;
  bool ended_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_ENGINE_REMOTE_OWNER_H_
