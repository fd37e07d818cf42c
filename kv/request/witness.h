// The messages with which a client confirms a read itself, by asking the voters
// for their terms (docs/internals/raft.md#reads-in-one-round-trip).
#ifndef KV739_KV_REQUEST_WITNESS_H_
#define KV739_KV_REQUEST_WITNESS_H_

#include <cstdint>
#include <tuple>
#include <vector>

#include "raft/types.h"

namespace kv739::kv {

inline constexpr size_t kMaxAskedTerms = 256;

// The value of Action::kTerms.
struct TermQuestion {
  std::vector<raft::GroupId> groups;
  static auto Fields(auto& self) { return std::tie(self.groups); }
};

// The value of its result.
struct TermReport {
  uint64_t generation = 0;  // of the cluster
  raft::NodeId server;
  // For each group of the question, the term whose leader the server follows,
  // or 0.
  std::vector<raft::Term> terms;
  static auto Fields(auto& self) {
    return std::tie(self.generation, self.server, self.terms);
  }
};

// A leader's result is linearizable once `needed` of `others` have reported
// this term, in response to questions that were sent after the call began.
struct ReadCondition {
  uint64_t generation = 0;
  raft::GroupId group;  // the server's choice, which the client may not expect
  raft::Term term;
  uint32_t needed = 0;
  std::vector<raft::NodeId> others;
  static auto Fields(auto& self) {
    return std::tie(self.generation, self.group, self.term, self.needed,
                    self.others);
  }
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_WITNESS_H_
