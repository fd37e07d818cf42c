#include "server/replica/expiry/sweep_task.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "kv/expiry/expiry_index.h"
#include "raft/probe.h"

namespace kv739::server {
namespace {

// The pause after a sweep is at least this many times its duration.
constexpr uint64_t kPausePerSweep = 100;

// One step in each tick: a search in the background, then at most one entry.
class SweepTask final : public ReplicaTask {
 public:
  explicit SweepTask(TaskContext context) : context_(context) {}

  void Tick() override {
    if (in_step_ || stopped_ || !context_.ready()) return;
    const kv::StateMachine& machine = context_.machine();
    const bool has_expiries = machine.clock().has_expiries;
    if (machine.level() < kv::kBudgetLevel) {
      if ((has_expiries || machine.feed().subscribed() ||
           machine.session_bytes() > kv::kMaxBytesOfSession) &&
          context_.map()->feature_level >= kv::kBudgetLevel) {
        next_sweep_ = context_.now();
        Propose(kv::RaiseGroupLevel{kv::kBudgetLevel}, 1);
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
  void Stop() override { stopped_ = true; }

 private:
  bool IsDue() {
    const kv::Millis pause = context_.options().expiry_sweep_ms;
    if (!next_sweep_) next_sweep_ = context_.now() + pause;
    return context_.machine().last_version() != swept_version_ &&
           context_.now() >= (context_.turn().disk_low ? started_ + pause / 10
                                                       : *next_sweep_);
  }

  void Search() {
    in_step_ = true;
    context_.Run(TaskPort::Priority::kBackground,
                 [this, group = context_.group(), from = from_,
                  function = context_.machine().slots()->function](
                     const TaskPort& port) mutable {
                   auto found = kv::FindStaleExpiries(*port.NewView(), group,
                                                      function, &from);
                   port.Post([this, from, found = std::move(found)] {
                     from_ = from;
                     OnFound(found);
                   });
                 });
  }

  void OnFound(const absl::StatusOr<kv::SweepExpiries>& found) {
    in_step_ = false;
    if (absl::IsDataLoss(found.status())) {
      context_.OnDamage(found.status().message());
    }
    if (stopped_ || !context_.ready()) {
      from_.reset();
      return;
    }
    const kv::Millis now = context_.now();
    next_sweep_ =
        now + std::max(context_.options().expiry_sweep_ms,
                       kPausePerSweep * (now - std::min(now, started_)));
    if (!found.ok() || found->keys.empty()) return;
    KV739_PROBE(server_sweeps_the_expiry_index);
    Propose(*found, static_cast<uint32_t>(found->keys.size()));
  }

  void OnRoleChanged(bool /*leads*/) override {
    from_.reset();
    swept_version_ = 0;
  }

  void Propose(const kv::Control& entry, uint32_t weight) {
    in_step_ = true;
    context_.Propose(entry, weight, [this](const kv::Result& result) {
      in_step_ = false;
      if (!result.ok()) swept_version_ = 0;
    });
  }

  TaskContext context_;
  bool in_step_ = false;
  bool stopped_ = false;
  std::optional<std::string> from_;  // set during a sweep
  kv::Millis started_ = 0;
  kv::Version swept_version_ = 0;  // the group's last one at that time
  std::optional<kv::Millis> next_sweep_;
};

}  // namespace

const TaskType kSweepTask{NewTask<SweepTask>, std::nullopt, std::nullopt};

}  // namespace kv739::server
