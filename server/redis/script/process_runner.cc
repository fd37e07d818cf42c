#include "server/redis/script/process_runner.h"

#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/log_privacy.h"
#include "server/log/logging.h"
#include "server/redis/script/shebang.h"

namespace kv739::redis {
namespace {

constexpr absl::Duration kProcessStartTime = absl::Seconds(10);
// What a process may keep between batches: twice its cache of scripts. jemalloc
// returns no freed memory while a process is idle, so a larger one is ended.
constexpr uint64_t kMaxKeptBytes = 24 << 20;

// At debug level, since it may contain values and comes again with each rerun.
void LogForScript(absl::string_view text) {
  if (kv::keys_hidden_from_logs) return;
  static server::LogLimit limit(1, server::Clock::Real(), /*burst=*/100);
  limit.Log(server::LogLevel::kDebug, "redis.log: ", Excerpt(text));
}

absl::Status ReportProcessFailure(absl::string_view what) {
  static server::LogLimit limit(60);
  limit.Log(server::LogLevel::kWarn, server::EventType::kServer, what);
  return absl::InternalError(absl::StrCat("ERR ", what));
}

}  // namespace

// A ScriptChannel::MayWait. It counts the CPU time of the process, so a busy
// host only makes a script slow. A process that does not run at all uses it up
// at a tenth of that speed.
class ProcessRunner::TimeBudget {
 public:
  TimeBudget(absl::Duration time, const LuaProcess* process,
             const std::atomic<bool>* stopping)
      : time_(time), left_(time), process_(process), stopping_(stopping) {}

  bool operator()() const {
    // Most scripts end before the first reading, which is a system call.
    constexpr absl::Duration kShortestStep = absl::Milliseconds(2);
    // After a longer step the server was suspended, which is not the script's
    // fault.
    constexpr absl::Duration kLongestStep = absl::Milliseconds(200);
    const absl::Duration step =
        absl::FromChrono(std::chrono::steady_clock::now() - last_);
    if (step >= kShortestStep) {
      const absl::Duration cpu = process_->CpuTime();
      left_ -=
          std::max(cpu - cpu_.value_or(cpu), std::min(step, kLongestStep) / 10);
      cpu_ = cpu;
      last_ = std::chrono::steady_clock::now();
    }
    return !spent() && !*stopping_;
  }
  void SkipWait(std::chrono::steady_clock::time_point since) const {
    last_ += std::chrono::steady_clock::now() - since;
  }
  void Restart() const {
    last_ = std::chrono::steady_clock::now();
    left_ = time_;
    cpu_.reset();
  }
  bool spent() const { return left_ <= absl::ZeroDuration(); }

 private:
  const absl::Duration time_;
  // absl::FunctionRef calls only const functions.
  mutable absl::Duration left_;
  mutable std::optional<absl::Duration> cpu_;
  mutable std::chrono::steady_clock::time_point last_ =
      std::chrono::steady_clock::now();
  const LuaProcess* const process_;
  const std::atomic<bool>* const stopping_;
};

absl::Status ProcessRunner::Evaluate(absl::string_view request, Handler handler,
                                     absl::FunctionRef<bool()> may_run) {
  return Exchange(ScriptMessage::Kind::kEvaluate, request, handler, may_run);
}

bool ProcessRunner::Await(const server::Notification& done) {
  while (!done.WaitForNotificationWithTimeout(absl::Milliseconds(50))) {
    if (*stopping_) return false;
  }
  return true;
}

absl::Status ProcessRunner::Compile(const Script& script) {
  const absl::StatusOr<ScriptSource> source = ParseShebang(script.body);
  if (!source.ok()) return source.status();
  std::string error;
  absl::Status status = Exchange(
      ScriptMessage::Kind::kCompile, source->code,
      [&error](ScriptMessage::Kind kind,
               absl::string_view payload) -> std::optional<std::string> {
        if (kind != ScriptMessage::Kind::kDone) return std::nullopt;
        return error = std::string(payload);
      },
      [] { return true; });
  if (!status.ok() || error.empty()) return status;
  return absl::InvalidArgumentError(error);
}

absl::Status ProcessRunner::StartProcess() {
  if (!limits_.enabled) {
    return absl::FailedPreconditionError(
        "ERR scripts are disabled on this server; see redis.scripts");
  }
  auto started = LuaProcess::Start(limits_);
  if (!started.ok()) {
    return ReportProcessFailure(absl::StrCat(
        "cannot start a process for scripts: ", started.status().message(),
        "; check that /proc is mounted, and the limits on processes and open "
        "files"));
  }
  process_ = *std::move(started);
  const TimeBudget budget(kProcessStartTime / 10, process_.get(), stopping_);
  const std::optional<ScriptMessage> ready =
      process_->channel().Receive(kMaxReplyBytes, budget);
  if (budget.spent()) {
    process_.reset();
    return ReportProcessFailure(
        absl::StrCat("the process that runs scripts did not start within ",
                     absl::FormatDuration(kProcessStartTime),
                     "; the server may lack CPU or memory"));
  }
  if (!ready || ready->kind != ScriptMessage::Kind::kReady) {
    return Abandon(false);
  }
  initial_bytes_ = process_->PrivateBytes();
  if (ready->payload.empty()) return absl::OkStatus();
  const std::string reason = Excerpt(ready->payload);
  process_.reset();
  return ReportProcessFailure(absl::StrCat(
      "scripts are disabled because their process cannot be confined (", reason,
      "); run the server where it may install seccomp filters"));
}

absl::Status ProcessRunner::Exchange(ScriptMessage::Kind kind,
                                     absl::string_view request, Handler handler,
                                     absl::FunctionRef<bool()> may_run) {
  const bool is_new = process_ == nullptr;
  if (is_new) {
    if (absl::Status s = StartProcess(); !s.ok()) return s;
  }
  affinity_.Bind(process_->pid());
  const TimeBudget budget(limits_.time, process_.get(), stopping_);
  if (process_->channel().Send(kind, request, budget)) {
    return AwaitDone(budget, handler, may_run);
  }
  if (is_new || budget.spent() || *stopping_) return Abandon(budget.spent());
  process_.reset();  // it has ended while it was idle
  return Exchange(kind, request, handler, may_run);
}

absl::Status ProcessRunner::AwaitDone(const TimeBudget& budget, Handler handler,
                                      absl::FunctionRef<bool()> may_run) {
  using Kind = ScriptMessage::Kind;
  ScriptChannel& channel = process_->channel();
  const size_t max_bytes = kMaxReplyBytes + limits_.transaction_bytes;
  const auto may_wait = [&] { return budget() && may_run(); };
  while (const auto message = channel.Receive(max_bytes, may_wait)) {
    const Kind kind = message->kind;
    if (kind == Kind::kLog) {
      LogForScript(message->payload);
      continue;
    }
    const auto began = std::chrono::steady_clock::now();
    const std::optional<std::string> answer = handler(kind, message->payload);
    if (kind == Kind::kKeys || kind == Kind::kListKeys) budget.SkipWait(began);
    if (!answer ||
        (NeedsAnswer(kind) && !channel.Send(Kind::kAnswer, *answer, budget))) {
      break;
    }
    if (kind == Kind::kDone) {
      channel.Trim();
      if (process_->PrivateBytes() > initial_bytes_ + kMaxKeptBytes) {
        process_.reset();
      }
      return absl::OkStatus();
    }
    if (kind == Kind::kJobReply || kind == Kind::kNextScript) budget.Restart();
  }
  if (may_run()) return Abandon(budget.spent());
  process_.reset();
  return absl::CancelledError("ERR the script was stopped");
}

absl::Status ProcessRunner::Abandon(bool out_of_time) {
  const int status = process_->Stop();
  process_.reset();
  if (*stopping_) {
    return absl::CancelledError(
        "UNAVAILABLE the server is shutting down; the script had no effect");
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == kExitOutOfMemory) {
    return absl::ResourceExhaustedError(absl::StrCat(
        "ERR the script exceeded the memory limit of ", limits_.memory_bytes,
        " bytes and had no effect; see redis.script_memory_bytes"));
  }
  if (out_of_time) {
    return absl::DeadlineExceededError(
        absl::StrCat("ERR the script exceeded the time limit of ",
                     absl::ToInt64Milliseconds(limits_.time),
                     " ms and had no effect; see redis.script_timeout_ms"));
  }
  return ReportProcessFailure(absl::StrCat(
      "the process that runs scripts failed (",
      WIFSIGNALED(status) ? absl::StrCat("signal ", WTERMSIG(status))
                          : absl::StrCat("exit status ", WEXITSTATUS(status)),
      "); the script had no effect, and the next one gets a new process"));
}

}  // namespace kv739::redis
