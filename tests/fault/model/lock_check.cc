// Processes increment a counter under a lock. Some are stopped between their
// read and their write for longer than the lock lasts. Only the fencing token
// guards the write, and no update may be lost.
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"

namespace kv739::test {
namespace {

constexpr char kLockKey[] = "lock";
constexpr char kGuardedKey[] = "guarded";  // "COUNT TOKEN"
constexpr int kLockTtlMs = 2000;
constexpr absl::Duration kHolderPause = absl::Seconds(5);
// A holder prints one of these for each write.
constexpr char kUpdatedMark = '+';
constexpr char kFencedMark = '#';

struct Guarded {
  uint64_t count = 0;
  uint64_t token = 0;
};

absl::StatusOr<Guarded> ReadGuarded(Client& client) {
  const Answer answer = client.Get(kGuardedKey);
  KV739_RETURN_IF_FAILED(StatusOfCall("get", answer.code));
  Guarded guarded;
  if (answer.seen && std::sscanf(answer.seen->c_str(), "%" SCNu64 " %" SCNu64,
                                 &guarded.count, &guarded.token) != 2) {
    return absl::InternalError("the guarded value is " + *answer.seen);
  }
  return guarded;
}

absl::Status UpdateGuarded(Client& client, uint64_t token, bool pause) {
  const auto old = ReadGuarded(client);
  if (!old.ok()) return old.status();
  if (pause) raise(SIGSTOP);
  const auto result =
      Txn()
          .IfVersion(kLockKey, token)
          .Set(kGuardedKey, absl::StrCat(old->count + 1, " ", token))
          .Commit(client.handle());
  if (!result.ok()) return result.status();
  if (result->succeeded && token <= old->token) {
    return absl::InternalError(
        absl::StrCat("token ", token, " came after token ", old->token));
  }
  std::putchar(result->succeeded ? kUpdatedMark : kFencedMark);
  std::fflush(stdout);
  return absl::OkStatus();
}

class LockCheck : public Check {
 public:
  explicit LockCheck(const CheckOptions& options)
      : options_(options), stop_file_(options.directory + "/stop-holders") {}

  absl::Status Start() override {
    for (int i = 0; i < 3; ++i) {
      Holder& holder = holders_.emplace_back();
      holder.log = absl::StrCat(options_.directory, "/holder", i, ".log");
      std::vector<std::string> arguments = {"hold", options_.config,
                                            stop_file_};
      if (i > 0) arguments.emplace_back("--pauses");
      auto process = StartSelf(arguments, holder.log);
      if (!process.ok()) return process.status();
      holder.process = *std::move(process);
    }
    return absl::OkStatus();
  }

  absl::Status Poll() override {
    for (Holder& holder : holders_) {
      if (!holder.process->running()) return Failure(holder);
      ResumeIfDue(holder);
    }
    return absl::OkStatus();
  }
  bool HasEnough() override {
    return pauses_ >= 2 && Marks(kFencedMark) >= 1 && Marks(kUpdatedMark) >= 10;
  }

  absl::Status Finish() override {
    WriteFile(stop_file_, "");
    const absl::Duration end = Elapsed() + absl::Milliseconds(kCallTimeoutMs);
    for (Holder& holder : holders_) {
      std::optional<int> code;
      while (!code && Elapsed() < end) {
        holder.process->Signal(SIGCONT);
        code = holder.process->Wait(absl::Milliseconds(100));
      }
      if (code != 0) return Failure(holder);
    }
    Clients clients;
    KV739_RETURN_IF_FAILED(OpenClients(options_.config, 1, &clients));
    const auto guarded = ReadGuarded(*clients[0]);
    if (!guarded.ok()) return guarded.status();
    if (guarded->count == Marks(kUpdatedMark)) return absl::OkStatus();
    return absl::InternalError(
        absl::StrCat("the guarded counter is ", guarded->count));
  }
  std::string Counts() override {
    return absl::StrCat(Marks(kUpdatedMark), " guarded updates, ", pauses_,
                        " pauses of 5 s, ", Marks(kFencedMark),
                        " writes rejected by their token");
  }

 private:
  struct Holder {
    std::string log;
    std::unique_ptr<Process> process;
    absl::Duration resume = absl::InfiniteDuration();
  };

  static absl::Status Failure(const Holder& holder) {
    return absl::InternalError("a lock holder failed: " + ReadFile(holder.log));
  }

  void ResumeIfDue(Holder& holder) {
    siginfo_t stopped = {};
    waitid(P_PID, holder.process->pid(), &stopped, WSTOPPED | WNOHANG);
    if (stopped.si_pid != 0) holder.resume = Elapsed() + kHolderPause;
    if (Elapsed() < holder.resume) return;
    holder.resume = absl::InfiniteDuration();
    holder.process->Signal(SIGCONT);
    ++pauses_;
  }

  uint64_t Marks(char mark) const {
    uint64_t count = 0;
    for (const Holder& holder : holders_) {
      const std::string log = ReadFile(holder.log);
      count += std::count(log.begin(), log.end(), mark);
    }
    return count;
  }

  const CheckOptions& options_;
  const std::string stop_file_;
  std::vector<Holder> holders_;
  int pauses_ = 0;
};

}  // namespace

absl::Status HoldLocks(const std::string& config, const std::string& stop,
                       bool pauses) {
  Clients clients;
  KV739_RETURN_IF_FAILED(OpenClients(config, 1, &clients));
  for (int held = 0; access(stop.c_str(), F_OK) != 0;) {
    kv739_lock* lock = nullptr;
    const int code = kv739_lock_acquire(
        clients[0]->handle(), kLockKey, sizeof kLockKey - 1, "holder", 6,
        kLockTtlMs, /*wait_ms=*/3000, nullptr, nullptr, &lock);
    KV739_RETURN_IF_FAILED(StatusOfCall("acquiring the lock", code));
    if (code == 1) continue;
    absl::Status status = UpdateGuarded(*clients[0], kv739_lock_token(lock),
                                        pauses && held++ % 4 == 0);
    status.Update(
        StatusOfCall("releasing the lock", kv739_lock_release(lock, 0)));
    KV739_RETURN_IF_FAILED(status);
    // Waiters are served in no order, so give the others a turn.
    absl::SleepFor(absl::Milliseconds(50));
  }
  return absl::OkStatus();
}

std::unique_ptr<Check> NewLockCheck(const CheckOptions& options) {
  return std::make_unique<LockCheck>(options);
}

}  // namespace kv739::test
