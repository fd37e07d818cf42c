// Preloaded into a server: kills it before the storage operation whose number,
// counted from 1, is in KV739_CRASH_AT. An operation is a call that syncs,
// names or removes a file, or writes to the WAL.
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void Count(void) {
  static atomic_long operations;
  const char* at = getenv("KV739_CRASH_AT");
  if (at != nullptr && ++operations == strtol(at, nullptr, 10)) raise(SIGKILL);
}

#define COUNTED(result, name, parameters, arguments) \
  result name parameters {                           \
    __typeof__(name)* real = nullptr;                \
    *(void**)&real = dlsym(RTLD_NEXT, #name);        \
    Count();                                         \
    return real arguments;                           \
  }

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
COUNTED(int, fsync, (int fd), (fd))
COUNTED(int, fdatasync, (int fd), (fd))
COUNTED(int, unlink, (const char* path), (path))
COUNTED(int, rename, (const char* from, const char* to), (from, to))
COUNTED(int, link, (const char* from, const char* to), (from, to))
COUNTED(ssize_t, pwrite, (int fd, const void* bytes, size_t size, off_t at),
        (fd, bytes, size, at))
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
