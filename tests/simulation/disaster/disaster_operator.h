// The environment of `kv739 recover` in a world. While the command waits, the
// world runs.
#ifndef KV739_TESTS_SIMULATION_DISASTER_DISASTER_OPERATOR_H_
#define KV739_TESTS_SIMULATION_DISASTER_DISASTER_OPERATOR_H_

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/recovery/environment.h"
#include "tests/simulation/world.h"

namespace kv739::world {

class DisasterOperator final : public recovery::Environment {
 public:
  DisasterOperator(World* world, std::function<void(uint64_t nanos)> run)
      : world_(world), run_(std::move(run)) {}

  // Until Calm(), responses are lost, servers crash after a request, and the
  // command is interrupted.
  void Disturb(uint64_t faults) { faults_ = faults; }
  void Calm() { faults_ = 0; }
  // The command is interrupted after this number of further rounds.
  void InterruptAfter(uint64_t rounds) { rounds_left_ = rounds; }

  uint64_t NowMillis() override { return world_->now() / kMillisecond; }
  uint64_t WallMillis() override;
  uint64_t Random() override { return world_->random().Next(); }
  void Sleep(uint64_t ms) override { run_(ms * kMillisecond); }
  std::vector<absl::StatusOr<std::string>> Ask(
      const std::vector<Question>& questions, uint64_t timeout_ms) override;
  bool stop_requested() override;

  std::set<std::string> unreachable;  // from the command's host

 private:
  bool Fault(uint64_t one_in);

  World* const world_;
  const std::function<void(uint64_t)> run_;
  uint64_t faults_ = 0;
  uint64_t rounds_left_ = UINT64_MAX;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_DISASTER_DISASTER_OPERATOR_H_
