// Drives the state machines of a start (server/join/start_step.h) with a
// simulated clock, network and data directory. It decides nothing itself.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_START_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_START_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/join/start_step.h"
#include "tests/simulation/machine/sim_disk_directory.h"
#include "tests/simulation/world_queue.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class SimStart : public std::enable_shared_from_this<SimStart> {
 public:
  // A request whose reply is not called in time fails with a timeout.
  template <typename T>
  using Reply = std::function<void(absl::StatusOr<T>)>;

  struct Parts {
    SimDirectory* directory = nullptr;
    const server::Clock* clock = nullptr;
    uint64_t seed = 0;
    // Runs a task in the server's process.
    std::function<void(uint64_t delay, Task)> after;
    std::function<void(const kv::Address& to, const kv::Address& own,
                       Reply<server::InquiryReply>)>
        inquire;
    std::function<void(const kv::Address& to, const server::JoinQuestion&,
                       Reply<server::JoinReply>)>
        join;
    // Gets the decision; one to join only when the cluster has accepted it.
    std::function<void(const absl::StatusOr<server::StartDecision>&,
                       bool removed)>
        done;
  };

  // Releasing the result ends the start.
  static std::shared_ptr<SimStart> Begin(server::StartOptions options,
                                         Parts parts);

  // What the server replies to an inquiry meanwhile.
  const absl::StatusOr<server::InquiryReply>& announcement() const {
    return announcement_;
  }

 private:
  SimStart(server::StartOptions options, Parts parts);

  void After(absl::Duration delay, std::function<void()> task);
  void Step(server::StartEvent event);
  void Send(const server::StartStep& step);
  template <typename T>
  Reply<T> WithTimeout(absl::Duration timeout, Reply<T> reply);

  const server::StartOptions options_;
  const Parts parts_;
  sim::SimRandom random_;
  std::unique_ptr<server::StartMachine> machine_;
  bool joining_ = false;
  size_t in_flight_ = 0;  // inquiries
  absl::StatusOr<server::InquiryReply> announcement_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_START_H_
