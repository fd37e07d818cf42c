#include "server/replica/expiry/sweep_task.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>

#include "kv/expiry/expiry_index.h"
#include "raft/probe.h"
#include "server/replica/background_scan.h"

namespace kv739::server {
namespace {

// The pause after a sweep is at least this many times its duration.
constexpr uint64_t kPausePerSweep = 100;

class SweepTask final : public ReplicaTask {
 public:
  explicit SweepTask(TaskContext context) : context_(context) {}

  void Tick() override { scan_.Continue(); }
  void OnRoleChanged(bool /*leads*/) override {
    from_.reset();
    swept_version_ = 0;
  }
  void Stop() override { scan_.Stop(); }

 private:
  void Step() {
    const kv::StateMachine& machine = context_.machine();
    const bool has_expiries = machine.clock().has_expiries;
    if (machine.level() < kv::kGroupLevel) {
      if (has_expiries || machine.feed().subscribed() ||
          machine.session_bytes() > kv::kMaxBytesOfSession) {
        next_sweep_ = context_.now();
        Propose(kv::RaiseGroupLevel{kv::kGroupLevel}, 1);
      }
      return;
    }
    if (!has_expiries || machine.slots() == nullptr) return;
    if (!from_ && IsDue()) {
      from_ = "";
      started_ = context_.now();
      swept_version_ = machine.last_version();
    }
    if (from_) Search();
  }

  bool IsDue() {
    const kv::Millis pause = context_.options().expiry_sweep_ms;
    if (!next_sweep_) next_sweep_ = context_.now() + pause;
    return context_.machine().last_version() != swept_version_ &&
           context_.now() >= (context_.turn().disk_low ? started_ + pause / 10
                                                       : *next_sweep_);
  }

  void Search() {
    scan_.set_pace(context_.turn().disk_low ? BackgroundScan::Pace::kUrgent
                                            : BackgroundScan::Pace::kNormal);
    auto from = std::make_shared<std::optional<std::string>>(from_);
    scan_.Read<kv::SweepExpiries>(
        [from, group = context_.group(),
         function =
             context_.machine().slots()->function](BackgroundScan::Step step) {
          return kv::FindStaleExpiries(*step.port.NewView(), group, function,
                                       from.get());
        },
        [this, from](const absl::StatusOr<kv::SweepExpiries>& found) {
          from_ = *from;
          OnFound(found);
        });
  }

  void OnFound(const absl::StatusOr<kv::SweepExpiries>& found) {
    const kv::Millis now = context_.now();
    next_sweep_ =
        now + std::max(context_.options().expiry_sweep_ms,
                       kPausePerSweep * (now - std::min(now, started_)));
    if (!found.ok() || found->keys.empty()) return;
    KV739_PROBE(server_sweeps_the_expiry_index);
    Propose(*found, found->keys.size());
  }

  void Propose(const kv::Control& entry, size_t weight) {
    scan_.Propose(entry, weight, [this] { swept_version_ = 0; });
  }

  TaskContext context_;
  BackgroundScan scan_{context_, BackgroundScan::Role::kLeader,
                       [this] { Step(); }};
  std::optional<std::string> from_;  // set during a sweep
  kv::Millis started_ = 0;
  kv::Version swept_version_ = 0;  // the group's last one at that time
  std::optional<kv::Millis> next_sweep_;
};

}  // namespace

const TaskType kSweepTask{NewTask<SweepTask>, std::nullopt, std::nullopt};

}  // namespace kv739::server
