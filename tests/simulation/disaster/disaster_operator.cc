#include "tests/simulation/disaster/disaster_operator.h"

#include <memory>

#include "kv/request/recovery.h"
#include "tests/simulation/machine/sim_server.h"

namespace kv739::world {

uint64_t DisasterOperator::WallMillis() {
  return SimClock(&world_->queue()).WallMillis();
}

bool DisasterOperator::Fault(uint64_t one_in) {
  if (faults_ == 0 || !world_->random().Chance(1, one_in)) return false;
  --faults_;
  return true;
}

bool DisasterOperator::stop_requested() {
  return world_->checks().failed() || rounds_left_-- == 0 || Fault(25);
}

std::vector<absl::StatusOr<std::string>> DisasterOperator::Ask(
    const std::vector<Question>& questions, uint64_t timeout_ms) {
  using Responses = std::vector<absl::StatusOr<std::string>>;
  // Each open request holds a reference.
  const auto responses = std::make_shared<Responses>(
      questions.size(), absl::UnavailableError("no response"));
  sim::SimRandom& random = world_->random();
  for (size_t n = 0; n < questions.size(); ++n) {
    SimServer* const server =
        world_->FindServer(kv::Address::Parse(questions[n].server).value());
    const auto asked = kv::DecodeRecoveryRequest(questions[n].request);
    const bool changes = asked.ok() &&
                         !std::holds_alternative<kv::SurveyServer>(*asked) &&
                         !std::holds_alternative<kv::CheckLost>(*asked);
    if (unreachable.contains(questions[n].server)) continue;
    const bool heard = !(changes && Fault(20));
    server->Deliver([server, responses, n, heard,
                     request = questions[n].request] {
      server->host()->Recover(
          request, [responses, n, heard](absl::StatusOr<std::string> response) {
            if (heard) (*responses)[n] = std::move(response);
          });
    });
    if (!changes || !server->running() || !Fault(8)) continue;
    if (random.Chance(1, 2)) {
      server->DieInWrite(random.Between(1, 6));
      continue;
    }
    const bool power_loss = random.Chance(1, 2);
    world_->queue().Add(world_->now() + random.Below(30) * kMillisecond,
                        [server, power_loss] {
                          server->Crash(power_loss, 300 * kMillisecond);
                        });
  }
  const uint64_t end = NowMillis() + timeout_ms;
  do {
    run_(2 * kMillisecond);
  } while (responses.use_count() > 1 && NowMillis() < end &&
           !world_->checks().failed());
  return *responses;
}

}  // namespace kv739::world
