#include "tests/simulation/faults/world_demotions.h"

#include <utility>

#include "client/backup/standby.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_backups.h"
#include "tests/simulation/world.h"

namespace kv739::world {

Demotions::Demotions(World* world, backup::MemoryStorage* files, uint64_t seed)
    : world_(world),
      random_(seed),
      program_(world, "demote", random_.Next(),
               [world](kv::Request request, uint64_t timeout,
                       SimProgram::Done done) {
                 world->clients().front()->Execute(std::move(request), nullptr,
                                                   std::move(done), timeout);
               }),
      storage_(world, &program_, files, random_.Next(),
               [world](const std::string& name) {
                 world->checks().Fail("P52 a demotion changes " + name);
               }) {}

void Demotions::Start() {
  if (world_->profile().has(Fault::kProgramFaults)) program_.MakeFaults();
  Later(12'000, /*undoes=*/false);
}

void Demotions::OnClientWrite() {
  if (sealed_)
    world_->checks().Fail("P52 a client writes to a demoted cluster");
}

void Demotions::Later(uint64_t most_ms, bool undoes) {
  world_->queue().Add(world_->now() + random_.Below(most_ms) * kMillisecond,
                      [this, undoes] { Run(undoes); });
}

void Demotions::Run(bool undoes) {
  if (!undoes && world_->calm()) return;
  if (std::exchange(sealed_, false) && point_ != 0) {
    world_->backups()->checks().CheckHasAllWrites(point_);
  }
  busy_ = true;
  const bool waits = !undoes && random_.Chance(2, 3);
  program_.Start(
      [this, undoes, waits] {
        backup::Repository repository(&storage_, world_->backups()->key());
        const absl::StatusOr<uint64_t> point =
            backup::Demote({.environment = &program_,
                            .repository = waits ? &repository : nullptr,
                            .options = {.patience_ms = 4'000},
                            .undo = undoes,
                            .poll_ms = 100});
        point_ = point.value_or(0);
        return point.status();
      },
      [this, undoes](const SimProgram::Ending& ending) {
        OnEnded(ending, undoes);
      });
}

void Demotions::OnEnded(const SimProgram::Ending& ending, bool undoes) {
  const bool done = !ending.crashed && ending.status.ok();
  if (undoes) {
    busy_ = !done;
    return Later(done ? 8'000 : 300, /*undoes=*/!done);
  }
  sealed_ = done;
  if (done) ++world_->result().demotions;
  Later(1'000, /*undoes=*/true);
}

}  // namespace kv739::world
