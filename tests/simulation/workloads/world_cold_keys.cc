#include "tests/simulation/workloads/world_cold_keys.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/transaction.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class ColdKeyUsers : public Workload {
 public:
  ColdKeyUsers(World* world, uint64_t seed) : Workload(world, seed, "P48") {}

  void Start() override {
    running_ = 2;
    After(5 * kSecond, [this] {  // the cluster has formed
      term_ = Term();
      Transact();
      Probe();
    });
  }

 private:
  static constexpr uint64_t kLongestWait = 500 * kMillisecond;
  static constexpr kv::Millis kTtlMs = 1'500;

  // Several groups hand over to balance their leaders.
  uint64_t Term() {
    const SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
    if (world_->NewestMap()->groups.size() > 1 || leader == nullptr) return 0;
    return leader->Seen(kv::kDirectoryGroup)->term.value();
  }

  void DropCaches() {
    for (const auto& server : world_->servers()) server->DropCaches(kColdMark);
  }

  kv::Transaction DrawTransaction() {
    using enum kv::Action;
    constexpr kv::Action kActions[] = {kGet, kPut, kPut, kDelete};
    kv::Step step{kActions[random_.Below(std::size(kActions))]};
    if (step.action == kPut && random_.Chance(1, 3)) {
      step.options.Set(kv::Option::kBlind);
    } else if (step.action == kPut) {
      step.options.Set(kv::Option::kTtl, kTtlMs);
    }
    kv::Transaction transaction;
    // Each group gets enough to outlast an election timeout.
    const size_t groups = world_->NewestMap()->groups.size();
    for (size_t n = 0; n < 1'000 * groups; ++n) {
      step.key = absl::StrCat(kFillerPrefix, kColdMark, n);
      transaction.branches[kv::kThen].push_back(step);
    }
    return transaction;
  }

  void Transact() {
    if (stopping_) {
      --running_;
      return;
    }
    DropCaches();
    DrawClient()->Execute(
        *kv::TransactionRequest(DrawTransaction(), kv::Extend()), nullptr,
        [this](const kv::Result& result) {
          if (!result.ok()) return Fail("a transaction: " + result.message);
          ++world_->result().cold_transactions;
          After(kSecond, [this] { DropCaches(); });  // before the keys expire
          After(4 * kSecond, [this] { Transact(); });
        });
  }

  void Probe() {
    if (stopping_) {
      --running_;
      return;
    }
    if (Term() != term_) return Fail("the group has had an election");
    const auto action =
        random_.Chance(1, 2) ? kv::Action::kPut : kv::Action::kGet;
    DrawClient()->Execute(
        {{action, absl::StrCat(kFillerPrefix, "small/", random_.Below(8))}},
        nullptr, [this, began = world_->now()](const kv::Result& result) {
          const uint64_t waited = world_->now() - began;
          if (!result.ok() || waited > kLongestWait) {
            return Fail(absl::StrCat("a small request has waited ",
                                     waited / kMillisecond, " ms ",
                                     result.message));
          }
          After(50 * kMillisecond, [this] { Probe(); });
        });
  }

  uint64_t term_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewColdKeys(World* world, uint64_t seed) {
  return std::make_unique<ColdKeyUsers>(world, seed);
}

}  // namespace kv739::world
