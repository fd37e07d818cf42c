#include "client/command/base/descendants.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <charconv>
#include <cstdio>
#include <string_view>

#include "kv/base/descriptor.h"

namespace kv739::command {
namespace {

// The number at the start of `text`, or 0.
pid_t LeadingPid(std::string_view text) {
  pid_t pid = 0;
  std::from_chars(text.data(), text.data() + text.size(), pid);
  return pid;
}

bool ProcShowsOwnPids() {
  char link[16];
  const ssize_t size = readlink("/proc/self", link, sizeof link);
  return size > 0 && LeadingPid(std::string_view(link, size)) == getpid();
}

// 0 if the process is gone.
pid_t ParentPid(pid_t pid) {
  char text[256];
  std::snprintf(text, sizeof text, "/proc/%d/stat", pid);
  const kv::Descriptor file(open(text, O_RDONLY | O_CLOEXEC));
  const ssize_t size = read(file.get(), text, sizeof text);
  if (size <= 0) return 0;
  // "PID (NAME) S PARENT ...", where NAME can contain any character.
  const std::string_view line(text, size);
  const size_t name_end = line.rfind(')');
  constexpr size_t kToParent = sizeof(") S ") - 1;
  if (name_end == std::string_view::npos || name_end + kToParent >= line.size())
    return 0;
  return LeadingPid(line.substr(name_end + kToParent));
}

bool DescendsFrom(pid_t pid, pid_t ancestor) {
  // Reused PIDs could form a cycle.
  constexpr int kMaxDepth = 1024;
  for (int depth = 0; depth < kMaxDepth && pid > 1; ++depth) {
    pid = ParentPid(pid);
    if (pid == ancestor) return true;
  }
  return false;
}

}  // namespace

bool SignalDescendants(int signal, pid_t spared) {
  if (!ProcShowsOwnPids()) return false;
  const kv::Descriptor proc(open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const pid_t self = getpid();
  alignas(dirent64) char entries[8192];
  while (true) {
    const ssize_t size = getdents64(proc.get(), entries, sizeof entries);
    if (size <= 0) return size == 0;
    for (ssize_t at = 0; at < size;) {
      const auto* entry = reinterpret_cast<const dirent64*>(entries + at);
      const pid_t pid = LeadingPid(entry->d_name);
      if (DescendsFrom(pid, self) && getpgid(pid) != spared) kill(pid, signal);
      at += entry->d_reclen;
    }
  }
}

}  // namespace kv739::command
