#include "server/host/size_meter.h"

#include <algorithm>
#include <atomic>
#include <ctime>
#include <utility>
#include <vector>

#include "server/log/logging.h"

namespace kv739::server {
namespace {

// Each view closes a generation of the write buffer, so views must be rare.
constexpr uint64_t kSizeRoundEveryNanos = 500'000'000;
// An estimate is renewed only this often.
constexpr uint64_t kSizeEstimateEveryNanos = 10'000'000'000;
// So is a larger replica while it keeps changing: counting slows its writes.
constexpr uint64_t kSizeCheapKeys = 2'000;
constexpr uint64_t kSizeSettleNanos = 200'000'000;
// After this time a round leaves its other groups to the next one.
constexpr uint64_t kSizeRoundNanos = 100'000'000;
// The pause after a round is the longer of these multiples. The duration alone
// would be a poor measure on a host whose cores are busy.
constexpr uint64_t kSizePausePerCpuTime = 100;
constexpr uint64_t kSizePausePerDuration = 10;
constexpr uint64_t kSizeOutdatedNanos = 3'000'000'000;
// Pauses of this length in all may be put off, so that a single slow round does
// not delay the next one.
constexpr uint64_t kSizeCreditNanos = 10'000'000'000;

uint64_t ThreadCpuNanos() {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return static_cast<uint64_t>(used.tv_sec * 1'000'000'000 + used.tv_nsec);
}

}  // namespace

// The background has it until `done`. It may outlive the meter.
struct SizeMeter::Round {
  struct Item {
    raft::GroupId group;
    std::shared_ptr<const kv::SlotTable> slots;
    uint64_t work = kv::kSizeWork;
    std::optional<absl::StatusOr<kv::DataSize>> size = {};  // none: not reached
  };

  void Run(const kv::Engine& engine, const Clock& clock) {
    began_nanos = clock.MonotonicNanos();
    const uint64_t cpu_before = ThreadCpuNanos();
    uint64_t nanos = 0;
    const std::unique_ptr<kv::View> view = engine.NewView();
    for (Item& item : items) {
      if (cancelled || nanos >= kSizeRoundNanos) break;
      item.size =
          kv::MeasureDataSize(*view, item.group, item.slots.get(), item.work);
      nanos = clock.MonotonicNanos() - began_nanos;
    }
    pause_nanos =
        std::max(kSizePausePerCpuTime * (ThreadCpuNanos() - cpu_before),
                 kSizePausePerDuration * nanos);
    done = true;
  }

  std::vector<Item> items;
  uint64_t began_nanos = 0;
  uint64_t pause_nanos = 0;
  std::atomic<bool> cancelled{false};
  std::atomic<bool> done{false};
};

bool SizeMeter::Group::IsBusy(uint64_t now_nanos) const {
  return now_nanos < applied_nanos + kSizeSettleNanos;
}

SizeMeter::~SizeMeter() {
  if (round_ != nullptr) round_->cancelled = true;
}

void SizeMeter::Note(raft::GroupId group, const kv::StateMachine& machine,
                     uint64_t now_nanos) {
  if (background_ == nullptr) return;
  const auto [found, is_new] = groups_.try_emplace(group);
  Group& known = found->second;
  if (!is_new && known.applied == machine.applied().index) return;
  known.applied = machine.applied().index;
  known.applied_nanos = now_nanos;
  known.slots = machine.slots();
  known.changed = any_changed_ = true;
  if (!known.outdated_nanos) known.outdated_nanos = now_nanos;
}

void SizeMeter::Tick(uint64_t now_nanos) {
  if (round_ != nullptr) {
    if (!round_->done) return;
    FinishRound(*std::exchange(round_, nullptr), now_nanos);
  }
  if (any_changed_ && now_nanos >= looked_nanos_ + kSizeRoundEveryNanos &&
      now_nanos + kSizeCreditNanos >= paid_nanos_) {
    StartRound(now_nanos);
  }
}

void SizeMeter::StartRound(uint64_t now_nanos) {
  looked_nanos_ = now_nanos;
  any_changed_ = false;
  std::vector<std::pair<uint64_t, raft::GroupId>> due;
  for (const auto& [id, group] : groups_) {
    if (!group.changed) continue;
    const bool busy = group.IsBusy(now_nanos);
    if (group.size &&
        (!group.size->exact || (busy && group.size->keys > kSizeCheapKeys)) &&
        now_nanos < group.measured_nanos + kSizeEstimateEveryNanos) {
      any_changed_ = true;
    } else {
      due.emplace_back(group.measured_nanos, id);
    }
  }
  if (due.empty()) return;
  std::sort(due.begin(), due.end());  // the oldest size first
  round_ = std::make_shared<Round>();
  round_->items.reserve(due.size());
  for (const auto& [measured_nanos, id] : due) {
    Group& group = groups_[id];
    const uint64_t work = group.size && group.IsBusy(now_nanos)
                              ? kv::SizeWorkWhileWritten(*group.size)
                              : kv::kSizeWork;
    // A small sample is followed by a full one when the writes have ended.
    group.changed = work < kv::kSizeWork;
    any_changed_ = any_changed_ || group.changed;
    round_->items.push_back({id, group.slots, work});
  }
  background_->Run([round = round_, engine = engine_, clock = clock_] {
    round->Run(*engine, *clock);
  });
}

void SizeMeter::FinishRound(const Round& round, uint64_t now_nanos) {
  paid_nanos_ = std::max(paid_nanos_, now_nanos) + round.pause_nanos;
  for (const Round::Item& item : round.items) {
    const auto found = groups_.find(item.group);
    if (found == groups_.end()) continue;
    Group& group = found->second;
    if (!item.size) {
      group.changed = any_changed_ = true;
      continue;
    }
    group.measured_nanos = round.began_nanos;
    group.outdated_nanos.reset();
    if (group.changed) group.outdated_nanos = round.began_nanos;
    if (item.size->ok()) {
      group.size = **item.size;
    } else {
      // Reads and consistency checks report and repair corruption.
      group.size.reset();
      LogDebug(item.group,
               ": cannot count keys: ", item.size->status().message());
    }
  }
}

std::optional<SizeStats> SizeMeter::SizeOf(raft::GroupId group,
                                           uint64_t now_nanos) const {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return std::nullopt;
  const Group& known = found->second;
  if (!known.size) return std::nullopt;
  const bool outdated =
      now_nanos > known.outdated_nanos.value_or(now_nanos) + kSizeOutdatedNanos;
  return SizeStats{known.size->keys, known.size->bytes,
                   known.size->exact && !outdated,
                   (now_nanos - known.measured_nanos) / 1'000'000};
}

}  // namespace kv739::server
