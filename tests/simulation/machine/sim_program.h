// A process that runs `kv739 backup` or `kv739 restore`, one command at a time,
// with a clock of its own.
//
// After a crash the command runs to its end without any effect: no simulated
// time passes, its requests are dropped, and its storage fails.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_PROGRAM_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_PROGRAM_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/environment.h"
#include "tests/simulation/machine/sim_coroutine.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/support/raft/sim_random.h"

namespace kv739::world {

class World;

class SimProgram : public backup::Environment {
 public:
  // Only the first call counts.
  using Done = std::function<void(kv::Result)>;
  using Sender =
      std::function<void(kv::Request, uint64_t timeout_nanos, Done done)>;
  struct Ending {
    absl::Status status;
    bool crashed = false;
    bool stopped = false;  // it was asked to
  };

  // `name` is for the journal and must live for ever.
  SimProgram(World* world, const char* name, uint64_t seed, Sender sender);
  ~SimProgram() override;

  SimClock& clock() { return clock_; }
  backup::ServerSurvey& survey() { return survey_; }
  bool running() const { return coroutine_ != nullptr; }
  const std::string& last_warning() const { return last_warning_; }

  // ---- by the world ----

  void Start(std::function<absl::Status()> command,
             std::function<void(const Ending&)> ended);
  void RequestStop();
  // At one of its next waits or storage calls.
  void CrashAfter(uint64_t steps) { steps_left_ = steps; }
  void Stall(uint64_t nanos);
  // Now and then it crashes, stalls or is stopped, until the calm.
  void MakeFaults();

  // ---- by the command ----

  // One half of a storage call. False if the program has crashed.
  bool Sleep(uint64_t nanos);
  bool crashed() const { return crashed_; }

  uint64_t NowMicros() override;
  uint64_t WallMillis() override { return clock_.WallMillis(); }
  uint64_t Random() override { return random_.Next(); }
  void Send(uint64_t id, kv::Request request, uint32_t timeout_ms) override;
  std::vector<Completion> Wait(uint64_t until_micros) override;
  bool stop_requested() override { return stopped_ || crashed_; }
  backup::ServerSurvey SurveyServers() override { return survey_; }
  void OnNote(const std::string& line) override;
  void OnWarning(const std::string& line) override;

 private:
  struct Outgoing {
    uint64_t id = 0;
    kv::Request request;
    uint32_t timeout_ms = 0;
  };

  // False if the program crashes here, or has crashed before.
  bool TakeStep();
  void Suspend(uint64_t nanos);
  void WakeAfter(uint64_t nanos);
  void Resume();
  void Complete(uint64_t id, kv::Result result);

  World* const world_;
  const char* const name_;
  const Sender sender_;
  sim::SimRandom random_;
  SimClock clock_;
  backup::ServerSurvey survey_;
  std::unique_ptr<Coroutine> coroutine_;
  std::function<void(const Ending&)> ended_;
  absl::Status status_;
  std::string last_warning_;

  std::vector<Outgoing> outbox_;  // leaves when the command yields
  std::set<uint64_t> in_flight_;
  std::vector<Completion> completions_;
  uint64_t life_ = 0;
  uint64_t resumed_ = 0;  // tells outdated timers apart
  bool waits_ = false;    // for a completion
  uint64_t stalled_until_ = 0;

  bool stopped_ = false;
  bool told_of_stop_ = false;
  uint64_t steps_left_ = 0;  // 0: no crash is planned
  bool crashed_ = false;
  uint64_t steps_since_crash_ = 0;
  uint64_t skipped_micros_ = 0;  // by waits after a crash
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_PROGRAM_H_
