// Runs and paces the steps of a task that reads a group in the background
// (docs/internals/threads.md, "Background scans").
//
// Threads: the replica's. Destroying a scan ends it and drops the result of its
// current step. Its own callbacks must not do that.
#ifndef KV739_SERVER_REPLICA_BACKGROUND_SCAN_H_
#define KV739_SERVER_REPLICA_BACKGROUND_SCAN_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "kv/survey/key_cursor.h"
#include "server/replica/replica_task.h"

namespace kv739::server {

class BackgroundScan {
 public:
  using Call = absl::AnyInvocable<void()>;
  // A leader's scan needs TaskContext::ready(), and ends with its term.
  enum class Role : uint8_t { kReplica, kLeader };
  // When the next step begins. After a failure it always waits for a tick.
  enum class Pace : uint8_t {
    kSlow,    // at the next tick: clients are busy on another server
    kNormal,  // at the next tick while clients are busy, and otherwise at once
    kUrgent,  // at once
    kInline,  // at once and on this thread, for a short step that clients await
  };
  struct Step {
    const TaskPort& port;
    kv::StepBudget budget;
  };

  // Whenever the scan is idle, `start` may call Read() or Propose().
  BackgroundScan(TaskContext context, Role role, Call start = nullptr)
      : context_(context), role_(role), start_(std::move(start)) {}
  BackgroundScan(BackgroundScan&&) = delete;

  // Begins a step unless one is in progress. Call it at every tick.
  void Continue();
  void Stop() { alive_ = nullptr; }
  bool busy() const { return in_step_ || job_ != nullptr; }
  void set_pace(Pace pace) { pace_ = pace; }

  // Calls `job` once in each step until it returns a result or an error, and
  // passes that to `then` with the loop owned. DATA_LOSS is reported as damage.
  template <typename Result>
  void Read(absl::AnyInvocable<absl::StatusOr<std::optional<Result>>(Step)> job,
            std::function<void(const absl::StatusOr<Result>&)> then) {
    Run([job = std::move(job), then](Step step) mutable -> Outcome {
      auto result = job(step);
      if (!result.ok())
        return {result.status(), std::bind_front(then, result.status())};
      if (!*result) return {};
      return {absl::OkStatus(), std::bind_front(then, **std::move(result))};
    });
  }
  // The next step waits for this entry.
  void Propose(const kv::Control& entry, size_t weight, Call on_failure = {});

 private:
  struct Outcome {
    absl::Status status;
    Call then;  // null: the job needs another step
  };
  using Job = absl::AnyInvocable<Outcome(Step)>;

  bool YieldsToClients() const;
  bool MayRunIn(raft::Term term) const;
  void Run(Job job);
  void EndStep(Outcome outcome);

  TaskContext context_;
  const Role role_;
  Call start_;
  Job job_;          // between its steps
  raft::Term term_;  // in which the last step began
  Pace pace_ = Pace::kNormal;
  bool in_step_ = false;
  std::shared_ptr<void> alive_ = std::make_shared<char>();
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REPLICA_BACKGROUND_SCAN_H_
