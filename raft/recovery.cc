// The core's part in the recovery from a lost majority. Not from the thesis.
#include <algorithm>

#include "raft/core.h"

namespace kv739::raft {

void Core::CommitWholeLog(Term term) {
  BecomeFollower(std::max(term, term_), NodeId(), RoleReason::kQuorumLost);
  if (log_.committed() < log_.last()) log_.CommitTo(log_.last());
}

}  // namespace kv739::raft
