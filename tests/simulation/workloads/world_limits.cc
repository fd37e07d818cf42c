#include "tests/simulation/workloads/world_limits.h"

#include <array>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class RateLimits final : public Workload {
 public:
  RateLimits(World* world, uint64_t seed) : Workload(world, seed, "P56") {
    running_ = 0;
  }

  // It never stops, because a restore may bring back a namespace with limits.
  void Start() override {
    After(random_.Between(20, world_->calm() ? 100 : 500) * kMillisecond,
          [this] {
            if (const auto map = world_->NewestMap()) {
              world_->calm() ? LiftAll(*map) : ChangeOne(*map);
            }
            Start();
          });
  }

 private:
  void ChangeOne(const kv::ClusterMap& map) {
    constexpr std::array<absl::string_view, 4> kPrefixes = {
        "put", "append", kApplicationPrefix, kWorkloadPrefix};
    constexpr std::array<uint64_t, 5> kKeys = {0, 1, 3, 10, 50};
    constexpr std::array<uint64_t, 5> kBytes = {0, 0, 100, 2'000, 50'000};
    const uint64_t lot = random_.Below(kPrefixes.size());
    const kv::Usage limits = {kKeys[random_.Below(kKeys.size())],
                              kBytes[random_.Below(kBytes.size())]};
    world_->journal().Note("operator sets limits", lot, limits.keys,
                           limits.bytes);
    for (const kv::Namespace& one : map.namespaces) {
      if (kv::PrefixesOverlap(one.prefix, kPrefixes[lot]))
        return Set(one, limits);
    }
    ProposeChange(world_,
                  kv::AddNamespace{{.name = absl::StrCat("limited", lot),
                                    .prefix = std::string(kPrefixes[lot]),
                                    .max_per_second = limits}});
  }
  void LiftAll(const kv::ClusterMap& map) {
    for (const kv::Namespace& one : map.namespaces) {
      if (one.HasLimit()) Set(one, {});
    }
  }
  void Set(const kv::Namespace& one, kv::Usage limits) {
    ProposeChange(world_,
                  kv::ChangeNamespace{.name = one.name,
                                      .max_keys_per_second = limits.keys,
                                      .max_bytes_per_second = limits.bytes});
  }
};

bool MustPassAnyLimit(const kv::Request& request) {
  using enum kv::Action;
  return request.action == kTouch || request.action == kWatch ||
         request.action == kQueue || request.action == kOpenSession ||
         (request.action == kDelete && request.IsConditional());
}

}  // namespace

std::unique_ptr<Workload> NewRateLimits(World* world, uint64_t seed) {
  return std::make_unique<RateLimits>(world, seed);
}

void ApplyRateLimits(World* world, SimServer* server,
                     std::vector<server::Operation>* operations) {
  server::NamespaceAccounts& accounts = server->accounts();
  if (!accounts.any()) return;
  server::NamespaceAccounts::Hint hint;
  std::erase_if(*operations, [&](server::Operation& operation) {
    std::optional<kv::Result> rejection = accounts.Admit(
        &operation, /*may_reject=*/true, operation.start_nanos, &hint);
    if (!rejection) return false;
    ++world->result().over_limit;
    if (MustPassAnyLimit(operation)) {
      world->checks().Fail(absl::StrCat("P56 a limit rejects a ",
                                        operation.row().name, " of ",
                                        operation.key));
    }
    operation.sink->Deliver(*std::move(rejection));
    operation.sink->Flush();
    return true;
  });
}

}  // namespace kv739::world
