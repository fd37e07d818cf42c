// What `kv739 watch` and `kv739 elect --observe` print for an event. No line
// contains a control character other than tabs and its newline.
#ifndef KV739_CLIENT_COMMAND_COORDINATION_EVENT_LINES_H_
#define KV739_CLIENT_COMMAND_COORDINATION_EVENT_LINES_H_

#include <optional>
#include <string>
#include <utility>

#include "kv/watch/watcher.h"

namespace kv739::command {

std::string WatchLine(const kv::WatchEvent& event, bool json);

// Follows the key of an election, from a listing on.
class LeaderLines {
 public:
  explicit LeaderLines(std::string key) : key_(std::move(key)) {}

  // "" if the leader has not changed.
  std::string After(const kv::WatchEvent& event, bool json);

 private:
  const std::string key_;
  std::string name_;
  kv::Version token_ = 0;  // 0: no leader
  std::optional<kv::Version> printed_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_COORDINATION_EVENT_LINES_H_
