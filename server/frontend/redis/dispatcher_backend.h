// The Backend of a running server: its dispatcher, the listener's poller and
// the real clock.
#ifndef KV739_SERVER_FRONTEND_REDIS_DISPATCHER_BACKEND_H_
#define KV739_SERVER_FRONTEND_REDIS_DISPATCHER_BACKEND_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/net/poller.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {

class DispatcherBackend final : public Backend {
 public:
  // `dispatcher` outlives it, and `poller` stops before it is destroyed.
  DispatcherBackend(const server::Dispatcher* dispatcher,
                    std::shared_ptr<server::Poller> poller, size_t result_bytes)
      : dispatcher_(dispatcher),
        poller_(std::move(poller)),
        room_(std::make_shared<std::atomic<int64_t>>(result_bytes)) {}

  const server::Dispatcher& dispatcher() const override { return *dispatcher_; }
  // Requests are collected until EndTurn().
  void Execute(const server::Sender& sender, kv::Request request,
               absl::Duration time_left, Done done) override;
  void ReadHere(const server::Sender& sender, kv::Request request,
                absl::Duration time_left, Done done) override;
  bool SubmitHere(const server::Sender& sender, server::Operation&& operation,
                  absl::Duration time_left) override;
  void NoteLeadership(raft::GroupId group) override {
    dispatcher_->NoteLeadership(group);
  }
  void Post(Task task) override;
  void AtEndOfTurn(Task task) override {
    turn_tasks_.push_back(std::move(task));
  }
  void After(absl::Duration delay, Task task) override;
  absl::Duration MonotonicTime() const override;
  absl::Time WallTime() const override;

  void EndTurn();
  // After the poller has stopped.
  void DropCallbacks();

 private:
  class Caller;

  void OnResult(uint64_t id, kv::Result result);

  const server::Dispatcher* const dispatcher_;
  const std::shared_ptr<server::Poller> poller_;
  // For large results of reads that wait for the poller.
  const std::shared_ptr<std::atomic<int64_t>> room_;
  // Callbacks stay here, so that no other thread destroys what they own.
  absl::flat_hash_map<uint64_t, Done> callbacks_;
  std::vector<Task> turn_tasks_;
  uint64_t last_id_ = 0;
  bool holds_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_FRONTEND_REDIS_DISPATCHER_BACKEND_H_
