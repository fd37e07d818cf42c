#include "server/replica/background_scan.h"

namespace kv739::server {

bool BackgroundScan::YieldsToClients() const {
  return pace_ == Pace::kSlow ||
         (pace_ == Pace::kNormal && context_.turn().clients_busy);
}

bool BackgroundScan::MayRunIn(raft::Term term) const {
  return role_ == Role::kReplica ||
         (context_.ready() && context_.core().term() == term);
}

void BackgroundScan::Continue() {
  if (in_step_ || alive_ == nullptr) return;
  Job job = std::exchange(job_, nullptr);
  if (job && MayRunIn(term_)) return Run(std::move(job));
  if (start_ && MayRunIn(context_.core().term())) start_();
}

void BackgroundScan::Run(Job job) {
  constexpr kv::StepBudget kSmallStep{.keys = 4096, .bytes = 1 << 20};
  constexpr kv::StepBudget kLargeStep{.keys = 65536, .bytes = 16 << 20};
  in_step_ = true;
  term_ = context_.core().term();
  auto end = [this, alive = std::weak_ptr(alive_), context = context_](
                 Job rest, Outcome outcome) mutable {
    if (absl::IsDataLoss(outcome.status)) {
      context.OnDamage(outcome.status.message());
    }
    if (alive.expired()) return;
    job_ = std::move(rest);
    EndStep(MayRunIn(term_) ? std::move(outcome) : Outcome());
  };
  context_.Run(pace_ == Pace::kInline ? TaskPort::Priority::kUrgent
                                      : TaskPort::Priority::kBackground,
               [job = std::move(job), end,
                budget = YieldsToClients() ? kSmallStep : kLargeStep](
                   const TaskPort& port) mutable {
                 Outcome outcome = job({port, budget});
                 if (outcome.then) job = nullptr;  // frees its view
                 port.Post([end, job = std::move(job),
                            outcome = std::move(outcome)]() mutable {
                   end(std::move(job), std::move(outcome));
                 });
               });
}

void BackgroundScan::Propose(const kv::Control& entry, size_t weight,
                             Call on_failure) {
  in_step_ = true;
  context_.Propose(
      entry, static_cast<uint32_t>(weight),
      [this, alive = std::weak_ptr(alive_),
       on_failure = std::move(on_failure)](const kv::Result& result) mutable {
        if (alive.expired()) return;
        if (result.ok()) return EndStep({});
        EndStep({absl::AbortedError(result.message), std::move(on_failure)});
      });
}

void BackgroundScan::EndStep(Outcome outcome) {
  in_step_ = false;
  if (outcome.then) outcome.then();
  if (outcome.status.ok() && !YieldsToClients()) Continue();
}

}  // namespace kv739::server
