#include "server/redis/script/lua_process.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "server/redis/script/lua_main.h"

namespace kv739::redis {
namespace {

constexpr char kLuaProcessName[] = "kv739-lua";
constexpr char kLuaProcessFlag[] = "--run-lua-scripts";

// Runs before main() and the program's other initializers, so that every
// program that can start a Lua process, including tests, can also be one.
__attribute__((constructor(101))) void BecomeLuaProcess(int argc, char** argv) {
  if (argc != 4 || std::strcmp(argv[0], kLuaProcessName) != 0 ||
      std::strcmp(argv[1], kLuaProcessFlag) != 0) {
    return;
  }
  ::prctl(PR_SET_NAME, kLuaProcessName);
  // No script arrives before this, so an orphan only reads the end of its
  // input.
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  ServeScripts(std::strtoull(argv[2], nullptr, 10),
               std::strtoull(argv[3], nullptr, 10));
  ::_exit(EXIT_SUCCESS);
}

// Returns 0 or an error number.
int SpawnLuaProcess(int input, int output, const ScriptLimits& limits,
                    pid_t* pid) {
  std::string name = kLuaProcessName;
  std::string flag = kLuaProcessFlag;
  std::string memory = absl::StrCat(limits.memory_bytes);
  std::string writes = absl::StrCat(limits.transaction_bytes);
  const std::array<char*, 5> arguments = {name.data(), flag.data(),
                                          memory.data(), writes.data()};
  const char* const libraries = std::getenv("LD_LIBRARY_PATH");
  std::string variable =
      absl::StrCat("LD_LIBRARY_PATH=", libraries != nullptr ? libraries : "");
  const std::array<char*, 2> environment = {variable.data()};

  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  const absl::Cleanup destroy = [&files] {
    ::posix_spawn_file_actions_destroy(&files);
  };
  for (const int error :
       {::posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO),
        ::posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO),
        ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO),
        ::posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null",
                                           O_WRONLY, 0)}) {
    if (error != 0) return error;
  }
  // It inherits the blocked signals, so Ctrl-C leaves its end to the server.
  return ::posix_spawn(pid, "/proc/self/exe", &files, nullptr, arguments.data(),
                       environment.data());
}

}  // namespace

absl::StatusOr<std::unique_ptr<LuaProcess>> LuaProcess::Start(
    const ScriptLimits& limits) {
  // One pair for each direction: a reader is woken needlessly whenever the peer
  // takes what was written to the same socket.
  std::array<int, 2> down = {-1, -1};
  std::array<int, 2> up = {-1, -1};
  constexpr int kType = SOCK_STREAM | SOCK_CLOEXEC;
  constexpr timeval kWait = {.tv_sec = 0, .tv_usec = 20'000};
  const bool connected =
      ::socketpair(AF_UNIX, kType, 0, down.data()) == 0 &&
      ::socketpair(AF_UNIX, kType, 0, up.data()) == 0 &&
      ::setsockopt(down[0], SOL_SOCKET, SO_SNDTIMEO, &kWait, sizeof kWait) ==
          0 &&
      ::setsockopt(up[0], SOL_SOCKET, SO_RCVTIMEO, &kWait, sizeof kWait) == 0;
  pid_t pid = 0;
  const int error =
      connected ? SpawnLuaProcess(down[1], up[1], limits, &pid) : errno;
  ::close(down[1]);
  ::close(up[1]);
  std::unique_ptr<LuaProcess> process(new LuaProcess(up[0], down[0]));
  if (error != 0) return absl::UnavailableError(std::strerror(error));
  process->pid_ = pid;
  // Now, because /proc may hide the process once it has confined itself.
  process->statm_ = ::open(absl::StrCat("/proc/", pid, "/statm").c_str(),
                           O_RDONLY | O_CLOEXEC);
  return process;
}

LuaProcess::~LuaProcess() {
  Stop();
  ::close(input_);
  ::close(output_);
  ::close(statm_);
}

uint64_t LuaProcess::PrivateBytes() const {
  std::array<char, 128> text = {};
  if (::pread(statm_, text.data(), text.size() - 1, 0) <= 0) return 0;
  char* rest = nullptr;
  std::strtoull(text.data(), &rest, 10);  // the address space
  const uint64_t resident = std::strtoull(rest, &rest, 10);
  const uint64_t of_files = std::strtoull(rest, &rest, 10);
  return (resident - of_files) * ::getpagesize();
}

absl::Duration LuaProcess::CpuTime() const {
  clockid_t clock = 0;
  timespec time = {};
  if (::clock_getcpuclockid(pid_, &clock) == 0) ::clock_gettime(clock, &time);
  return absl::DurationFromTimespec(time);
}

int LuaProcess::Stop() {
  const pid_t pid = std::exchange(pid_, 0);
  int status = 0;
  // If SIGCHLD is ignored, the id of an ended child may belong to another
  // process.
  if (pid == 0 || ::waitpid(pid, &status, WNOHANG) != 0) return status;
  ::kill(pid, SIGKILL);
  while (::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

}  // namespace kv739::redis
