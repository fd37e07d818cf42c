#include "server/metrics/condition.h"

#include <fcntl.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "server/os/open_files.h"

namespace kv739::server {

bool Condition::Works(absl::Duration max_sync) const {
  return (!disk || disk->full.empty()) && store.ok() && sync_failures == 0 &&
         absl::Nanoseconds(sync_nanos) <= max_sync;
}

std::vector<std::string> Condition::Problems() const {
  std::vector<std::string> problems;
  if (disk && !disk->full.empty()) {
    // The second clause lists what is still accepted, if the store works.
    problems.push_back(store.ok() ? disk->full
                                  : disk->full.substr(0, disk->full.find(';')));
  }
  if (!store.ok()) {
    problems.push_back(
        absl::StrCat("the store cannot write: ", store.message()));
  }
  if (absl::Nanoseconds(sync_nanos) > kMaxSync) {
    problems.push_back(absl::StrCat(
        "the WAL disk is stalled: a write has been in progress for ",
        sync_nanos / 1'000'000'000, " s"));
  }
  if (files_for_clients != 0 && open_files >= files_for_clients) {
    problems.push_back(
        absl::StrCat(open_files,
                     " files and connections are open, and the limit for "
                     "accepting clients is ",
                     files_for_clients,
                     ": new connections are rejected; raise ulimit -Hn, or "
                     "LimitNOFILE= in the systemd unit"));
  }
  problems.insert(problems.end(), security.problems.begin(),
                  security.problems.end());
  return problems;
}

uint64_t LowestFreeDescriptor() {
  const int fd = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (fd < 0) return CurrentOpenFiles().limit;
  ::close(fd);
  return static_cast<uint64_t>(fd);
}

}  // namespace kv739::server
