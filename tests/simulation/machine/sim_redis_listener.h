// The Redis front end without sockets, on one of the world's clients. The model
// checks each of its requests.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_REDIS_LISTENER_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_REDIS_LISTENER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "server/frontend/redis/session.h"
#include "server/redis/service.h"
#include "tests/simulation/machine/sim_script_pool.h"
#include "tests/simulation/workloads/world_workload.h"

namespace kv739::world {

class SimRedisListener : public redis::Backend {
 public:
  // Sets the server's id in `options`.
  SimRedisListener(Workload* workload, redis::EngineOptions options);

  redis::Services& services() { return services_; }
  void Close() { pool_.Stop(); }

  const server::Dispatcher& dispatcher() const override { return dispatcher_; }
  void Execute(const server::Sender& sender, kv::Request request,
               absl::Duration time_left, Done done) override;
  void Post(Task task) override;
  void After(absl::Duration delay, Task task) override;
  absl::Duration MonotonicTime() const override;
  absl::Time WallTime() const override;

  // After each callback. The call is null for a task.
  std::function<void(const Model::Call*, const kv::Result&)> after_callback =
      [](const Model::Call*, const kv::Result&) {};

 private:
  Workload& workload_;
  SimClient* const client_;
  const server::Dispatcher dispatcher_{std::make_shared<server::Access>()};
  SimScriptPool pool_{this};
  redis::Service services_;
};

// Its client receives each reply at once.
class SimRedisConnection : public redis::Session::Output {
 public:
  explicit SimRedisConnection(SimRedisListener* listener);
  ~SimRedisConnection() override { session->Detach(); }

  bool IsFull() const override { return false; }
  void OnProgress() override {}
  uint64_t added_bytes() const override { return 0; }
  uint64_t AcknowledgedBytes() override { return UINT64_MAX; }

  std::shared_ptr<redis::Session> session;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_REDIS_LISTENER_H_
