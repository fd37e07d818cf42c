// `kv739 demo`: a temporary cluster of five servers, with load and a shell.
//
//   kv739 demo           waits for a signal or for the end of the shell
//     the shell          with the load; killed if its parent ends
//     the caretaker      in a session of its own, so it outlives a kill -9 of
//       kv739d -c        the others, and then removes servers and directory
//         5 servers
#include <signal.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/command/commands.h"
#include "client/command/demo/demo_cluster.h"
#include "client/command/demo/demo_shell.h"

namespace kv739::command {
namespace {

// Kills the shell if a signal ends the demo. Returns the exit code.
int AwaitDemoShell(pid_t shell, const sigset_t& watched, bool on_terminal) {
  while (true) {
    siginfo_t info = {};
    const int got = sigwaitinfo(&watched, &info);
    int status = 0;
    if (got == SIGCHLD && waitpid(shell, &status, WNOHANG) == shell) {
      return WIFEXITED(status) ? WEXITSTATUS(status)
                               : kSignaled + WTERMSIG(status);
    }
    if (got < 0 || got == SIGCHLD) continue;
    // The shell gets this Ctrl-C too, and interrupts its current command.
    if (got == SIGINT && on_terminal && info.si_code == SI_KERNEL) continue;
    kill(shell, SIGKILL);
    waitpid(shell, nullptr, 0);
    return kSignaled + got;
  }
}

// Runs the shell in a child process, so that a signal can end the demo whatever
// the shell is waiting for.
int SuperviseDemoShell(Context& context, const DemoCluster& cluster,
                       const sigset_t& watched, const sigset_t& original) {
  termios modes = {};
  const bool on_terminal = tcgetattr(STDIN_FILENO, &modes) == 0;
  const pid_t shell = ForkDependent(SIGKILL);
  if (shell < 0) {
    return context.Fail(kCannotRun, absl::StrCat("cannot start a process: ",
                                                 std::strerror(errno)));
  }
  if (shell == 0) {
    sigprocmask(SIG_SETMASK, &original, nullptr);
    _exit(context.Finish(RunDemoShell(context, cluster)));
  }
  const int exit = AwaitDemoShell(shell, watched, on_terminal);
  // A background process would be stopped for this.
  if (on_terminal && tcgetpgrp(STDIN_FILENO) == getpgrp()) {
    tcsetattr(STDIN_FILENO, TCSANOW, &modes);
  }
  return exit;
}

// Forks, so the process must not have started a thread.
int Demo(Context& context) {
  if (!context.options.config.empty()) {
    return context.Fail(kUsage,
                        "the demo starts its own cluster; omit -c, or run "
                        "`kv739 -c CLUSTER shell`");
  }
  context.options.security = {};
  const absl::StatusOr<std::string> program = FindServerProgram();
  if (!program.ok()) {
    return context.Fail(kNotFound, Escape(program.status().message()));
  }
  sigset_t watched;
  sigset_t original;
  sigemptyset(&watched);
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGCHLD}) {
    sigaddset(&watched, number);
  }
  signal(SIGCHLD, SIG_DFL);  // if it is ignored, children cannot be waited for
  sigprocmask(SIG_BLOCK, &watched, &original);
  const absl::StatusOr<DemoCluster> cluster = StartDemoCluster(*program);
  if (!cluster.ok()) {
    return context.Fail(kCannotRun, Escape(cluster.status().message()));
  }
  const int exit = SuperviseDemoShell(context, *cluster, watched, original);
  RemoveDemoCluster(*cluster);
  if (access(cluster->directory.c_str(), F_OK) == 0) {
    context.io.err << "kv739: could not remove " << Escape(cluster->directory)
                   << std::endl;
  }
  return exit;
}

constexpr char kDemoHelp[] =
    "Starts five servers in a temporary directory, writes sample keys, keeps a "
    "light load on them, and opens the shell. There, `kill 2`, `kill leader`, "
    "`stop 2` and `start 2` stop and start servers. When the command ends, the "
    "servers and their data are removed. The demo needs kv739d, uses the "
    "default ports if they are free, and never uses another cluster.";

}  // namespace

void AddDemo(Command* app) {
  app->Add("demo", "Try a temporary cluster of five servers", {"kv739 demo"},
           Demo)
      ->footer(kDemoHelp);
}

}  // namespace kv739::command
