#include "client/runtime/now.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fstream>

namespace kv739::client {
namespace {

constexpr int kNoTimeNamespace = 77;

template <typename Function>
int ExitStatusOf(Function function) {
  const pid_t child = fork();
  if (child == 0) _exit(function());
  int status = 0;
  waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

// In a time namespace, the host seems to have been suspended for an hour.
TEST(NowTest, CountsTheTimeThatTheHostIsSuspended) {
  const Instant expected = Now() + 3'600'000 * kMillisecond;
  const int status = ExitStatusOf([expected] {
    if (unshare(CLONE_NEWUSER | CLONE_NEWTIME) != 0 ||
        !(std::ofstream("/proc/self/timens_offsets")
          << "boottime 3600 0" << std::endl)) {
      return kNoTimeNamespace;
    }
    return ExitStatusOf([expected] { return Now() >= expected ? 0 : 1; });
  });
  if (status == kNoTimeNamespace) GTEST_SKIP() << "needs a time namespace";
  EXPECT_EQ(status, 0);
}

}  // namespace
}  // namespace kv739::client
