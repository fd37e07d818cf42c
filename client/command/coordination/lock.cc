// lock and elect: acquire a lock, run a command or wait, and release the lock.
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <limits>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/command/base/option_values.h"
#include "client/command/base/protected_word.h"
#include "client/command/commands.h"
#include "client/command/coordination/guarded_command.h"
#include "client/command/coordination/watch.h"
#include "kv/base/descriptor.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

struct LockArguments {
  std::string key;
  std::optional<std::string> candidate;  // set in an election
  int64_t ttl_ms = 15'000;
  int wait_ms = KV739_FOREVER;
  std::vector<std::string> command;  // empty: hold the lock until a signal
};

sigset_t ForwardedSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal :
       {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2}) {
    struct sigaction action = {};
    sigaction(signal, nullptr, &action);
    // What nohup ignores stays ignored.
    if (action.sa_handler != SIG_IGN) sigaddset(&signals, signal);
  }
  return signals;
}

// While it lives, these signals are read from a
// descriptor. Create it before the first connection, whose threads inherit the
// signal mask.
class SignalQueue {
 public:
  SignalQueue() { pthread_sigmask(SIG_BLOCK, &signals_, &before_); }
  ~SignalQueue() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  SignalQueue(const SignalQueue&) = delete;
  SignalQueue& operator=(const SignalQueue&) = delete;

  int descriptor() const { return fd_.get(); }
  // 0 if there is none.
  int Take() const {
    signalfd_siginfo info;
    if (read(fd_.get(), &info, sizeof info) <= 0) return 0;
    return static_cast<int>(info.ssi_signo);
  }

 private:
  const sigset_t signals_ = ForwardedSignals();
  const kv::Descriptor fd_{signalfd(-1, &signals_, SFD_CLOEXEC | SFD_NONBLOCK)};
  sigset_t before_;
};

// "db1:4711"
std::string HostAndPid() {
  char host[HOST_NAME_MAX + 1] = {};
  gethostname(host, sizeof host - 1);
  return absl::StrCat(host, ":", getpid());
}

class LockHolder {
 public:
  LockHolder(Context* context, const LockArguments& arguments)
      : context_(*context),
        arguments_(arguments),
        ttl_(absl::Milliseconds(arguments.ttl_ms)),
        name_(absl::StrCat(
            arguments.candidate ? "the leadership of " : "the lock ",
            Escape(arguments.key))) {}

  int Run();
  // The signal that kv739 received last, or 0.
  int last_signal() const { return last_signal_; }

 private:
  // Returns kOk if the lock is held.
  int Acquire(kv739_client* client);
  // Returns the library's code, or KV739_PENDING after a signal.
  int Attempt(kv739_client* client, int wait_ms);
  int Lead();
  int RunCommand();
  GuardReport Supervise(const GuardedCommand& command);
  // Returns `exit`, unless the lock turns out to be lost.
  int Release(int exit);
  int FailLost(const std::string& why, absl::string_view consequence);
  std::string LossReason();

  // Waits for a signal, the library, or `other`; true if that is readable.
  bool Wait(int other = -1, absl::Duration time = absl::Seconds(1)) const;
  // Sets `last_signal_` if there is one.
  bool TakeSignal();
  // Strings, because JSON readers round large numbers.
  std::string token() const { return absl::StrCat(kv739_lock_token(lock_)); }

  // Called by the library's threads.
  static void OnDone(void* self, int code, const kv739_result* result);
  static void OnLost(void* self, const char* reason);

  Context& context_;
  const LockArguments& arguments_;
  const absl::Duration ttl_;
  const std::string name_;  // for messages
  SignalQueue signals_;
  const kv::Descriptor wake_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  kv739_lock* lock_ = nullptr;
  std::string error_;  // of the last attempt
  int last_signal_ = 0;

  std::mutex mutex_;  // guards `loss_`
  std::string loss_;
};

int LockHolder::Run() {
  if (signals_.descriptor() < 0 || wake_.get() < 0) {
    return context_.Fail(kCannotRun, "too many open files");
  }
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return context_.FailUsage(client.status());
  if (const int exit = Acquire(*client); exit != kOk) return exit;
  return arguments_.command.empty() ? Lead() : RunCommand();
}

int LockHolder::Acquire(kv739_client* client) {
  const int limit_ms = arguments_.wait_ms;
  // An unlimited wait would hide that the cluster is unreachable.
  int code = Attempt(client, std::max(limit_ms, 0));
  if (code == 1 && limit_ms == KV739_FOREVER) {
    if (context_.io.err_terminal) {
      context_.io.err << "waiting for " << name_ << std::endl;
    }
    code = Attempt(client, KV739_FOREVER);
  }
  if (code == 0) return kOk;
  if (code == KV739_PENDING) return kSignaled + last_signal_;
  const std::string failed = absl::StrCat("cannot acquire ", name_, ": ");
  if (code != 1) return context_.Fail(ExitOf(code), failed + error_);
  return context_.Fail(
      kNo, failed + "it is taken; `kv739 get` of the key shows the holder");
}

int LockHolder::Attempt(kv739_client* client, int wait_ms) {
  const std::string& key = arguments_.key;
  const std::string value = arguments_.candidate.value_or(HostAndPid());
  int code = kv739_lock_begin(client, key.data(), key.size(), value.data(),
                              value.size(), arguments_.ttl_ms, wait_ms, OnDone,
                              OnLost, this, &lock_);
  if (code == KV739_OK) {
    code = KV739_PENDING;
    while (code == KV739_PENDING) {
      Wait();
      if (TakeSignal()) break;
      code = kv739_lock_wait(lock_, 0);
    }
  }
  if (code < 0) error_ = kv739_last_error();
  if (code != 0 && lock_ != nullptr) {
    kv739_lock_release(std::exchange(lock_, nullptr),
                       context_.options.timeout_ms);
  }
  return code;
}

int LockHolder::Lead() {
  context_.Show(absl::StrCat("elected, fencing token ", token(), "\n"),
                {{"key", ValueJson(arguments_.key)},
                 {"leader", ValueJson(arguments_.candidate.value_or(""))},
                 {"token", token()}});
  while (context_.io.out.good() && !TakeSignal()) {
    if (kv739_lock_lost(lock_) != 0) return FailLost(LossReason(), "");
    Wait();
  }
  return Release(kOk);
}

int LockHolder::RunCommand() {
  if (kv739_lock_lost(lock_) != 0) {
    return FailLost(LossReason(), "; the command was not started");
  }
  context_.io.out.flush();
  // The library reports a loss with a fifth of the time to live left. When
  // kv739 is suspended, normally two thirds are left.
  GuardedCommand command;
  const absl::Status started = command.Start(
      {.words = arguments_.command,
       .variables = {"KV739_LOCK_KEY=" + arguments_.key,
                     "KV739_LOCK_NAMESPACE=" + context_.key_namespace(),
                     "KV739_LOCK_TOKEN=" + token()},
       .max_silence = ttl_ / 2,
       .grace = ttl_ / 10});
  if (!started.ok()) {
    return Release(context_.Fail(kCannotRun, std::string(started.message())));
  }
  const GuardReport report = Supervise(command);
  const char* stopped =
      report.survivors != 0
          ? "; some processes of the command are still running"
          : "; the command was stopped";
  if (report.ending == GuardReport::kStopped) {
    return FailLost(LossReason(), stopped);
  }
  if (report.ending == GuardReport::kSilence) {
    return FailLost("kv739 was suspended for half of the time to live",
                    stopped);
  }
  if (report.ending != GuardReport::kEnded) {
    return Release(context_.Fail(
        kCannotRun,
        "the process kv739-guard, which runs the command, failed or was "
        "killed; child processes of the command may still be running"));
  }
  const int status = report.wait_status;
  return Release(WIFSIGNALED(status) ? kSignaled + WTERMSIG(status)
                                     : WEXITSTATUS(status));
}

GuardReport LockHolder::Supervise(const GuardedCommand& command) {
  const absl::Duration heartbeat = std::min(ttl_ / 20, absl::Seconds(1));
  while (true) {
    const bool has_report = Wait(command.descriptor(), heartbeat);
    // Also after the last report: Ctrl-C must not prevent the release.
    while (TakeSignal()) command.Forward(last_signal_);
    command.Send({kv739_lock_lost(lock_) != 0 ? GuardOrder::kStop
                                              : GuardOrder::kHeartbeat});
    if (!has_report) continue;
    const GuardReport report = command.Receive();
    if (report.ending != GuardReport::kLeftovers) return report;
    command.Send(
        {last_signal_ == 0 ? GuardOrder::kDetach : GuardOrder::kTerminate});
    if (last_signal_ != 0) {
      // In one write, because those processes share the stream.
      context_.io.err << absl::StrCat(
          "kv739: keeping ", name_,
          " until the command's child processes have ended\n");
    }
  }
}

int LockHolder::Release(int exit) {
  const std::string outcome =
      arguments_.command.empty()
          ? ""
          : absl::StrCat("; the command exited with status ", exit);
  if (kv739_lock_lost(lock_) != 0) return FailLost(LossReason(), outcome);
  const int code = kv739_lock_release(std::exchange(lock_, nullptr),
                                      context_.options.timeout_ms);
  if (code == 1) return FailLost("its key was changed or deleted", outcome);
  if (code < 0) {
    context_.io.err << "kv739: warning: cannot release " << name_ << " ("
                    << kv739_last_error() << "); it expires within " << ttl_
                    << std::endl;
  }
  return exit;
}

int LockHolder::FailLost(const std::string& why,
                         absl::string_view consequence) {
  context_.Fail(kLockLost,
                absl::StrCat("lost ", name_, ": ", why, consequence));
  // The cluster may be unreachable, and the key is about to expire.
  constexpr int kBriefTimeoutMs = 500;
  if (lock_ != nullptr) {
    kv739_lock_release(std::exchange(lock_, nullptr), kBriefTimeoutMs);
  }
  return kLockLost;
}

std::string LockHolder::LossReason() {
  const std::lock_guard lock(mutex_);
  return loss_.empty() ? "it was not renewed in time" : loss_;
}

bool LockHolder::Wait(int other, absl::Duration time) const {
  pollfd fds[] = {{other, POLLIN, 0},
                  {signals_.descriptor(), POLLIN, 0},
                  {wake_.get(), POLLIN, 0}};
  const timespec span = absl::ToTimespec(time);
  ppoll(fds, std::size(fds), &span, nullptr);
  eventfd_t ignored = 0;
  eventfd_read(wake_.get(), &ignored);
  return fds[0].revents != 0;
}

bool LockHolder::TakeSignal() {
  const int signal = signals_.Take();
  if (signal != 0) last_signal_ = signal;
  return signal != 0;
}

void LockHolder::OnDone(void* self, int /*code*/,
                        const kv739_result* /*result*/) {
  eventfd_write(static_cast<LockHolder*>(self)->wake_.get(), 1);
}

void LockHolder::OnLost(void* self, const char* reason) {
  auto* holder = static_cast<LockHolder*>(self);
  {
    const std::lock_guard lock(holder->mutex_);
    holder->loss_ = reason;
  }
  eventfd_write(holder->wake_.get(), 1);
}

int HoldLock(Context& context, const LockArguments& arguments) {
  LockHolder holder(&context, arguments);
  const int exit = holder.Run();
  // A shell script stops at Ctrl-C only if its child dies of the signal, which
  // is delivered when the holder unblocks it.
  if (exit == kSignaled + SIGINT && holder.last_signal() == SIGINT &&
      !(context.in_shell && context.io.in_terminal)) {
    raise(SIGINT);
  }
  return exit;
}

constexpr char kLockHelp[] =
    "The lock is a key that kv739 creates, renews while COMMAND runs, and "
    "deletes. COMMAND gets the key in $KV739_LOCK_KEY, its --namespace in "
    "$KV739_LOCK_NAMESPACE, and the fencing token, which is the key's version, "
    "in $KV739_LOCK_TOKEN. Compare that version in a transaction to guard "
    "writes. Signals are forwarded to COMMAND. If COMMAND ends after a signal, "
    "its remaining child processes get SIGTERM, and kv739 keeps the lock until "
    "they have ended. If the "
    "lock is lost, or kv739 is killed or suspended, COMMAND and its child "
    "processes get SIGTERM, and SIGKILL after a tenth of the time to live. The "
    "exit status is that of COMMAND, 1 if the lock is busy, or 8 if it was "
    "lost. Without --wait, the first attempt must reach the cluster.";

constexpr char kElectHelp[] =
    "An election is a lock (see `kv739 help lock`) whose value is the leader's "
    "name, so `kv739 get KEY` prints the current leader. Without COMMAND, "
    "kv739 prints a line when it is elected, and leads until Ctrl-C. --observe "
    "prints `leader NAME TOKEN` or `none`, now and after each change.";

// Only a word that starts with a dash has another reason to follow --.
bool IsProgram(absl::string_view word) {
  return absl::ConsumePrefix(&word, kProtected) && !absl::StartsWith(word, "-");
}

void AddLockKey(CLI::App* verb, LockArguments* a, const char* help) {
  const auto set = [a](const std::string& word) {
    a->key = Unprotected(word);
    if (IsProgram(word)) throw CLI::ValidationError("give the KEY before --");
  };
  verb->add_option_function<std::string>("KEY", set, help)->required();
}

CLI::Option* AddLockCommand(CLI::App* verb, LockArguments* a) {
  const auto set = [a](const std::vector<std::string>& words) {
    for (const std::string& word : words) {
      // Otherwise kv739 could take options that are meant for the command.
      if (!absl::StartsWith(word, kProtected)) {
        throw CLI::ValidationError("put -- before the command to run");
      }
      // A key that starts with a dash needs a -- of its own.
      if (a->command.empty() && Unprotected(word) == "--") continue;
      a->command.push_back(Unprotected(word));
    }
    if (a->command.empty()) throw CLI::RequiredError("COMMAND");
  };
  return verb
      ->add_option_function<std::vector<std::string>>(
          "COMMAND", set, "Program and its arguments, after --")
      ->check(MayBeEmpty());
}

// Returns the options.
std::vector<CLI::Option*> AddLockOptions(CLI::App* verb, LockArguments* a) {
  CLI::Option* ttl = verb->add_option_function<std::string>(
      "--ttl",
      [a](const std::string& word) { a->ttl_ms = TtlArgument("--ttl", word); },
      "How long the key outlives a crash (default: 15s)");
  CLI::Option* wait = verb->add_option_function<std::string>(
      "--wait",
      [a](const std::string& word) {
        const std::optional<absl::Duration> time = ParseDuration(word);
        if (!time ||
            time > absl::Milliseconds(std::numeric_limits<int>::max())) {
          throw CLI::ValidationError(
              "--wait", "expected a time of up to 596h, such as 30s or 5m");
        }
        a->wait_ms = static_cast<int>(absl::ToInt64Milliseconds(*time));
      },
      "Give up after this time (default: no limit)");
  CLI::Option* no_wait = verb->add_flag_callback(
      "--no-wait", [a] { a->wait_ms = 0; }, "Give up if the key is taken");
  return {ttl->type_name("TIME"), wait->type_name("TIME"),
          no_wait->excludes(wait)};
}

}  // namespace

void AddLock(Command* app) {
  auto* const a = app->Keep<LockArguments>();
  CLI::App* verb =
      app->Add("lock", "Run a command while holding a lock",
               {"kv739 lock locks/backup -- ./backup.sh --full",
                "kv739 lock locks/report --no-wait --ttl 1m -- make report"},
               [a](Context& c) { return HoldLock(c, *a); })
          ->footer(kLockHelp);
  AddLockKey(verb, a, "Key of the lock");
  AddLockCommand(verb, a)->required();
  AddLockOptions(verb, a);
}

void AddElect(Command* app) {
  auto* const a = app->Keep<LockArguments>();
  auto* const watch =
      app->Keep<WatchArguments>(WatchArguments{.list = true, .relist = true});
  CLI::App* verb =
      app->Add("elect", "Become the leader of an election, or observe it",
               {"kv739 elect scheduler host-1 -- ./scheduler",
                "kv739 elect scheduler --observe"})
          ->footer(kElectHelp);
  AddLockKey(verb, a, "Key of the election");
  CLI::Option* name = verb->add_option_function<std::string>(
      "NAME",
      [a](const std::string& word) { a->candidate = Unprotected(word); },
      "Name of this candidate");
  AddLockCommand(verb, a);
  const std::vector<CLI::Option*> options = AddLockOptions(verb, a);
  CLI::Option* observe = verb->add_flag("--observe", watch->leaders,
                                        "Print the leaders; takes no NAME");
  observe->excludes(name);
  for (CLI::Option* option : options) observe->excludes(option);
  AddCount(verb, &watch->count, "With --observe: exit after this many lines")
      ->needs(observe);
  verb->callback([app, a, watch, name] {
    if (watch->leaders) {
      watch->key = a->key;
      app->Choose([watch](Context& c) { return WatchKeys(c, *watch); });
      return;
    }
    // In `elect KEY -- COMMAND`, the command would become the name.
    if (!a->candidate ||
        (IsProgram(name->results()[0]) && !absl::StartsWith(a->key, "-"))) {
      throw CLI::ValidationError("give a NAME before --, or use --observe");
    }
    app->Choose([a](Context& c) { return HoldLock(c, *a); });
  });
}

void ProtectCommand(absl::Span<std::string> words) {
  if (words.empty() || (words[0] != "lock" && words[0] != "elect")) return;
  bool after_dashes = false;
  for (std::string& word : words) {
    if (after_dashes) Protect(&word);
    after_dashes = after_dashes || word == "--";
  }
}

}  // namespace kv739::command
