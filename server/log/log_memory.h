// The newest lines of the log, for whoever asks this server what has happened
// lately.
//
// Threads: any.
#ifndef KV739_SERVER_LOG_MEMORY_H_
#define KV739_SERVER_LOG_MEMORY_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kv739::server {

struct LogLine {
  int64_t unix_ms = 0;
  std::string level;  // "info"
  std::string text;
  bool role_change = false;
  std::string type = {};  // one of kv::kEventTypes
};

class LogMemory {
 public:
  static constexpr size_t kLines = 200;
  static constexpr size_t kLineBytes = 500;  // callers cut longer ones

  // Role changes displace other lines only until they fill half of the memory.
  void Add(LogLine line) {
    const std::lock_guard lock(mutex_);
    lines_.push_back(std::move(line));
    if (lines_.size() <= kLines) return;
    const auto is_role = [](const LogLine& l) { return l.role_change; };
    const auto roles = std::count_if(lines_.begin(), lines_.end(), is_role);
    lines_.erase(static_cast<size_t>(roles) > kLines / 2
                     ? std::find_if(lines_.begin(), lines_.end(), is_role)
                     : lines_.begin());
  }
  // The oldest of them first.
  std::vector<LogLine> Newest(size_t most) const {
    const std::lock_guard lock(mutex_);
    const size_t skipped = lines_.size() - std::min(lines_.size(), most);
    return {lines_.begin() + static_cast<ptrdiff_t>(skipped), lines_.end()};
  }

 private:
  mutable std::mutex mutex_;
  std::deque<LogLine> lines_;
};

// Of this process; lives for ever.
LogMemory& RecentLog();

}  // namespace kv739::server

#endif  // KV739_SERVER_LOG_MEMORY_H_
