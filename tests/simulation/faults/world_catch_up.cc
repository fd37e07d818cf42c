#include "tests/simulation/faults/world_catch_up.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/machine/sim_streams.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// The follower receives about 0.7 MB/s, of its snapshot and of the log.
class CatchUp : public Workload {
 public:
  CatchUp(World* world, uint64_t seed)
      : Workload(world, seed, "P49"),
        kind_(static_cast<Kind>(random_.Below(5))) {}

  void Start() override {
    After(3 * kSecond, [this] { Fill(); });
  }
  std::string Recover() override {
    return finished() ? "" : "the follower does not catch up";
  }

 private:
  enum class Kind : uint8_t { kSlowWriter, kFast, kFaster, kDies, kHangs };
  static constexpr uint64_t kStoredKeys = 700;
  static constexpr uint64_t kBytesOfValue = 4000;
  static constexpr uint64_t kStep = 50 * kMillisecond;
  // The snapshot has the values, and a little more.
  static constexpr uint64_t kBudget =
      4 * kCatchUpLogBytes + 2 * kStoredKeys * kBytesOfValue * 11 / 10;

  // In each step: 0.16, 0.4 or 2.4 MB/s.
  uint64_t Puts() const {
    return kind_ == Kind::kSlowWriter ? 2 : kind_ == Kind::kFast ? 5 : 30;
  }
  bool Fails() const { return kind_ == Kind::kDies || kind_ == Kind::kHangs; }

  void Put(SimServer* leader, uint64_t count) {
    std::vector<std::string> keys;
    for (uint64_t i = 0; i < count; ++i) {
      keys.push_back(absl::StrCat(kFillerPrefix, written_++ % kStoredKeys));
    }
    open_ += count;
    PutDirectly(leader, std::move(keys), std::string(kBytesOfValue, 'v'),
                [this, sent = world_->now()](const std::string&) {
                  --open_;
                  if (world_->now() - sent > kStep) delayed_at_ = sent;
                });
  }

  // The follower is down meanwhile.
  void Fill() {
    SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
    if (leader == nullptr) return Fail("the group has no leader");
    if (follower_ == nullptr) {
      const auto& servers = world_->servers();
      follower_ = servers[(leader->index() + 1) % servers.size()].get();
      follower_->Crash(/*power_loss=*/false, /*down=*/0);
      return After(2 * kSecond, [this] { Fill(); });
    }
    if (written_ < kStoredKeys) {
      Put(leader, 20);
      return After(kStep, [this] { Fill(); });
    }
    After(2 * kSecond, [this] {
      SlowLinks(45 * kMillisecond);
      world_->streams().SlowDown(follower_);
      follower_->Start();
      began_at_ = world_->now();
      Write();
    });
  }

  void SlowLinks(uint64_t nanos) {
    for (const auto& other : world_->servers()) {
      world_->net().Slow(other->index(), follower_->index(), nanos);
      world_->net().Slow(follower_->index(), other->index(), nanos);
    }
  }

  void Write() {
    SimServer* const leader = world_->LeaderOf(kv::kDirectoryGroup);
    if (leader == nullptr) return Fail("the group has lost its leader");
    if (!given_up_) {
      offered_ += Puts();
      missed_ += open_;
      Put(leader, Puts() - open_);
    }
    Ask(leader, &leader_stats_);
    Ask(follower_, &follower_stats_);
    // A log that is given up is cut within a second.
    const uint64_t late = kind_ >= Kind::kFaster ? kSecond / kStep * Puts() : 0;
    if (leader_stats_.log_bytes > kBudget + late * kBytesOfValue) {
      return Fail(absl::StrCat("the log has grown to ", leader_stats_.log_bytes,
                               " bytes"));
    }
    if (!leader_stats_.too_slow.empty() && !given_up_) OnTooSlow();
    if (follower_stats_.received.done > (given_up_ ? 2 : 1)) {
      return Fail("the follower has needed a second snapshot");
    }
    if (Fails() ? IsLeftBehind() : HasCaughtUp()) {
      SlowLinks(0);
      follower_->Resume();
      follower_->Start();
      running_ = 0;
      return;
    }
    After(kStep, [this] { Write(); });
  }

  static void Ask(SimServer* server, server::ReplicaStats* stats) {
    if (!server->running() || server->paused()) return;
    server->Deliver([server, stats] {
      server->host()->CollectStats([stats](server::HostStats all) {
        if (!all.replicas.empty()) *stats = std::move(all.replicas.front());
      });
    });
  }

  void OnTooSlow() {
    given_up_ = true;
    if (kind_ < Kind::kFaster) {
      return Fail("a follower that is faster than the writer is too slow");
    }
    if (delayed_at_ <= began_at_) Fail("the writer was never slowed");
    if (4 * missed_ > offered_) {
      Fail(absl::StrCat("the follower has cost the writer ", missed_, " of ",
                        offered_, " puts"));
    }
  }

  bool HasCaughtUp() {
    if (kind_ == Kind::kSlowWriter && delayed_at_ > began_at_) {
      Fail("a slow writer was delayed");
    }
    // It lacks no more than its window.
    if (follower_stats_.received.done == 0 || !leader_stats_.too_slow.empty() ||
        follower_stats_.core.applied + Puts() * 4 <
            leader_stats_.core.applied) {
      return false;
    }
    if (kind_ == Kind::kFaster && !given_up_) {
      Fail("the writer was slowed to the follower's rate");
    }
    world_->result().slowed_writers += delayed_at_ > began_at_ ? 1 : 0;
    return true;
  }

  bool IsLeftBehind() {
    const uint64_t now = world_->now();
    if (failed_at_ == 0 && delayed_at_ > began_at_) {
      failed_at_ = now;
      if (kind_ == Kind::kHangs) follower_->Pause(3600 * kSecond);
      if (kind_ == Kind::kDies) follower_->Crash(false, 0);
    }
    if (failed_at_ == 0) return false;
    if (delayed_at_ > failed_at_ + 2 * kSecond) {
      Fail("a follower that receives nothing slows the writer");
    }
    return now > failed_at_ + 3 * kSecond &&
           leader_stats_.log_bytes < 4 * kCatchUpLogBytes;
  }

  const Kind kind_;
  SimServer* follower_ = nullptr;
  server::ReplicaStats leader_stats_;
  server::ReplicaStats follower_stats_;
  uint64_t written_ = 0;
  uint64_t open_ = 0;
  uint64_t offered_ = 0;   // puts that the writer would send without any delay
  uint64_t missed_ = 0;    // of them
  bool given_up_ = false;  // the follower is too slow, and the writer has ended
  uint64_t began_at_ = 0;  // the follower's return
  uint64_t delayed_at_ = 0;  // when the last delayed put was sent
  uint64_t failed_at_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewCatchUp(World* world, uint64_t seed) {
  return std::make_unique<CatchUp>(world, seed);
}

}  // namespace kv739::world
