#include "kv/store/space_limit.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <set>

namespace kv739::kv {
namespace {

using Clock = std::chrono::steady_clock;

// Follows links, and counts each file once. Hidden names, such as `.snapshot`,
// belong to the file system.
uint64_t BytesBelow(const std::string& directory, dev_t device,
                    std::set<ino_t>* seen) {
  uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end;
       !error && it != end; it.increment(error)) {
    struct stat file = {};
    if (it->path().filename().native().starts_with('.') ||
        stat(it->path().c_str(), &file) != 0 ||
        (S_ISDIR(file.st_mode) && file.st_dev != device) ||
        !seen->insert(file.st_ino).second) {
      continue;
    }
    bytes += std::max<uint64_t>(file.st_size, file.st_blocks * S_BLKSIZE);
    if (S_ISDIR(file.st_mode)) bytes += BytesBelow(it->path(), device, seen);
  }
  return bytes;
}

struct Count {
  uint64_t used = 0;
  uint64_t disk_free = 0;  // at that time
  Clock::time_point valid_until;
};

}  // namespace

// The ledger measures at every write of a table, so a count stays valid for
// about twenty times as long as it takes. Meanwhile, all space that the disk
// loses is assumed to go to this directory.
SpaceLedger::Probe WithSpaceLimit(SpaceLedger::Probe disk,
                                  std::string directory, dev_t device,
                                  uint64_t max_bytes) {
  if (max_bytes == 0) return disk;
  constexpr std::chrono::microseconds kValidPerFile(50);
  return [=, disk = std::move(disk), directory = std::move(directory),
          last = std::make_shared<std::pair<std::mutex, Count>>()] {
    const uint64_t free = disk().value_or(max_bytes);
    std::unique_lock lock(last->first);
    Count count = last->second;
    lock.unlock();
    if (Clock::now() >= count.valid_until) {
      std::set<ino_t> seen;
      count = {BytesBelow(directory, device, &seen), free, Clock::now()};
      count.valid_until += kValidPerFile * seen.size();
      lock.lock();
      last->second = count;
    }
    const uint64_t used = count.used + std::max(count.disk_free, free) - free;
    return std::min(free, max_bytes - std::min(max_bytes, used));
  };
}

}  // namespace kv739::kv
