// Exit codes of the command, for scripts. Part of its interface: printed by
// --help, never renumbered.
#ifndef KV739_CLIENT_COMMAND_EXIT_CODE_H_
#define KV739_CLIENT_COMMAND_EXIT_CODE_H_

namespace kv739::command {

enum ExitCode : int {
  kOk = 0,
  kNo = 1,           // missing key, compare failed, a ping lost, refused
  kUsage = 2,        // bad arguments, key, value or cluster file
  kUnreachable = 3,  // no server, or no leader, answered in time
  kDegraded = 4,     // it answers, and something is wrong
  kUnknown = 5,      // nobody can say whether the write took effect
  kUnwritten = 6,    // done, and its output could not be written
  kGone = 7,         // a view, or a watch's events, are lost
  kLockLost = 8,
  // As in a shell.
  kCannotRun = 126,
  kNotFound = 127,
  kSignaled = 128,  // plus the number of the signal
};

inline constexpr char kExitCodeHelp[] =
    "Exit status:\n"
    "  0  Success\n"
    "  1  Key not found, condition not met, lock busy, or request rejected\n"
    "  2  Invalid arguments, key, value or cluster file\n"
    "  3  No server or no leader responded in time\n"
    "  4  The cluster is degraded, or a backup is corrupt\n"
    "  5  The write or change may or may not have taken effect\n"
    "  6  The command succeeded, but its output could not be written\n"
    "  7  A view, or the events after a watch's cursor, are lost\n"
    "  8  A lock or leadership was lost";

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_EXIT_CODE_H_
