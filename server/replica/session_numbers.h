// Where a leader lets the numbers of new sessions begin.
//
// A client may outlive the state that knew its session: the cluster is created
// again, or its directories are restored from copies. If that number were given
// to another client, the first one would get the other's answers. So a group
// begins at a random number, and skips a random distance in each term.
//
// Not thread-safe.
#ifndef KV739_SERVER_REPLICA_SESSION_NUMBERS_H_
#define KV739_SERVER_REPLICA_SESSION_NUMBERS_H_

#include <cstdint>

#include "raft/options.h"
#include "raft/planted.h"
#include "raft/types.h"

namespace kv739::server {

class SessionNumbers {
 public:
  // kv::Command::sessions_from of the sessions that are opened in `term`.
  uint64_t From(raft::Term term, uint64_t last, raft::Random* random) {
    if (KV739_PLANTED(K1_sessions_begin_at_one)) return 0;
    if (term != term_) {
      term_ = term;
      from_ = last >= kLowestStart
                  ? last + random->Next() % kLongestSkip
                  : kLowestStart + random->Next() % (kStartsEnd - kLowestStart);
    }
    return from_;
  }

 private:
  static constexpr uint64_t kLowestStart = uint64_t{1} << 32;
  static constexpr uint64_t kStartsEnd = uint64_t{1} << 38;
  // Enough for 250,000 terms below kv::kMaxSessionsFrom, where skipping ends.
  static constexpr uint64_t kLongestSkip = uint64_t{1} << 20;

  raft::Term term_;
  uint64_t from_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_SESSION_NUMBERS_H_
