// The guard: a process between `kv739 lock` and its command. It adopts the
// command's orphans, so it can stop everything that the command has started. It
// does so on request, and also when kv739 exits or stops sending heartbeats.
//
// The command stays in the process group of kv739, so terminals, pipelines and
// job control work as they do without the lock. The guard leaves that group,
// and so survives a signal to all of it. Another process, the witness, stays in
// the group and tells which signals have reached the command without kv739.
#ifndef KV739_CLIENT_COMMAND_COORDINATION_GUARD_H_
#define KV739_CLIENT_COMMAND_COORDINATION_GUARD_H_

#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739::command {

// Prepared before the fork, because the guard does not allocate.
struct GuardPlan {
  char* const* arguments = nullptr;
  char* const* environment = nullptr;
  absl::string_view cannot_run;  // the start of the message if exec fails
  absl::Duration max_silence;    // between two orders
  absl::Duration grace;          // from SIGTERM to SIGKILL in an emergency
};

// From kv739 to the guard.
struct GuardOrder {
  enum Kind : int {
    kHeartbeat,
    kSignal,
    kGroupSignal,  // the witness has received it too
    kStop,
    // The responses to GuardReport::kLeftovers.
    kDetach,     // let them run on
    kTerminate,  // send them SIGTERM, and wait without a limit
  };
  Kind kind = kHeartbeat;
  int signal = 0;
};

// From the guard to kv739. After any but kLeftovers, the guard exits.
struct GuardReport {
  enum Ending : int {
    kLeftovers,  // the command ended, but not all processes that it started
    kEnded,      // the command ended; see `wait_status`
    kStopped,    // by GuardOrder::kStop
    kSilence,    // stopped because the heartbeats ceased
    kOrphaned,   // stopped because kv739 is gone
    kNoGuard,    // the guard could not start the command, or was killed
  };
  Ending ending = kNoGuard;
  int wait_status = 0;
  int survivors = 0;  // 1 if SIGKILL did not end all processes
};

// Call each in a new child. `socket` is of type SOCK_SEQPACKET.
[[noreturn]] void RunGuard(const GuardPlan& plan, int socket);
// Responds to each signal number (an int) with whether it has received that
// signal since the last request (a bool). The signals must be blocked.
[[noreturn]] void RunWitness(int socket);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COORDINATION_GUARD_H_
