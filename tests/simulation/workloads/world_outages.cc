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

  bool is_timed() const { return world_->profile().is_timed(Fault::kOutages); }

  // Without other faults, every key ends within its round.
  void BeginRound() {
    if (world_->calm()) return;
    const uint64_t down = random_.Between(200, 6'000) * kMillisecond;
    if (world_->applications() == nullptr) {
      for (int n = 0; n < 8; ++n) Put(/*is_lease=*/n < 2, down);
    }
    After(2 * kSecond, [this, down] { StopAll(down); });
    After(20 * kSecond, [this] { BeginRound(); });
  }

  void StopAll(uint64_t down) {
    if (world_->calm()) return;
    const auto& servers = world_->servers();
    // In other mixes, a group may have any three of the servers.
    const size_t minority = is_timed() ? (servers.size() - 1) / 2 : 1;
    for (size_t n = 0; n < servers.size(); ++n) {
      servers[n]->Crash(/*power_loss=*/random_.Chance(1, 2), down);
      if (all_are_wrong_) {
        servers[n]->clock().StepWall(3'600'000);
      } else if (n < minority) {
        servers[n]->clock().SetWallOffset(random_.Chance(2, 3) ? 3'600'000
                                                               : -3'600'000);
      }
    }
    stopped_at_ = world_->now();
    for (const uint64_t delay : {uint64_t{0}, down}) {
      After(delay,
            [this] { world_->meetings().Note(Meetings::Strain::kOutage); });
    }
  }

  void Put(bool is_lease, uint64_t down) {
    const uint64_t ttl_ms = random_.Between(2'500, 9'000);
    const uint64_t ttl = ttl_ms * kMillisecond;
    const Profile& p = world_->profile();
    const uint64_t fastest_rate = p.has(Fault::kClockRate) ? 1100 : 1000;
    Life life{absl::StrCat(kFillerPrefix, "ttl", keys_++),
              world_->now() + ttl * 1000 / fastest_rate};
    if (!is_lease && (all_are_wrong_ || p.has(Fault::kWallStep)))
      life.at_least = 0;
    kv::Request put{{kv::Action::kPut, life.key, "v"}};
    put.options.Set(kv::Option::kTtl, ttl_ms);
    if (is_lease) put.options.Set(kv::Option::kLease);
    DrawClient()->Execute(
        std::move(put), nullptr,
        [=, this, sent = world_->now()](const kv::Result& result) mutable {
          if (!result.ok() || stopped_at_ > sent) return;
          life.at_most = world_->now() + ttl + kLateNanos +
                         (is_lease ? down + kLateNanos : 0);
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
          } else if (result.ok() && sent > life.at_most && is_timed()) {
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
