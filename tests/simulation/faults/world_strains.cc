#include "tests/simulation/faults/world_strains.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/machine/sim_streams.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// Runs one round after another, with pauses, until the calm.
class RecurringStrain : public Workload {
 public:
  RecurringStrain(World* world, uint64_t seed, uint64_t longest_pause_ms)
      : Workload(world, seed, "P9"), longest_pause_ms_(longest_pause_ms) {
    running_ = 0;
  }

  void Start() override { RunLater(3 * kSecond); }  // the cluster has formed

 protected:
  // Returns how long the round lasts.
  virtual uint64_t BeginRound() = 0;

  // Does not wait for the results.
  void WriteUntil(uint64_t end, uint64_t per_second) {
    if (world_->calm() || world_->now() >= end) return;
    DrawClient()->Execute(
        {{kv::Action::kPut,
          absl::StrCat(kFillerPrefix, "strain/", random_.Below(24)),
          std::string(world_->profile().value_bytes, 'v')}},
        nullptr, [this](const kv::Result& result) {
          if (IsUnexpected(result.code)) Fail("a put fails: " + result.message);
        });
    After(kSecond / per_second, [=, this] { WriteUntil(end, per_second); });
  }

 private:
  void RunLater(uint64_t at_least) {
    After(at_least + random_.Below(longest_pause_ms_) * kMillisecond, [this] {
      if (!world_->calm()) RunLater(BeginRound());
    });
  }

  const uint64_t longest_pause_ms_;
};

class Floods final : public RecurringStrain {
 public:
  Floods(World* world, uint64_t seed) : RecurringStrain(world, seed, 30'000) {}

 private:
  uint64_t BeginRound() override {
    constexpr uint64_t kWritesPerSecond = 40;  // that a link carries, roughly
    const uint64_t nanos = random_.Between(4, 8) * kSecond;
    world_->journal().Note("flood", nanos / kMillisecond);
    world_->net().LimitAll(
        kWritesPerSecond * (world_->profile().value_bytes + 100), nanos);
    WriteUntil(world_->now() + nanos, random_.Between(2, 6) * kWritesPerSecond);
    WatchLeaders(world_->now() + nanos);
    return nanos;
  }

  void WatchLeaders(uint64_t end) {
    if (world_->now() >= end) return;
    for (const auto& server : world_->servers()) {
      if (!server->running()) continue;
      server->host()->ForEachReplica([this](const server::Replica& replica) {
        if (replica.core().IsLeader() &&
            replica.Stats().overload != server::Bottleneck::kNone) {
          world_->meetings().Note(Meetings::Strain::kOverload);
        }
      });
    }
    After(kSecond / 2, [this, end] { WatchLeaders(end); });
  }
};

class Absences final : public RecurringStrain {
 public:
  Absences(World* world, uint64_t seed)
      : RecurringStrain(world, seed, 20'000) {}

  std::string Recover() override {
    world_->streams().SlowDown(nullptr);
    return "";
  }

 private:
  uint64_t BeginRound() override {
    const auto& servers = world_->servers();
    SimServer* const server = servers[random_.Below(servers.size())].get();
    if (!server->running()) return 0;
    const uint64_t down = random_.Between(3, 5) * kSecond;
    const uint64_t nanos = down + random_.Between(2, 6) * kSecond;
    server->Crash(/*power_loss=*/false, down);
    world_->streams().SlowDown(server);
    WriteUntil(world_->now() + nanos, random_.Between(40, 120));
    return nanos;
  }
};

class ColdCaches final : public RecurringStrain {
 public:
  ColdCaches(World* world, uint64_t seed)
      : RecurringStrain(world, seed, 2'000) {}

 private:
  uint64_t BeginRound() override {
    for (const auto& server : world_->servers()) {
      if (random_.Chance(2, 3)) server->DropCaches(/*mark=*/"");
    }
    return 0;
  }
};

}  // namespace

std::unique_ptr<Workload> NewFloods(World* world, uint64_t seed) {
  return std::make_unique<Floods>(world, seed);
}

std::unique_ptr<Workload> NewAbsences(World* world, uint64_t seed) {
  return std::make_unique<Absences>(world, seed);
}

std::unique_ptr<Workload> NewColdCaches(World* world, uint64_t seed) {
  return std::make_unique<ColdCaches>(world, seed);
}

}  // namespace kv739::world
