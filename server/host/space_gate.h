// Which writes a leader rejects while disks of its group are full
// (docs/internals/design.md, "Budgets"). Each loop has one.
#ifndef KV739_SERVER_HOST_SPACE_GATE_H_
#define KV739_SERVER_HOST_SPACE_GATE_H_

#include <cstdint>
#include <string>

#include "kv/request/request.h"
#include "kv/state_machine.h"
#include "server/membership/node_conditions.h"
#include "server/os/disk_monitor.h"

namespace kv739::server {

inline constexpr char kDiskIsNearlyFull[] =
    "writes are slowed because the disk is nearly full; retry, and free some "
    "space";

class SpaceGate {
 public:
  // `disk` may be null.
  SpaceGate(const NodeConditions* conditions, const DiskMonitor* disk)
      : conditions_(*conditions), disk_(disk) {}

  // The reason, or "" if the write may proceed.
  std::string WhyRejected(const kv::Request& write,
                          const kv::StateMachine& machine, uint64_t now_nanos);

 private:
  const NodeConditions& conditions_;
  const DiskMonitor* const disk_;
  uint64_t next_large_write_nanos_ = 0;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_SPACE_GATE_H_
