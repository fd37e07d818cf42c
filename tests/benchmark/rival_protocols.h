// As much of the protocols of Redis and ZooKeeper as puts and gets need. Their
// own libraries would cost them more of the processors that all share.
#ifndef KV739_TESTS_BENCHMARK_RIVAL_PROTOCOLS_H_
#define KV739_TESTS_BENCHMARK_RIVAL_PROTOCOLS_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "client/command/bench/bench_workload.h"

namespace kv739::bench {

// Each request has one answer, and they come in the order of the requests.
class RivalProtocol {
 public:
  virtual ~RivalProtocol() = default;
  // The request that a connection begins with.
  virtual std::string Hello() const = 0;
  virtual void Add(const Operation& operation, std::string* out) const = 0;
  // The request without whose answer the writes before it do not count, or "".
  virtual absl::string_view AfterWrites() const = 0;
  // Takes the first answer off `in`, if all of it is there.
  virtual std::optional<Result> Take(absl::string_view* in) const = 0;
};

// Null unless `name` is "redis" or "zookeeper".
std::unique_ptr<RivalProtocol> NewRivalProtocol(absl::string_view name,
                                                int members);

}  // namespace kv739::bench

#endif  // KV739_TESTS_BENCHMARK_RIVAL_PROTOCOLS_H_
