#include "tests/simulation/faults/world_tight_disks.h"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/records.h"
#include "server/replica/replica.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class TightDisks : public Workload {
 public:
  TightDisks(World* world, uint64_t seed)
      : Workload(world, seed, "P45"),
        has_other_program_(random_.Chance(1, 2)),
        value_bytes_(uint64_t{16 << 10} << random_.Below(4)),
        denies_writes_(random_.Chance(2, 3)) {}

  void Start() override {
    running_ = 0;
    After(3 * kSecond, [this] {
      Burst();
      Read();
      Watch();
      if (has_other_program_) Occupy();
      if (is_timed()) Restart();
    });
  }

  std::string Recover() override {
    if (recovered_) return "";
    if (!std::exchange(recovering_, true)) {
      for (const auto& server : world_->servers()) {
        server->space().LeaveFree(UINT64_MAX);
        server->space().Deny(0, 0, 0);
      }
      for (int n = 0; n < kKeys; n += 2) undeleted_.insert(n);
      for (int n = 0; n < kKeys; n += 2) DeleteForGood(n);
    }
    if (world_->NewestMap() == nullptr) return "no server runs";
    if (!undeleted_.empty()) {
      if (IsAnyReplicaEmpty()) EnlargeAndCompare();
      goals_.clear();  // they must include the deletes
      return "deletes do not succeed";
    }
    std::string lagging = EnlargeAndCompare();
    if (!lagging.empty()) return lagging;
    if (!std::exchange(probing_, true)) {
      Send({{kv::Action::kPut, Key(0), "v"}}, [this](const kv::Result& result) {
        probing_ = false;
        recovered_ = result.ok();
        if (!recovered_) return;
        for (const auto& server : world_->servers()) {
          server->space().EnlargeTo(uint64_t{1} << 40);
        }
      });
    }
    return "writes do not resume";
  }

 private:
  static constexpr int kKeys = 48;
  static constexpr uint64_t kReadNanos = 5 * kSecond;

  bool is_timed() const {
    return world_->profile().is_timed(Fault::kTightDisks);
  }

  static std::string Key(uint64_t n) { return absl::StrCat(kTightPrefix, n); }
  void Send(kv::Request request, std::function<void(kv::Result)> done) {
    DrawClient()->Execute(
        std::move(request), [](const client::WriteIdentity&) {},
        std::move(done));
  }

  kv::Step Renewal() {
    kv::Step step{kv::Action::kTouch, Key(random_.Below(kKeys))};
    step.options.Set(kv::Option::kTtl, random_.Between(5'000, 600'000));
    return step;
  }

  kv::Request Draw(uint64_t kind) {
    kv::Request request{{kv::Action::kDelete, Key(random_.Below(kKeys))}};
    if (kind < 4) {
      request.action = kind == 0 ? kv::Action::kAppend : kv::Action::kPut;
      request.value.assign(kind == 0 ? 10 : value_bytes_, 't');
    } else if (kind == 4) {
      request.options.Set(kv::Option::kIfVersion, 1);  // stores the value
    } else if (kind == 5 && random_.Chance(1, 2)) {
      request.options.Set(kv::Option::kBlind);
    } else if (kind == 6) {
      return {Renewal()};
    } else if (kind == 7) {
      kv::Transaction renewals;
      for (uint64_t n = random_.Below(4); n < kKeys; n += 4) {
        renewals.branches[kv::kThen].push_back(Renewal());
        renewals.branches[kv::kThen].back().key = Key(n);
      }
      return *kv::TransactionRequest(renewals);
    }
    return request;
  }

  void Burst() {
    if (recovering_) return;
    const uint64_t kind = random_.Below(8);
    pending_ = kind == 7 ? 2 : random_.Between(1, 16);
    for (uint64_t n = pending_; n > 0; --n) {
      Send(Draw(kind), [this](const kv::Result& result) {
        world_->result().writes_on_full_disks += result.ok() && IsAnyFull();
        if (--pending_ == 0) Think(300, [this] { Burst(); });
      });
    }
  }

  bool IsAnyFull() const {
    return std::ranges::any_of(world_->servers(), [](const auto& server) {
      return server->space().ledger()->full();
    });
  }

  void Occupy() {
    if (recovering_) return;
    const bool all = random_.Chance(1, 2);
    const uint64_t left = random_.Chance(1, 3) ? UINT64_MAX
                          : random_.Chance(1, 2)
                              ? 0
                              : random_.Below(kTightReserveBytes);
    world_->journal().Note("another program leaves", left >> 10, all ? 1 : 0);
    for (const auto& server : world_->servers()) {
      if (!all && !random_.Chance(1, 4)) continue;
      server->space().LeaveFree(left);
      if (!denies_writes_) continue;
      constexpr uint64_t kPercents[] = {0, 0, 5, 50, 100};
      const int error = random_.Chance(1, 2) ? ENOSPC : EDQUOT;
      const uint64_t percent = kPercents[random_.Below(std::size(kPercents))];
      world_->journal().Note("a disk denies writes", server->index(), percent);
      server->space().Deny(error, percent, random_.Next());
    }
    After(random_.Between(500, 12'000) * kMillisecond, [this] { Occupy(); });
  }

  void Restart() {
    After(random_.Between(6'000, 12'000) * kMillisecond, [this] {
      if (world_->calm()) return;
      SimServer* const leader = world_->LeaderOf(GroupOfReads());
      if (leader != nullptr) leader->Crash(false, 100 * kMillisecond);
      Restart();
    });
  }

  raft::GroupId GroupOfReads() const {
    const auto map = world_->NewestMap();
    return map == nullptr ? kv::kDirectoryGroup
                          : map->OwnerOf(map->SlotOf(Key(1)));
  }

  void Read() {
    if (recovering_) return;
    if (read_at_ == 0) read_at_ = world_->now();
    Send({{kv::Action::kGet, Key(1)}}, [this](const kv::Result& result) {
      if (result.ok()) read_at_ = world_->now();
      After(200 * kMillisecond, [this] { Read(); });
    });
  }

  template <typename Visit>
  void ForEachReplica(raft::GroupId group, Visit visit) const {
    for (const auto& server : world_->servers()) {
      if (!server->running()) continue;
      server->host()->ForEachReplica([&](const server::Replica& replica) {
        if (replica.group() == group) visit(*server, replica);
      });
    }
  }

  // A server that has lost its data needs room for a snapshot before it can be
  // part of the majority that commits a delete.
  bool IsAnyReplicaEmpty() const {
    bool empty = false;
    for (const kv::GroupInfo& group : world_->NewestMap()->groups) {
      ForEachReplica(group.id, [&](SimServer&, const server::Replica& replica) {
        empty |= replica.core().last_index() == raft::Index();
      });
    }
    return empty;
  }

  bool MajorityLags() const {
    // How far each log is durable, and whether its disk is full.
    std::vector<std::pair<raft::Index, bool>> ends;
    raft::Index last;
    ForEachReplica(
        GroupOfReads(), [&](SimServer& server, const server::Replica& replica) {
          last = std::max(last, replica.core().last_index());
          ends.emplace_back(
              replica.core().Status().durable,
              server.space().ledger()->full() && !server.space().denies());
        });
    const auto lagging = std::ranges::count_if(
        ends, [&](const auto& end) { return end.second && end.first < last; });
    const auto map = world_->NewestMap();
    const kv::GroupInfo* group = map ? map->FindGroup(GroupOfReads()) : nullptr;
    const auto denying =
        std::ranges::count_if(world_->servers(), [&](const auto& server) {
          return server->space().denies() && group != nullptr &&
                 group->Concerns(server->id());
        });
    return 2 * (lagging + denying) >= std::ssize(ends);
  }

  void Watch() {
    if (recovered_) return;
    for (const auto& server : world_->servers()) {
      if (has_other_program_ || server->space().failures() == 0) continue;
      return Fail(absl::StrCat("b. an allocation of server ", server->index(),
                               " has failed"));
    }
    if (recovering_ || !is_timed() || MajorityLags()) {
      read_at_ = world_->now();
    }
    if (world_->now() > read_at_ + kReadNanos) {
      return Fail("d. a read has no answer" + world_->DescribeReplicas());
    }
    After(100 * kMillisecond, [this] { Watch(); });
  }

  void DeleteForGood(int n) {
    Send({{kv::Action::kDelete, Key(n)}}, [this, n](const kv::Result& result) {
      if (result.ok()) {
        undeleted_.erase(n);
      } else {
        After(200 * kMillisecond, [this, n] { DeleteForGood(n); });
      }
    });
  }

  // Makes every disk just large enough for its leaders' data. Returns which
  // replica is far behind, or "".
  std::string EnlargeAndCompare() {
    std::string lagging;
    std::vector<uint64_t> bytes(world_->servers().size());
    for (const kv::GroupInfo& group : world_->NewestMap()->groups) {
      SimServer* const leader = world_->LeaderOf(group.id);
      if (leader == nullptr) return "a group has no leader";
      const uint64_t live =
          leader->store()
              .NewView()
              ->Estimate(kv::GroupBegin(group.id), kv::GroupBegin(group.id + 1))
              .bytes;
      const raft::Index goal =
          goals_.try_emplace(group.id, leader->Seen(group.id)->commit)
              .first->second;
      ForEachReplica(group.id, [&](SimServer& server,
                                   const server::Replica& replica) {
        bytes[server.index()] += live + live / 4 + (512 << 10);  // and its WAL
        if (!group.Concerns(server.id()) || replica.applied() >= goal) return;
        lagging = absl::StrCat("server ", server.index(), " lags in group ",
                               group.id.value(), ": ", replica.Stats().fault);
      });
    }
    for (const auto& server : world_->servers()) {
      server->space().EnlargeTo(bytes[server->index()] +
                                kTightReserveBytes * 7 / 4);
    }
    return lagging;
  }

  const bool has_other_program_;
  const uint64_t value_bytes_;
  const bool denies_writes_;  // while the other program runs
  uint64_t pending_ = 0;
  uint64_t read_at_ = 0;
  bool recovering_ = false;
  bool probing_ = false;
  bool recovered_ = false;
  std::set<int> undeleted_;
  std::map<raft::GroupId, raft::Index> goals_;
};

}  // namespace

std::unique_ptr<Workload> NewTightDisks(World* world, uint64_t seed) {
  return std::make_unique<TightDisks>(world, seed);
}

}  // namespace kv739::world
