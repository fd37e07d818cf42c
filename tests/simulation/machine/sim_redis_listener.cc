#include "tests/simulation/machine/sim_redis_listener.h"

#include <algorithm>
#include <utility>

#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

redis::EngineOptions WithServerId(redis::EngineOptions options,
                                  uint64_t random) {
  options.server_id = random << 8;
  return options;
}

}  // namespace

SimRedisListener::SimRedisListener(Workload* workload,
                                   redis::EngineOptions options)
    : workload_(*workload),
      client_(workload->DrawClient()),
      services_(this, &pool_,
                WithServerId(std::move(options), workload->random_.Next()),
                &pool_) {
  services_.random = services_.options.server_id;
}

void SimRedisListener::Execute(const server::Sender& /*sender*/,
                               kv::Request request, absl::Duration time_left,
                               Done done) {
  workload_.Execute(client_, std::move(request),
                    absl::ToInt64Nanoseconds(time_left),
                    [this, done = std::make_shared<Done>(std::move(done))](
                        const Model::Call& call, const kv::Result& result) {
                      (*done)(result);
                      pool_.Resume();
                      after_callback(&call, result);
                    });
}

void SimRedisListener::Post(Task task) {
  After(absl::ZeroDuration(), std::move(task));
}

void SimRedisListener::After(absl::Duration delay, Task task) {
  workload_.After(
      absl::ToInt64Nanoseconds(std::max(delay, absl::ZeroDuration())),
      [this, task = std::move(task)]() mutable {
        task();
        pool_.Resume();
        after_callback(nullptr, {});
      });
}

absl::Duration SimRedisListener::MonotonicTime() const {
  return absl::Nanoseconds(workload_.world_->now());
}

absl::Time SimRedisListener::WallTime() const {
  return absl::FromUnixSeconds(1'700'000'000) + MonotonicTime();
}

SimRedisConnection::SimRedisConnection(SimRedisListener* listener) {
  const auto identity = std::make_shared<redis::Identity>();
  listener->dispatcher().Authenticate(&identity->sender);
  session = std::make_shared<redis::Session>(
      &listener->services(), redis::ClientState{.initial_identity = identity},
      this);
}

}  // namespace kv739::world
