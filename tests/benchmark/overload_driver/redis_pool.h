// A Redis client with a pool of connections, as a target of `kv739 bench`.
//
// A command takes an idle connection, or opens another one to the next server.
// If the pool is full, the command is pipelined on a busy connection, so that a
// slow server does not slow the arrivals. A connection is closed when its
// oldest command times out, which fails all its commands. Nothing is retried.
#ifndef KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_REDIS_POOL_H_
#define KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_REDIS_POOL_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "client/command/bench/bench_target.h"
#include "kv/net/socket.h"

namespace kv739::bench {

struct RedisPoolOptions {
  std::vector<SocketAddress> servers;
  size_t connections = 1000;
  // The most commands in flight on a connection. The pool rejects further ones.
  size_t depth = SIZE_MAX;
  uint64_t timeout_nanos = 0;
};

std::unique_ptr<AsyncTarget> NewRedisPool(RedisPoolOptions options);

}  // namespace kv739::bench

#endif  // KV739_TESTS_BENCHMARK_OVERLOAD_DRIVER_REDIS_POOL_H_
