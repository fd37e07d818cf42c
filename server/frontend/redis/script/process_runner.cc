#include "server/frontend/redis/script/process_runner.h"

#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "server/frontend/redis/commands/command.h"
#include "server/frontend/redis/script/reply_reader.h"
#include "server/frontend/redis/script/shebang.h"
#include "server/log/logging.h"

namespace kv739::redis {
namespace {

constexpr absl::Duration kProcessStartTime = absl::Seconds(10);

void AppendStrings(absl::Span<const std::string> strings, std::string* out) {
  kv::AppendVarint(out, strings.size());
  for (const std::string& text : strings) kv::AppendBytes(out, text);
}

// None if the payload of the kCall is malformed.
std::optional<std::string> AnswerCall(absl::string_view payload,
                                      ScriptRunner::CallCommand call) {
  kv::Reader in(payload);
  bool resp3 = false;
  if (payload.size() > kMaxCallBytes || !in.Bool(&resp3)) return std::nullopt;
  Arguments arguments;
  do {
    if (arguments.size() == kMaxCallArguments ||
        !in.Bytes(&arguments.emplace_back())) {
      return std::nullopt;
    }
  } while (!in.done());
  return call(arguments, resp3 ? Protocol::kResp3 : Protocol::kResp2);
}

bool IsWriteCommand(absl::string_view name) {
  const Command* const command = FindCommand(name);
  return command != nullptr && command->Has(Command::kWrite);
}

// At debug level, since it may contain values and comes again with each rerun.
void LogForScript(absl::string_view text) {
  static server::LogLimit limit(1, server::Clock::Real(), /*burst=*/100);
  limit.Log(server::LogLevel::kDebug, "redis.log: ", Excerpt(text));
}

absl::Status ReportProcessFailure(absl::string_view what) {
  static server::LogLimit limit(60);
  limit.Log(server::LogLevel::kWarn, server::EventType::kServer, what);
  return absl::InternalError(absl::StrCat("ERR ", what));
}

}  // namespace

// A ScriptChannel::MayWait.
class ProcessRunner::TimeBudget {
 public:
  TimeBudget(absl::Duration time, const std::atomic<bool>* stopping)
      : left_(time), stopping_(stopping) {}

  bool operator()() const {
    // After a longer step the server was suspended, which is not the script's
    // fault.
    constexpr absl::Duration kLongestStep = absl::Milliseconds(200);
    const auto before = std::exchange(last_, std::chrono::steady_clock::now());
    left_ -= std::min(absl::FromChrono(last_ - before), kLongestStep);
    return !spent() && !*stopping_;
  }
  void SkipWait() const { last_ = std::chrono::steady_clock::now(); }
  bool spent() const { return left_ <= absl::ZeroDuration(); }

 private:
  // absl::FunctionRef calls only const functions.
  mutable absl::Duration left_;
  mutable std::chrono::steady_clock::time_point last_ =
      std::chrono::steady_clock::now();
  const std::atomic<bool>* const stopping_;
};

absl::StatusOr<std::string> ProcessRunner::Run(
    const Script& script, absl::Span<const std::string> keys,
    absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
    CallCommand call) {
  const absl::StatusOr<ScriptSource> source = ParseShebang(script.body);
  if (!source.ok()) return source.status();
  std::string request(1, static_cast<char>(protocol == Protocol::kResp3));
  kv::AppendFixed64(&request, seed);
  kv::AppendBytes(&request, script.sha);
  kv::AppendBytes(&request, source->code);
  AppendStrings(keys, &request);
  AppendStrings(arguments, &request);
  absl::StatusOr<std::string> reply = Exchange(
      ScriptMessage::Kind::kRun, request,
      [&](const Arguments& command, Protocol reply_protocol) {
        if (source->read_only && IsWriteCommand(command[0])) {
          return EncodeError(
              "ERR Write commands are not allowed from read-only scripts.");
        }
        return call(command, reply_protocol);
      });
  if (reply.ok() && !IsOneReply(*reply, protocol)) return Abandon(false);
  return reply;
}

bool ProcessRunner::Await(const server::Notification& done) {
  if (budget_ != nullptr) (*budget_)();
  while (!done.WaitForNotificationWithTimeout(absl::Milliseconds(50))) {
    if (*stopping_) return false;
  }
  if (budget_ != nullptr) budget_->SkipWait();
  return true;
}

absl::Status ProcessRunner::Compile(const Script& script) {
  const absl::StatusOr<ScriptSource> source = ParseShebang(script.body);
  if (!source.ok()) return source.status();
  const absl::StatusOr<std::string> error =
      Exchange(ScriptMessage::Kind::kCompile, source->code,
               [](const Arguments&, Protocol) { return std::string(); });
  if (!error.ok() || error->empty()) return error.status();
  return absl::InvalidArgumentError(*error);
}

absl::Status ProcessRunner::StartProcess() {
  if (!limits_.enabled) {
    return absl::FailedPreconditionError(
        "ERR scripts are disabled on this server; see redis.scripts");
  }
  auto started = LuaProcess::Start(limits_.memory_bytes);
  if (!started.ok()) {
    return ReportProcessFailure(absl::StrCat(
        "cannot start a process for scripts: ", started.status().message(),
        "; check that /proc is mounted, and the limits on processes and open "
        "files"));
  }
  process_ = *std::move(started);
  const TimeBudget budget(kProcessStartTime, stopping_);
  const std::optional<ScriptMessage> ready =
      process_->channel().Receive(kMaxCallBytes, budget);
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
  if (ready->payload.empty()) return absl::OkStatus();
  const std::string reason = Excerpt(ready->payload);
  process_.reset();
  return ReportProcessFailure(absl::StrCat(
      "scripts are disabled because their process cannot be confined (", reason,
      "); run the server where it may install seccomp filters"));
}

absl::StatusOr<std::string> ProcessRunner::Exchange(ScriptMessage::Kind kind,
                                                    absl::string_view request,
                                                    CallCommand call) {
  const bool is_new = process_ == nullptr;
  if (is_new) {
    if (absl::Status s = StartProcess(); !s.ok()) return s;
  }
  affinity_.Bind(process_->pid());
  const TimeBudget budget(limits_.time, stopping_);
  if (process_->channel().Send(kind, request, budget)) {
    budget_ = &budget;
    absl::StatusOr<std::string> reply = AwaitReply(budget, call);
    budget_ = nullptr;
    return reply;
  }
  if (is_new || budget.spent() || *stopping_) return Abandon(budget.spent());
  process_.reset();  // it has ended while it was idle
  return Exchange(kind, request, call);
}

absl::StatusOr<std::string> ProcessRunner::AwaitReply(const TimeBudget& budget,
                                                      CallCommand call) {
  using Kind = ScriptMessage::Kind;
  ScriptChannel& channel = process_->channel();
  while (const auto message = channel.Receive(kMaxReplyBytes, budget)) {
    if (message->kind == Kind::kReply) {
      std::string reply(message->payload);
      channel.Trim();
      return reply;
    }
    if (message->kind == Kind::kLog) {
      LogForScript(message->payload);
      continue;
    }
    if (message->kind != Kind::kCall) break;
    const std::optional<std::string> reply = AnswerCall(message->payload, call);
    if (!reply || !channel.Send(Kind::kCallReply, *reply, budget)) break;
  }
  return Abandon(budget.spent());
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
