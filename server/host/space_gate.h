// Which writes a leader rejects while disks of its group are full or slow
// (docs/internals/design.md, "Budgets"). Each loop has one.
#ifndef KV739_SERVER_HOST_SPACE_GATE_H_
#define KV739_SERVER_HOST_SPACE_GATE_H_

#include <cstdint>
#include <string>
#include <utility>

#include "kv/request/request.h"
#include "kv/state_machine.h"
#include "server/membership/node_conditions.h"
#include "server/membership/room_reports.h"
#include "server/os/disk_monitor.h"

namespace kv739::server {

// After each regular check of the disk: what clients may write until the next.
void RenewAllowance(raft::NodeId self, const DiskMonitor& disk,
                    const kv::ClusterMap& map, const RoomReports& rooms,
                    NodeConditions* conditions);

class SpaceGate {
 public:
  // `disk` may be null.
  SpaceGate(NodeConditions* conditions, const DiskMonitor* disk)
      : conditions_(*conditions), disk_(disk) {}

  // Around calls of WhyRejected(), which then usually needs no shared state.
  void BeginBatch();
  void EndBatch() { conditions_.CountWrites(std::exchange(written_, 0)); }

  // The reason, or "" if the write may proceed.
  std::string WhyRejected(const kv::Request& write,
                          const kv::StateMachine& machine, uint64_t now_nanos) {
    if (constrained_ || written_ > allowance_ ||
        (measures_renewals_ &&
         (write.IsTransaction() || write.row().keeps_version))) {
      std::string why = Check(write, machine, now_nanos);
      if (!why.empty()) return why;
    }
    written_ += static_cast<int64_t>(write.bytes());
    return {};
  }

 private:
  // A leaky bucket that holds one second of its rate.
  struct RenewalPace {
    bool Admit(uint64_t bytes, uint64_t per_second, uint64_t now_nanos);

    double excess_bytes = 0;
    uint64_t at_nanos = 0;
  };

  std::string Check(const kv::Request& write, const kv::StateMachine& machine,
                    uint64_t now_nanos);
  // While a voter is full. `bytes` is what the renewal stores in all.
  bool PaceRenewal(int64_t value_bytes, uint64_t bytes, bool critical,
                   uint64_t now_nanos);
  uint64_t reserve_bytes() const {
    return disk_ != nullptr ? disk_->reserve_bytes() : 0;
  }

  NodeConditions& conditions_;
  const DiskMonitor* const disk_;
  bool constrained_ = false;
  bool measures_renewals_ = false;
  int64_t allowance_ = 0;
  int64_t written_ = 0;  // in this batch
  uint64_t next_large_write_nanos_ = 0;
  // By size, so that large renewals do not crowd out smaller ones.
  RenewalPace small_renewals_;
  RenewalPace medium_renewals_;
  RenewalPace large_renewals_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_SPACE_GATE_H_
