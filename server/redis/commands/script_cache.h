// The scripts that one server has used most recently.
#ifndef KV739_SERVER_REDIS_COMMANDS_SCRIPT_CACHE_H_
#define KV739_SERVER_REDIS_COMMANDS_SCRIPT_CACHE_H_

#include <cstddef>
#include <list>
#include <memory>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/redis/workspace/script.h"

namespace kv739::redis {

class ScriptCache {
 public:
  static constexpr size_t kMaxScripts = 10'000;
  static constexpr size_t kMaxBytes = 32 << 20;

  struct Entry {
    std::shared_ptr<const Script> script;
    // From then on, EVAL makes sure again that the cluster has the script.
    absl::Duration register_at = -absl::InfiniteDuration();
  };

  // Null if it is missing. Valid until the next change.
  const Entry* Find(absl::string_view sha);
  // Replaces an entry with the same SHA-1.
  void Add(Entry entry);
  void Clear();

 private:
  void Remove(absl::string_view sha);

  std::list<Entry> entries_;  // the most recent first
  absl::flat_hash_map<absl::string_view, std::list<Entry>::iterator> by_sha_;
  size_t bytes_ = 0;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SCRIPT_CACHE_H_
