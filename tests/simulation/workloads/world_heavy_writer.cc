#include "tests/simulation/workloads/world_heavy_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_requests.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

// A page holds one key in these worlds, and takes a few milliseconds.
constexpr size_t kHotKeys = 32;
constexpr uint64_t kRoundNanos = 40 * kMillisecond;
constexpr uint64_t kPutTimeoutNanos = 5 * kSecond;
// Limits the cost of a move that faults hold up.
constexpr uint64_t kMostNanosDuringFaults = 3 * kSecond;
constexpr uint64_t kMostNanosAfterFaults = 20 * kSecond;

}  // namespace

void HeavyWriter::Act() {
  if (began_at_ == 0) Begin();
}

void HeavyWriter::BeginCalm() {
  from_.reset();
  Begin();
}

std::string HeavyWriter::Unfinished() const {
  return ticking_ ? absl::StrCat("slot ", slot_,
                                 " does not move while it is being written")
                  : "";
}

void HeavyWriter::Begin() {
  slot_ = world_->SlotOf(PutKey(0));
  for (uint64_t i = 0; keys_.size() < kHotKeys; ++i) {
    std::string key = absl::StrCat(kFillerPrefix, i);
    if (world_->SlotOf(key) == slot_) keys_[std::move(key)] = 0;
  }
  began_at_ = requested_at_ = world_->now();
  if (!std::exchange(ticking_, true)) Tick();
}

void HeavyWriter::Tick() {
  const uint64_t now = world_->now();
  if (const auto map = world_->NewestMap()) {
    const raft::GroupId owner = map->OwnerOf(slot_);
    if (!from_) from_ = owner;
    const auto to = absl::c_find_if(map->groups, [&](const auto& group) {
      return group.id != owner && group.state == kv::GroupState::kServing;
    });
    const bool moved = owner != *from_;
    world_->result().heavy_moves += moved ? 1 : 0;
    if (moved || to == map->groups.end() ||
        (!world_->calm() && now - began_at_ > kMostNanosDuringFaults)) {
      ticking_ = false;
      return;
    }
    if (now - began_at_ > kMostNanosAfterFaults) {
      return world_->checks().Fail(absl::StrCat("P15 ", Unfinished()));
    }
    // Rejected while the slot is in a move; repeats one that was aborted.
    if (now - requested_at_ >= kSecond / 2) {
      requested_at_ = now;
      world_->journal().Note("operator moves", slot_, 1, to->id.value());
      ProposeChange(world_, kv::StartMove{{slot_}, to->id});
    }
    // After the request, which would always find a tiny queue full.
    Write(owner);
  }
  world_->queue().Add(now + kRoundNanos, [this] { Tick(); });
}

void HeavyWriter::Write(raft::GroupId owner) {
  SimServer* const leader = world_->LeaderOf(owner);
  if (leader == nullptr) return;
  std::vector<std::string> keys;
  for (auto& [key, next] : keys_) {
    if (next > world_->now()) continue;
    next = world_->now() + kPutTimeoutNanos;
    keys.push_back(key);
  }
  if (keys.empty()) return;
  PutDirectly(leader, std::move(keys), absl::StrCat(world_->now()),
              [this](const std::string& key) { keys_[key] = 0; });
}

}  // namespace kv739::world
