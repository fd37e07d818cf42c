// The clock, the randomness and the servers, as a recovery sees them. The
// command and the simulator each implement it. One thread calls it.
#ifndef KV739_CLIENT_RECOVERY_ENVIRONMENT_H_
#define KV739_CLIENT_RECOVERY_ENVIRONMENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace kv739::recovery {

struct Report;

class Environment {
 public:
  struct Question {
    std::string server;   // HOST:PORT
    std::string request;  // for server::Host::Recover()
  };

  virtual ~Environment() = default;

  virtual uint64_t NowMillis() = 0;  // monotonic
  virtual uint64_t WallMillis() = 0;
  virtual uint64_t Random() = 0;
  virtual void Sleep(uint64_t ms) = 0;

  // Asks all servers at once, without retries or redirects, and returns the
  // responses in the same order. A server's status is passed on unchanged. One
  // that cannot be reached gives UNAVAILABLE or DEADLINE_EXCEEDED, and one that
  // waits to start a new cluster UNIMPLEMENTED. Responses have up to
  // kv::kMaxRecoveryMessageBytes.
  virtual std::vector<absl::StatusOr<std::string>> Ask(
      const std::vector<Question>& questions, uint64_t timeout_ms) = 0;

  // By a signal. The work then ends with CANCELLED, and can be resumed.
  virtual bool stop_requested() = 0;

  // For the operator: a step begins, such as "promoting the survivors".
  virtual void OnStep(const std::string& /*line*/) {}
  // Before the last steps of ApplyPlan(), which erase the traces of half-done
  // transactions. If ApplyPlan() fails afterwards, show this report: a second
  // run may not find them again.
  virtual void OnReport(const Report& /*report*/) {}
};

}  // namespace kv739::recovery

#endif  // KV739_CLIENT_RECOVERY_ENVIRONMENT_H_
