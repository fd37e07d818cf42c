#include "tests/simulation/workloads/world_overload.h"

#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/format/command.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class Overload : public Workload {
 public:
  Overload(World* world, uint64_t seed)
      : Workload(world, seed, "P53"),
        stalls_(random_.Chance(1, 2)),
        value_bytes_(random_.Chance(1, 4) ? 10'000 : 4'000),
        percent_(stalls_                ? 60
                 : random_.Chance(1, 2) ? 200
                                        : 1000) {}

  void Start() override {
    After(4 * kSecond, [this] {  // the cluster has formed
      began_at_ = world_->now();
      Limit(kLinkBytes);
      if (stalls_) {
        After(3 * kSecond, [this] { Limit(kLinkBytes / 10); });
        After(7 * kSecond, [this] { Limit(kLinkBytes); });
      }
      Offer();
      After(kCountFrom, [this] { Probe(kv::Action::kGet); });
      After(kCountFrom, [this] { Probe(kv::Action::kTouch); });
      After(kLoadNanos - kSecond, [this] { CheckReport(); });
      After(kLoadNanos + 3 * kSecond, [this] { Probe(kv::Action::kPut); });
      After(kLoadNanos + 6 * kSecond, [this] { CheckCounts(); });
    });
  }

  void OnWrite(const SimServer& server, const wal::GroupWrite& write) override {
    const SeenReplica* const seen = server.Seen(write.group);
    if (began_at_ == 0 || world_->calm() || seen == nullptr || !seen->leader) {
      return;
    }
    for (const raft::Entry& entry : write.entries) {
      terms_.insert(entry.term);
      const auto command = kv::DecodeCommand(*entry.data);
      if (!command.ok() || command->session == 0) continue;
      raft::Index& first =
          proposed_[{entry.term, command->session, command->sequence}];
      if (std::exchange(first, entry.index) > seen->commit) {
        return Fail("a write is proposed again before it is committed");
      }
    }
  }

 private:
  static constexpr uint64_t kLinkBytes = 400'000;
  // The writes that begin in this part of the load are counted.
  static constexpr uint64_t kCountFrom = 14 * kSecond;
  static constexpr uint64_t kLoadNanos = 22 * kSecond;
  static constexpr uint64_t kQuickNanos = 400 * kMillisecond;

  // Writes in a second; an entry and its messages take some bytes too.
  uint64_t Capacity() const { return kLinkBytes / (value_bytes_ + 250); }
  uint64_t Elapsed() const { return world_->now() - began_at_; }
  bool Counts() const {
    return Elapsed() >= kCountFrom && Elapsed() < kLoadNanos;
  }

  void Limit(uint64_t bytes_per_s) {
    world_->net().LimitAll(bytes_per_s, 60 * kSecond);
  }

  void Offer() {
    if (Elapsed() >= kLoadNanos) return;
    const bool counts = Counts();
    offered_ += counts;
    DrawClient()->Execute(
        {{kv::Action::kPut, absl::StrCat(kFillerPrefix, random_.Below(8)),
          std::string(value_bytes_, 'v')}},
        nullptr, [this, counts](const kv::Result& result) {
          // Below the capacity each write must succeed; above it, the rate.
          succeeded_ += result.ok() && (stalls_ ? counts : Counts());
          unknown_ += counts && result.code == kv::Code::kUnknown;
        });
    After(kSecond * 100 / (Capacity() * percent_), [this] { Offer(); });
  }

  void Probe(kv::Action action) {
    if (Elapsed() >= kLoadNanos + 5 * kSecond) return;
    kv::Request request{{action, absl::StrCat(kFillerPrefix, "probe")}};
    if (action == kv::Action::kTouch) {
      request.options.Set(kv::Option::kTtl, 60'000);
    }
    DrawClient()->Execute(
        std::move(request), nullptr,
        [this, action, began = world_->now()](const kv::Result& result) {
          const uint64_t waited = world_->now() - began;
          if (!result.ok() || waited > kQuickNanos) {
            return Fail(absl::StrCat("a ", kv::RowOf(action).name, " took ",
                                     waited / kMillisecond, " ms ",
                                     result.message));
          }
          After(500 * kMillisecond, [this, action] { Probe(action); });
        });
  }

  void CheckReport() {
    SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
    if (world_->calm()) return;
    if (leader == nullptr) return Fail("the group has no leader");
    leader->Deliver([this, leader] {
      leader->host()->CollectStats([this](const server::HostStats& stats) {
        const server::Bottleneck limit = stats.replicas.front().overload;
        if (limit ==
            (stalls_ ? server::Bottleneck::kNone : server::Bottleneck::kLink)) {
          return;
        }
        Fail(absl::StrCat("the leader reports the limit ",
                          static_cast<int>(limit)));
      });
    });
  }

  void CheckCounts() {
    running_ = 0;
    if (world_->calm()) return;  // the run is too short
    ++world_->result().overloads;
    const uint64_t least =
        stalls_ ? offered_
                : Capacity() * (kLoadNanos - kCountFrom) / kSecond * 9 / 10;
    if (succeeded_ >= least && 100 * unknown_ < offered_ &&
        terms_.size() <= 2) {
      return;
    }
    Fail(absl::StrCat("at ", percent_, " % of the capacity, ", succeeded_,
                      " of ", offered_, " writes succeed instead of ", least,
                      ", ", unknown_, " are unknown, and there were ",
                      terms_.size(), " leaders"));
  }

  const bool stalls_;
  const uint64_t value_bytes_;
  const uint64_t percent_;  // of the capacity
  uint64_t began_at_ = 0;
  uint64_t offered_ = 0;
  uint64_t succeeded_ = 0;
  uint64_t unknown_ = 0;
  std::set<raft::Term> terms_;
  std::map<std::tuple<raft::Term, kv::SessionId, kv::Sequence>, raft::Index>
      proposed_;
};

}  // namespace

std::unique_ptr<Workload> NewOverload(World* world, uint64_t seed) {
  return std::make_unique<Overload>(world, seed);
}

}  // namespace kv739::world
