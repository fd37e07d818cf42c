// Reads a file only as far as the kernel's page cache has it. Any thread.
#ifndef KV739_KV_STORE_PAGE_CACHE_FILE_H_
#define KV739_KV_STORE_PAGE_CACHE_FILE_H_

#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/types/span.h"

namespace kv739::kv {

class PageCacheFile {
 public:
  // If the file cannot be opened, or descriptors are scarce, nothing counts as
  // cached.
  explicit PageCacheFile(const std::string& path)
      : fd_(open(path.c_str(), O_RDONLY | O_CLOEXEC)) {
    // The kernel gives the lowest free number.
    if (fd_ >= 0 && fd_ > sysconf(_SC_OPEN_MAX) / kShareOfDescriptors) {
      close(std::exchange(fd_, -1));
    }
    if (fd_ >= 0) posix_fadvise(fd_, 0, 0, POSIX_FADV_RANDOM);
  }
  ~PageCacheFile() {
    if (fd_ >= 0) close(fd_);
  }
  PageCacheFile(const PageCacheFile&) = delete;
  PageCacheFile& operator=(const PageCacheFile&) = delete;

  // False if some of it is not cached, or the file system cannot tell.
  bool Read(uint64_t offset, absl::Span<char> out) const {
    const iovec part = {out.data(), out.size()};
    return fd_ >= 0 && preadv2(fd_, &part, 1, static_cast<off_t>(offset),
                               RWF_NOWAIT) == static_cast<ssize_t>(out.size());
  }

 private:
  static constexpr int kShareOfDescriptors = 8;

  int fd_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_PAGE_CACHE_FILE_H_
