// Tells the operator what a removal of servers or of a group is waiting for.
#ifndef KV739_CLIENT_COMMAND_CLUSTER_REMOVAL_WAIT_H_
#define KV739_CLIENT_COMMAND_CLUSTER_REMOVAL_WAIT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/command/base/context.h"
#include "client/command/base/progress.h"

namespace kv739::command {

// Why these groups have not finished draining or changing, in one line.
std::string RemovalWaitsFor(const ClusterView& view,
                            const std::vector<uint64_t>& groups);

// Shows such lines on standard error: as a progress line on a terminal, and
// otherwise when the reason changes. Silent with --json. Not thread-safe.
class WaitReport {
 public:
  explicit WaitReport(const Context& context);

  void Show(const std::string& reason);
  // Before anything else is written to standard error.
  void Clear() { line_.Clear(); }

 private:
  const Context& context_;
  ProgressLine line_;
  std::string printed_;  // the last reason, without its numbers
  absl::Time printed_at_ = absl::InfinitePast();
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_CLUSTER_REMOVAL_WAIT_H_
