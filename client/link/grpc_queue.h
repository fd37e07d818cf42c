// gRPC's part of a client: a completion queue and the thread that reads it.
// Made when it is first needed, for servers that know no other way to data.
//
// It also keeps gRPC in use until the last of it is gone (client/fork.h).
#ifndef KV739_CLIENT_LINK_GRPC_QUEUE_H_
#define KV739_CLIENT_LINK_GRPC_QUEUE_H_

#include <grpcpp/alarm.h>
#include <grpcpp/completion_queue.h>

#include <atomic>
#include <thread>

#include "client/fork.h"
#include "proto/grpc_clock.h"

namespace kv739::client {

// What every tag in the completion queue points to.
class Completion {
 public:
  virtual ~Completion() = default;
  // Before the tag is given to gRPC: orders what was written until then before
  // Done(). gRPC does that as well, but unseen by the thread sanitizer.
  void Give() { given_.store(true, std::memory_order_release); }
  // On the thread that got the tag back.
  void Complete(bool ok) {
    if (given_.load(std::memory_order_acquire)) Done(ok);
  }

 private:
  virtual void Done(bool ok) = 0;

  std::atomic<bool> given_{false};
};

class GrpcQueue {
 public:
  GrpcQueue();
  ~GrpcQueue() { End(); }
  GrpcQueue(const GrpcQueue&) = delete;
  GrpcQueue& operator=(const GrpcQueue&) = delete;

  // Ends the thread. Every tag that was given to gRPC must be on its way back,
  // and none may be given any more.
  void End();

  grpc::CompletionQueue* queue() { return &queue_; }
  // To be called now and then: after the clock was set back the thread would
  // wait for an hour (proto/grpc_clock.h). One thread at a time.
  void LookAtClock();

 private:
  struct WakeUp : Completion {
    void Done(bool) override { rings = false; }
    std::atomic<bool> rings{false};
    grpc::Alarm alarm;
  };

  const NetworkUse network_;  // declared first: gone last
  grpc::CompletionQueue queue_;
  ClockWatch clock_;
  WakeUp wake_up_;
  std::thread thread_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_GRPC_QUEUE_H_
