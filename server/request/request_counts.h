// What a server counts of the requests that its front ends have answered.
// Threads: any.
#ifndef KV739_SERVER_REQUEST_REQUEST_COUNTS_H_
#define KV739_SERVER_REQUEST_REQUEST_COUNTS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "kv/request/request.h"
#include "server/request/namespace_accounts.h"

namespace kv739::server {

enum class FrontEnd : uint8_t { kNative, kGrpc, kHttp, kRedis };
inline constexpr std::array kFrontEndNames = {"native", "grpc", "http",
                                              "redis"};

struct RequestCounts {
  using Counter = std::atomic<uint64_t>;
  using ByCode = std::array<Counter, kv::kCodes.size()>;

  void Add(FrontEnd front_end, kv::Code code, uint64_t count = 1) {
    answered[static_cast<size_t>(front_end)][static_cast<size_t>(code)]
        .fetch_add(count, std::memory_order_relaxed);
  }

  std::array<ByCode, kFrontEndNames.size()> answered{};
  // Of all routes, including requests that never reach the dispatcher.
  std::array<Counter, 600> http_statuses{};
  // Unary gRPC calls that were forwarded, by kv::Label::index().
  std::array<ByCode, kv::Label::kCount> forwarded{};
  Counter forwarding{0};  // in flight
  NamespaceAccounts accounts;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_REQUEST_COUNTS_H_
