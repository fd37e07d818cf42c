#include "server/redis/script/confinement.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <initializer_list>

#include "absl/base/config.h"
#include "absl/strings/str_cat.h"

namespace kv739::redis {
namespace {

// A sanitizer maps memory of its own, and aborts if it cannot.
#if defined(ABSL_HAVE_ADDRESS_SANITIZER) || defined(ABSL_HAVE_THREAD_SANITIZER)
constexpr bool kLimitsAddressSpace = false;
#else
constexpr bool kLimitsAddressSpace = true;
#endif

absl::Status FailedStep(const char* step, int error) {
  return absl::InternalError(absl::StrCat(step, ": ", std::strerror(error)));
}

// If the host runs out of memory, the kernel should not choose the server.
void VolunteerForOomKiller() {
  const int fd = ::open("/proc/self/oom_score_adj", O_WRONLY);
  if (fd < 0) return;
  [[maybe_unused]] const ssize_t written = ::write(fd, "1000", 4);
  ::close(fd);
}

absl::Status LowerLimit(int resource, rlim_t value) {
  rlimit limit = {};
  if (::getrlimit(resource, &limit) != 0) return FailedStep("getrlimit", errno);
  limit.rlim_cur = limit.rlim_max = std::min(limit.rlim_cur, value);
  if (::setrlimit(resource, &limit) != 0) return FailedStep("setrlimit", errno);
  return absl::OkStatus();
}

// Returns 0 or a negative error number.
int LoadFilter(scmp_filter_ctx filter) {
  int result = ::seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1);
  const auto allow = [&](int call,
                         std::initializer_list<scmp_arg_cmp> conditions = {}) {
    if (result != 0) return;
    result = ::seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, call,
                                      conditions.size(), conditions.begin());
  };
  constexpr scmp_arg_cmp kNotExecutable = {2, SCMP_CMP_MASKED_EQ, PROT_EXEC, 0};
  allow(SCMP_SYS(recvfrom), {{0, SCMP_CMP_EQ, STDIN_FILENO, 0}});
  allow(SCMP_SYS(sendto), {{0, SCMP_CMP_EQ, STDOUT_FILENO, 0}});
  allow(
      SCMP_SYS(mmap),
      {kNotExecutable, {3, SCMP_CMP_MASKED_EQ, MAP_ANONYMOUS, MAP_ANONYMOUS}});
  allow(SCMP_SYS(mprotect), {kNotExecutable});
  allow(SCMP_SYS(madvise), {{2, SCMP_CMP_EQ, MADV_DONTNEED, 0}});
  allow(SCMP_SYS(madvise), {{2, SCMP_CMP_EQ, MADV_FREE, 0}});
  allow(SCMP_SYS(prlimit64),
        {{0, SCMP_CMP_EQ, 0, 0}, {1, SCMP_CMP_EQ, RLIMIT_AS, 0}});
  // Allocators read the clock; the address sanitizer calls sigaltstack.
  for (const int call : {SCMP_SYS(munmap), SCMP_SYS(mremap), SCMP_SYS(brk),
                         SCMP_SYS(clock_gettime), SCMP_SYS(sigaltstack),
                         SCMP_SYS(restart_syscall), SCMP_SYS(exit_group)}) {
    allow(call);
  }
  return result != 0 ? result : ::seccomp_load(filter);
}

absl::Status FilterSystemCalls() {
  scmp_filter_ctx filter = ::seccomp_init(SCMP_ACT_ERRNO(EPERM));
  if (filter == nullptr) return FailedStep("seccomp", ENOSYS);
  ::seccomp_attr_set(filter, SCMP_FLTATR_API_SYSRAWRC, 1);
  const int result = LoadFilter(filter);
  ::seccomp_release(filter);
  return result == 0 ? absl::OkStatus() : FailedStep("seccomp", -result);
}

}  // namespace

absl::Status AddressSpaceLimit::Enforce() {
  constexpr char kPath[] = "/proc/self/statm";
  const int fd = ::open(kPath, O_RDONLY);
  std::array<char, 32> text = {};
  if (fd < 0 || ::read(fd, text.data(), text.size() - 1) < 0) {
    return FailedStep(kPath, errno);
  }
  ::close(fd);
  bytes_ += std::strtoull(text.data(), nullptr, 10) * ::getpagesize();
  rlimit limit = {};
  if (::getrlimit(RLIMIT_AS, &limit) != 0)
    return FailedStep("getrlimit", errno);
  hard_limit_ = std::min<uint64_t>(limit.rlim_cur, bytes_ + most_extra_bytes_);
  limit = {std::min(bytes_, hard_limit_), hard_limit_};
  if (::setrlimit(RLIMIT_AS, &limit) != 0)
    return FailedStep("setrlimit", errno);
  return absl::OkStatus();
}

void AddressSpaceLimit::Allow(uint64_t extra_bytes) {
  constexpr uint64_t kStepBytes = 1 << 20;
  if (hard_limit_ == 0 || extra_bytes < extra_bytes_ + kStepBytes) return;
  extra_bytes_ = extra_bytes;
  const rlimit limit = {std::min(bytes_ + extra_bytes, hard_limit_),
                        hard_limit_};
  ::setrlimit(RLIMIT_AS, &limit);
}

absl::Status ConfineProcess(AddressSpaceLimit* limit) {
  ::closefrom(STDERR_FILENO + 1);  // what libraries have opened
  VolunteerForOomKiller();
  absl::Status status;
  if (kLimitsAddressSpace) status = limit->Enforce();
  for (const int resource :
       {RLIMIT_CORE, RLIMIT_FSIZE, RLIMIT_NOFILE, RLIMIT_NPROC}) {
    status.Update(LowerLimit(resource, 0));
  }
  // With CAP_SYS_RESOURCE it could raise its hard limit.
  __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> none = {};
  ::syscall(SYS_capset, &header, none.data());
  // RLIMIT_CORE does not apply if core dumps go to a program.
  ::prctl(PR_SET_DUMPABLE, 0);
  return status.ok() ? FilterSystemCalls() : status;
}

}  // namespace kv739::redis
