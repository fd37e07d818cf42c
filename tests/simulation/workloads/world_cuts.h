// Carries the backup program's requests, and aims faults at its cuts.
//
//   P26 no pause outlasts its bound, and no feed outgrows its bound
#ifndef KV739_TESTS_SIMULATION_WORKLOADS_WORLD_CUTS_H_
#define KV739_TESTS_SIMULATION_WORKLOADS_WORLD_CUTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "kv/request/backup.h"
#include "kv/request/cut_run.h"
#include "tests/simulation/checks/sim_backup_checks.h"
#include "tests/simulation/machine/sim_program.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class Cuts {
 public:
  Cuts(World* world, SimProgram* program, BackupChecks* checks, uint64_t seed)
      : world_(world), program_(*program), checks_(*checks), random_(seed) {}

  void Send(kv::Request request, uint64_t timeout, SimProgram::Done done);
  // Repeats itself.
  void CheckFeeds();

 private:
  // One attempt at a cut whose rounds are sent from here.
  struct Rounds {
    kv::CutRun run;
    std::optional<kv::ChecksumScope> checksum;
    uint64_t generation = 0;
    SimProgram::Done done;
  };

  void AskForCut(kv::Request request, uint64_t timeout, SimProgram::Done done);
  void SendNextRound(const std::shared_ptr<Rounds>& rounds);
  void AnswerWithCut(const Rounds& rounds);
  void Strike(raft::GroupId group);
  void Depose(SimServer* leader);
  void SendRound(kv::Request request, const kv::CutRound& round,
                 uint64_t timeout, const SimProgram::Done& done);
  SimServer* DeposedLeaderOf(raft::GroupId group);
  void CheckPauseEnds(raft::GroupId group);

  World* const world_;
  SimProgram& program_;
  BackupChecks& checks_;
  sim::SimRandom random_;
  // The rounds come from outside, as they do from a caller of gRPC's Cut.
  const bool sends_rounds_ = random_.Chance(1, 2);
  kv::ClusterFacts facts_;   // that the program has last received
  kv::CutRun run_;           // the last attempt, which limits the next pause
  uint64_t held_until_ = 0;  // rounds leave no earlier
  // Bytes of events, as of the last check.
  struct Feed {
    uint64_t stored = 0;
    uint64_t written = UINT64_MAX;
    uint64_t largest_burst = 0;  // between two checks
  };
  std::map<raft::GroupId, Feed> feeds_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORKLOADS_WORLD_CUTS_H_
