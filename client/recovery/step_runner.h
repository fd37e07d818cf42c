// Repeats the requests of one step of a recovery until they have succeeded.
#ifndef KV739_CLIENT_RECOVERY_STEP_RUNNER_H_
#define KV739_CLIENT_RECOVERY_STEP_RUNNER_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/recovery/environment.h"
#include "client/recovery/survey.h"
#include "kv/request/recovery.h"

namespace kv739::recovery {

class StepRunner {
 public:
  struct Call {
    kv::RecoveryRequest request;
    raft::NodeId server;  // none: the leader of `group`
    raft::GroupId group = {};
  };

  // The lost servers of `order` are never asked.
  StepRunner(Environment* environment, std::vector<std::string> servers,
             kv::RecoveryOrder order, uint64_t timeout_ms)
      : environment_(*environment),
        servers_(std::move(servers)),
        order_(std::move(order)),
        timeout_ms_(timeout_ms) {}

  // The latest one. Every call below may replace it.
  const Survey& survey() const { return survey_; }
  // Takes surveys until `check` accepts one, or rejects it for good.
  absl::Status Await(absl::FunctionRef<absl::Status(const Survey&)> check);
  // Returns the responses in the order of the calls.
  absl::StatusOr<std::vector<std::string>> Run(const std::vector<Call>& calls);

 private:
  absl::Status Repeat(absl::FunctionRef<absl::Status()> attempt);
  absl::Status Refresh();
  std::vector<std::string> AddressesFor(const Call& call) const;

  Environment& environment_;
  const std::vector<std::string> servers_;
  const kv::RecoveryOrder order_;
  const uint64_t timeout_ms_;
  Survey survey_;
};

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_STEP_RUNNER_H_
