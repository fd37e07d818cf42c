// Where SCAN calls ended inside very large slots. It is only a cache: a server
// that does not have a position searches the slot for it.
//
// A position is a key that starts with the prefix of its scan, and only scans
// with that prefix find it. So it tells a caller nothing that it may not read.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_COMMANDS_SCAN_POSITIONS_H_
#define KV739_SERVER_REDIS_COMMANDS_SCAN_POSITIONS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>

namespace kv739::redis {

class ScanPositions {
 public:
  // Beyond this the oldest one is dropped.
  static constexpr size_t kCapacity = 4096;

  // Empty if there is none.
  std::string Find(uint64_t cursor, const std::string& prefix) const {
    const auto found = keys_.find({cursor, prefix});
    return found == keys_.end() ? "" : found->second;
  }

  void Set(uint64_t cursor, const std::string& prefix, std::string key) {
    const auto [at, added] =
        keys_.insert_or_assign({cursor, prefix}, std::move(key));
    if (added) by_age_.push_back(at);
    if (by_age_.size() <= kCapacity) return;
    keys_.erase(by_age_.front());
    by_age_.pop_front();
  }

 private:
  using Keys = std::map<std::pair<uint64_t, std::string>, std::string>;

  Keys keys_;
  std::deque<Keys::iterator> by_age_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SCAN_POSITIONS_H_
