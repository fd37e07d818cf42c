// Applies one group's entries at the instant at which they commit, one at a
// time, to a state machine that no fault touches. It tells the model which
// entries count, and checks the group's clock against true time.
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_LOG_FOLLOWER_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_LOG_FOLLOWER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "kv/apply/state_machine.h"
#include "tests/support/storage/memory_engine.h"

namespace kv739::world {

// Rounding to milliseconds, at both ends of an interval.
inline constexpr kv::Millis kClockSlackMs = 2;

class LogFollower {
 public:
  struct Committed {
    raft::Entry entry;
    std::optional<kv::Command> command;  // points into `entry`
    uint64_t proposed_at = 0;            // true time
  };

  // `first` is a replica's state at kv::kFirstPosition. Rates are in 1/1000.
  LogFollower(raft::GroupId group, const kv::StateMachine& first,
              uint64_t fastest_rate);

  raft::GroupId group() const { return group_; }
  const kv::StateMachine& machine() const { return *machine_; }
  const kv::Engine& engine() const { return *engine_; }
  // When the newest term committed its first entry.
  uint64_t term_since() const { return term_since_; }
  // The leader's clock at a true time; none until it has stamped an entry.
  std::optional<kv::Millis> LeaderClock(uint64_t time) const;

  void OnWritten(const raft::Entry& entry, uint64_t now);
  // A leader's log ends here.
  void OnProposed(raft::LogPosition last, uint64_t now, uint64_t clock_rate);

  // The entry after the applied one; none if no log was seen to have it.
  std::optional<Committed> Take(raft::Term term, uint64_t now);
  // What is wrong with the time that the entry carries; empty: nothing.
  std::string CheckClock(const Committed& next);
  absl::StatusOr<kv::ApplyResult> Apply(const Committed& next);

 private:
  struct Leader {
    uint64_t rate = 1000;
    std::map<raft::Index, uint64_t> proposed_at;  // by the last entry of a turn
  };
  // The first time that a leader stamped.
  struct Reading {
    raft::Term term;
    kv::Millis clock = 0;
    uint64_t time = 0;

    kv::Millis At(uint64_t later, uint64_t rate) const;
  };

  const raft::GroupId group_;
  const uint64_t fastest_rate_;
  const std::unique_ptr<kv::MemoryEngine> engine_ = kv::NewMemoryEngine();
  std::unique_ptr<kv::StateMachine> machine_;
  std::map<std::pair<raft::Index, raft::Term>, Committed> written_;
  std::map<raft::Term, Leader> leaders_;
  raft::Term term_;
  uint64_t term_since_ = 0;
  std::optional<Reading> reading_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_LOG_FOLLOWER_H_
