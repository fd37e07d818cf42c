// The contents of a small file, read again when the file changes.
//
// Threads: one at a time.
#ifndef KV739_KV_NET_WATCHED_FILE_H_
#define KV739_KV_NET_WATCHED_FILE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace kv739 {

class WatchedFile {
 public:
  static constexpr size_t kMaxBytes = 64 << 20;

  // Reads the file. The path "" stands for no file. A pipe is read only here.
  explicit WatchedFile(std::string path);

  // Reads the file if its metadata has changed, if the last attempt failed, or
  // if `force` is set. Returns whether contents() has changed.
  bool Poll(bool force);

  const std::string& path() const { return path_; }
  // Errors begin with the path: NOT_FOUND, PERMISSION_DENIED (also if it has a
  // private key and every user may read it), INVALID_ARGUMENT (empty or too
  // large).
  const absl::StatusOr<std::string>& contents() const { return contents_; }

 private:
  using Stamp = std::array<int64_t, 4>;

  absl::StatusOr<std::string> Read(bool first);

  const std::string path_;
  bool is_pipe_ = false;
  Stamp stamp_ = {};
  absl::StatusOr<std::string> contents_ = std::string();
};

}  // namespace kv739

#endif  // KV739_KV_NET_WATCHED_FILE_H_
