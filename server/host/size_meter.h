// Keeps the sizes of one loop's replicas up to date (kv/survey/data_size.h).
// Only replicas that have applied something are measured again, in rounds that
// share one view of the store. A round is followed by a pause in proportion to
// its cost, so measuring takes about 1 % of a core, and waits for the disk for
// at most 10 % of the time.
//
// Threads: the loop's owner. Rounds run on HostParts::size_background.
#ifndef KV739_SERVER_HOST_SIZE_METER_H_
#define KV739_SERVER_HOST_SIZE_METER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "kv/apply/state_machine.h"
#include "kv/survey/data_size.h"
#include "server/host/host.h"
#include "server/replica/stats.h"

namespace kv739::server {

class SizeMeter {
 public:
  explicit SizeMeter(const HostParts& parts)
      : engine_(parts.engine),
        clock_(parts.clock),
        background_(parts.size_background) {}
  ~SizeMeter();
  SizeMeter(const SizeMeter&) = delete;
  SizeMeter& operator=(const SizeMeter&) = delete;

  // At each tick: Note() for each replica that may have changed, then Tick().
  void Note(raft::GroupId group, const kv::StateMachine& machine,
            uint64_t now_nanos);
  void Tick(uint64_t now_nanos);
  // This server no longer has a replica of the group.
  void Remove(raft::GroupId group) { groups_.erase(group); }

  // A count that has lacked changes for seconds is reported as an estimate.
  std::optional<SizeStats> SizeOf(raft::GroupId group,
                                  uint64_t now_nanos) const;

 private:
  struct Group {
    raft::Index applied;
    uint64_t applied_nanos = 0;
    std::shared_ptr<const kv::SlotTable> slots;
    bool changed = true;  // since its last measurement began
    std::optional<kv::DataSize> size;
    uint64_t measured_nanos = 0;
    std::optional<uint64_t> outdated_nanos;  // since when `size` lacks changes

    bool IsBusy(uint64_t now_nanos) const;
  };
  struct Round;

  void StartRound(uint64_t now_nanos);
  void FinishRound(const Round& round, uint64_t now_nanos);

  const kv::Engine* const engine_;
  const Clock* const clock_;
  Background* const background_;
  std::map<raft::GroupId, Group> groups_;
  bool any_changed_ = false;
  std::shared_ptr<Round> round_;  // in progress
  uint64_t looked_nanos_ = 0;     // for groups that are due
  uint64_t paid_nanos_ = 0;       // when the pauses have made up for all rounds
};

}  // namespace kv739::server

#endif  // KV739_SERVER_HOST_SIZE_METER_H_
