#include "tests/simulation/workloads/world_outages.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class Outages : public Workload {
 public:
  Outages(World* world, uint64_t seed)
      : Workload(world, seed, "P54"), all_are_wrong_(random_.Chance(1, 3)) {
    running_ = 0;
  }

  void Start() override {
    After(3 * kSecond, [this] { BeginRound(); });
  }

 private:
  static constexpr uint64_t kLateNanos = 3 * kSecond;

  // In true time.
  struct Life {
    std::string key;
    uint64_t at_least = 0;
    uint64_t at_most = UINT64_MAX;
  };

  // Every key ends within its round, so it meets one outage.
  void BeginRound() {
    if (world_->calm()) return;
    const uint64_t down = random_.Between(200, 6'000) * kMillisecond;
    for (int n = 0; n < 8; ++n) Put(/*is_lease=*/n < 2, down);
    After(2 * kSecond, [this, down] { StopAll(down); });
    After(20 * kSecond, [this] { BeginRound(); });
  }

  void StopAll(uint64_t down) {
    if (world_->calm()) return;
    const auto& servers = world_->servers();
    for (size_t n = 0; n < servers.size(); ++n) {
      servers[n]->Crash(/*power_loss=*/random_.Chance(1, 2), down);
      if (all_are_wrong_) {
        servers[n]->clock().StepWall(3'600'000);
      } else if (n < (servers.size() - 1) / 2) {
        servers[n]->clock().SetWallOffset(random_.Chance(2, 3) ? 3'600'000
                                                               : -3'600'000);
      }
    }
    stopped_at_ = world_->now();
  }

  void Put(bool is_lease, uint64_t down) {
    const uint64_t ttl_ms = random_.Between(2'500, 9'000);
    const uint64_t ttl = ttl_ms * kMillisecond;
    Life life{absl::StrCat(kFillerPrefix, "ttl", keys_++), world_->now() + ttl};
    kv::Request put{{kv::Action::kPut, life.key, "v"}};
    put.options.Set(kv::Option::kTtl, ttl_ms);
    if (is_lease) put.options.Set(kv::Option::kLease);
    DrawClient()->Execute(
        std::move(put), nullptr,
        [=, this, sent = world_->now()](const kv::Result& result) mutable {
          if (!result.ok() || stopped_at_ > sent) return;
          life.at_most = world_->now() + ttl + kLateNanos +
                         (is_lease ? down + kLateNanos : 0);
          if (all_are_wrong_ && !is_lease) life.at_least = 0;
          Read(life);
        });
  }

  void Read(const Life& life) {
    if (world_->calm()) return;
    DrawClient()->Execute(
        {{kv::Action::kGet, life.key}}, nullptr,
        [this, life, sent = world_->now()](const kv::Result& result) {
          if (result.ok() && !result.found) {
            ++world_->result().expired;
            if (world_->now() < life.at_least)
              Fail(life.key + " expires early");
          } else if (result.ok() && sent > life.at_most) {
            Fail(life.key + " is served long after its time");
          } else {
            After(100 * kMillisecond, [this, life] { Read(life); });
          }
        });
  }

  const bool all_are_wrong_;
  uint64_t stopped_at_ = 0;
  int keys_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewOutages(World* world, uint64_t seed) {
  return std::make_unique<Outages>(world, seed);
}

}  // namespace kv739::world
