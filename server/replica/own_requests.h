// The log entries and read confirmations that a replica's tasks request. They
// take the same path as clients' requests, but their results stay in the loop.
#ifndef KV739_SERVER_REPLICA_OWN_REQUESTS_H_
#define KV739_SERVER_REPLICA_OWN_REQUESTS_H_

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "server/base/operation.h"

namespace kv739::server {

class OwnRequests final : public ReplySink,
                          public std::enable_shared_from_this<OwnRequests> {
 public:
  using Done = absl::AnyInvocable<void(kv::Result)>;

  // `done` may be null.
  void Adopt(Operation* operation, Done done) {
    operation->sink = shared_from_this();
    operation->tag = done ? ++last_tag_ : 0;
    if (done) waiting_.emplace(last_tag_, std::move(done));
  }
  void Deliver(kv::Result result) override {
    if (result.tag != 0) results_.push_back(std::move(result));
  }
  void Flush() override {}

  bool has_results() const { return !results_.empty(); }
  void RunCallbacks() {
    if (results_.empty()) return;
    for (kv::Result& result : std::exchange(results_, {})) {
      auto node = waiting_.extract(result.tag);
      node.mapped()(std::move(result));
    }
  }

 private:
  uint64_t last_tag_ = 0;
  absl::flat_hash_map<uint64_t, Done> waiting_;
  std::vector<kv::Result> results_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_OWN_REQUESTS_H_
