// A server's use of disk and memory, for its status and its history.
//
// Threads: any. Only LookAtDisk() can block.
#ifndef KV739_SERVER_METRICS_RESOURCES_H_
#define KV739_SERVER_METRICS_RESOURCES_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

namespace kv739::server {

// 0: not known.
struct Resources {
  uint64_t disk_free_bytes = 0;
  uint64_t disk_total_bytes = 0;
  uint64_t data_bytes = 0;    // the files of the store and the WAL
  uint64_t memory_bytes = 0;  // resident
  uint64_t memory_limit_bytes = 0;
};

// Quick, unlike ReadProcessStats(), which also lists all open files.
uint64_t ReadResidentBytes();

class ResourceMonitor {
 public:
  // The functions must not block.
  struct Parts {
    std::string directory;
    uint64_t memory_limit_bytes = 0;
    std::function<uint64_t()> disk_free_bytes;
    std::function<uint64_t()> data_bytes;
    uint64_t max_disk_bytes = 0;  // 0: no limit
  };

  explicit ResourceMonitor(Parts parts);

  // Reads the size of the file system again, because volumes can grow.
  void LookAtDisk();
  uint64_t disk_total_bytes() const { return disk_total_bytes_; }
  Resources Read() const;

 private:
  const Parts parts_;
  std::atomic<uint64_t> disk_total_bytes_{0};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_METRICS_RESOURCES_H_
