// Asks the cluster to accept a server that has decided to join (startup.h), and
// saves the map that has it. The class only computes (start_step.h).
#ifndef KV739_SERVER_JOIN_JOINING_REQUEST_H_
#define KV739_SERVER_JOIN_JOINING_REQUEST_H_

#include <cstddef>
#include <string>
#include <vector>

#include "raft/options.h"
#include "server/join/pacer.h"
#include "server/join/start_step.h"

namespace kv739::server {

class JoinRequests : public StartMachine {
 public:
  // `random` outlives it.
  JoinRequests(StartOptions options, StartDecision decision,
               raft::Random* random);

  StartStep Next(absl::Time now, StartEvent event) override;

 private:
  StartStep Begin(absl::Time now);
  StartStep OnReply(absl::Time now, absl::StatusOr<JoinReply> reply);
  // Follows the hint of the last reply, or else asks the next candidate.
  void Ask(const std::string& hint, StartStep* step);

  const StartOptions options_;
  StartDecision decision_;
  Pacer pacer_;
  std::vector<kv::Address> candidates_;
  size_t next_ = 0;
  kv::Address asked_;
  absl::Time deadline_ = absl::InfiniteFuture();
};

}  // namespace kv739::server

#endif  // KV739_SERVER_JOIN_JOINING_REQUEST_H_
