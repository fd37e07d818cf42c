// The calls of kv739.v1.KeyValue.Watch. Each has a kv::Watch, and takes events
// from it only while no response is being written. So a client that does not
// read holds one response, and one page of each group's feed.
//
// Threads: everything in the loop's thread, but Start() before it runs and
// Release() after it has ended.
#ifndef KV739_SERVER_FRONTEND_GRPC_WATCH_STREAMS_H_
#define KV739_SERVER_FRONTEND_GRPC_WATCH_STREAMS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "server/net/shared_pool.h"
#include "server/request/result_queue.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

struct WatchLimits {
  size_t max_streams = 16384;  // shared as SharedPool describes
  // A stream without events gets a response this often, so that its cursor
  // stays young, unless its request has `progress_ms`. One whose response is
  // not read for this long is stalled.
  uint64_t progress_nanos = 5'000'000'000;
  size_t max_stalled = 128;  // more are cancelled
  std::shared_ptr<SendBudget> events = std::make_shared<SendBudget>();
};

class WatchStreams {
 public:
  WatchStreams(RpcLoop* loop, UnaryMethods* service, const WatchLimits& limits);

  void Start();
  void Tick();
  // Ends the open streams as UNAVAILABLE.
  void EndAll(const std::string& why);
  void Release();

 private:
  class Stream;

  void Arm();
  void ResumeDeferred();

  RpcLoop* const loop_;
  UnaryMethods* const service_;
  const WatchLimits limits_;
  const std::shared_ptr<SharedPool> pool_;
  // Including those that wait for a client.
  absl::flat_hash_set<std::shared_ptr<Stream>> streams_;
  std::deque<std::weak_ptr<Stream>> deferred_;  // until the budget has room
  uint64_t next_sweep_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_FRONTEND_GRPC_WATCH_STREAMS_H_
