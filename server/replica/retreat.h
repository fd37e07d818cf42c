// A leader that should not lead, because it cannot serve as it is to, and must
// not step down before somebody else is there: its state has parts that cannot
// be read, or its store takes nothing. It asks one member after the other to
// take over, each once; who has the same trouble is unfit and does not
// (raft/fitness.cc). When all have been asked in vain it waits, longer each
// time, for while leadership is being handed over no write is taken.
//
// A value; time: the caller's ticks.
#ifndef KV739_SERVER_RETREAT_H_
#define KV739_SERVER_RETREAT_H_

#include <cstdint>
#include <vector>

#include "raft/core.h"
#include "raft/types.h"

namespace kv739::server {

class Retreat {
 public:
  static constexpr uint64_t kFirstPauseTicks = 100;
  static constexpr uint64_t kLongestPauseTicks = 3200;

  // Who is to be asked now; none: nobody. Of a leader, at every tick.
  raft::NodeId Next(const raft::CoreStatus& status, uint64_t now);
  bool begun() const { return !asked_.empty() || not_before_ > 0; }
  // It leads no more, or all is well again.
  void End() { *this = Retreat(); }

 private:
  std::vector<raft::NodeId> asked_;
  uint64_t not_before_ = 0;
  uint64_t pause_ = kFirstPauseTicks;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_RETREAT_H_
