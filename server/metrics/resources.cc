#include "server/metrics/resources.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include <fstream>
#include <utility>

namespace kv739::server {

uint64_t ReadResidentBytes() {
  uint64_t all_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> all_pages >> resident_pages;
  return resident_pages * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

ResourceMonitor::ResourceMonitor(Parts parts) : parts_(std::move(parts)) {
  LookAtDisk();
}

void ResourceMonitor::LookAtDisk() {
  struct statvfs space = {};
  if (::statvfs(parts_.directory.c_str(), &space) != 0) return;
  const uint64_t size = uint64_t{space.f_blocks} * space.f_frsize;
  const uint64_t limit = parts_.max_disk_bytes;
  disk_total_bytes_ = limit > 0 && limit < size ? limit : size;
}

Resources ResourceMonitor::Read() const {
  return {.disk_free_bytes = parts_.disk_free_bytes(),
          .disk_total_bytes = disk_total_bytes_,
          .data_bytes = parts_.data_bytes(),
          .memory_bytes = ReadResidentBytes(),
          .memory_limit_bytes = parts_.memory_limit_bytes};
}

}  // namespace kv739::server
