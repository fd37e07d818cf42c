#include "server/os/open_files.h"

#include <sys/resource.h>

#include <algorithm>

namespace kv739::server {
namespace {

// The log, its spares, the directory of the store, loops, timers and peers.
constexpr uint64_t kLeastForOwn = 128;

OpenFiles Divide(uint64_t limit) {
  // The store keeps all of its files open, so a quarter is for them; where
  // there is little, clients and own files have half each.
  const uint64_t own =
      std::min(std::max(limit / 4, kLeastForOwn), (limit + 1) / 2);
  return {limit, limit - own};
}

}  // namespace

OpenFiles RaiseOpenFiles() {
  rlimit files;
  if (::getrlimit(RLIMIT_NOFILE, &files) == 0 &&
      files.rlim_cur < files.rlim_max) {
    files.rlim_cur = files.rlim_max;
    // When it is refused the old limit stays, and is what is told below.
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  return CurrentOpenFiles();
}

OpenFiles CurrentOpenFiles() {
  rlimit files;
  // Fails only for a bad pointer or an unknown resource.
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return Divide(1024);
  return Divide(files.rlim_cur);
}

}  // namespace kv739::server
