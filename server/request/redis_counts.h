// What the Redis listener counts for the metrics. Threads: any.
#ifndef KV739_SERVER_REQUEST_REDIS_COUNTS_H_
#define KV739_SERVER_REQUEST_REDIS_COUNTS_H_

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/string_view.h"

namespace kv739::server {

class RedisCounts {
 public:
  static constexpr size_t kMaxNames = 128;
  static constexpr size_t kMaxNameBytes = 32;
  // Stands for further names, and for bytes that are no command's name.
  static constexpr char kOtherName[] = "other";

  void AddUnknown(absl::string_view name) {
    const std::string label =
        IsName(name) ? absl::AsciiStrToLower(name) : kOtherName;
    const std::lock_guard lock(mutex_);
    const bool fits = unknown_.size() <= kMaxNames || unknown_.contains(label);
    ++unknown_[fits ? label : kOtherName];
  }
  std::map<std::string, uint64_t> unknown() const {
    const std::lock_guard lock(mutex_);
    return unknown_;
  }

  std::atomic<uint64_t> connections{0};  // open
  std::atomic<uint64_t> refused_connections{0};
  std::atomic<uint64_t> commands{0};
  // Jobs that have ended at a limit, in the order of redis::Limit.
  static constexpr std::array<const char*, 3> kLimits = {"time", "memory",
                                                         "size"};
  std::array<std::atomic<uint64_t>, kLimits.size()> limit_errors = {};

 private:
  static bool IsName(absl::string_view name) {
    return !name.empty() && name.size() <= kMaxNameBytes &&
           std::all_of(name.begin(), name.end(), [](char c) {
             return absl::ascii_isalpha(c) || c == '|' || c == '-' ||
                    c == '_' || c == '.';
           });
  }

  mutable std::mutex mutex_;
  std::map<std::string, uint64_t> unknown_ = {{kOtherName, 0}};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_REDIS_COUNTS_H_
