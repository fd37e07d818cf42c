// What a server and its Lua process tell each other about a batch, in the field
// encoding. Both are the same program file, so the format has no version.
#ifndef KV739_SERVER_REDIS_SCRIPT_SCRIPT_MESSAGES_H_
#define KV739_SERVER_REDIS_SCRIPT_SCRIPT_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "kv/cluster/namespaces.h"
#include "server/redis/commands/job_codec.h"

namespace kv739::redis {

struct ScriptRequest {
  uint64_t now_unix_ns = 0;
  uint64_t max_reply_bytes = 0;
  // Of EngineOptions.
  uint64_t timeout_ms = 0;
  uint32_t max_key_bytes = 0;
  uint32_t max_value_bytes = 0;
  uint64_t max_command_bytes = 0;
  uint64_t page_bytes = 0;
  bool holds_popped = false;
  uint64_t server_id = 0;
  uint64_t transaction_bytes = 0;
  uint64_t script_time_ms = 0;
  kv::Namespaces expiring;  // of the cluster map
  static auto Fields(auto& self) {
    return std::tie(self.now_unix_ns, self.max_reply_bytes, self.timeout_ms,
                    self.max_key_bytes, self.max_value_bytes,
                    self.max_command_bytes, self.page_bytes, self.holds_popped,
                    self.server_id, self.transaction_bytes, self.script_time_ms,
                    self.expiring);
  }
};

// A list of these begins with their number.
struct SentKey {
  std::string key;
  bool found = false;
  std::string value;
  kv::ValueType type = kv::ValueType::kBytes;
  kv::Version version = 0;
  kv::Millis ttl_ms = 0;
  kv::Millis expiry = 0;
  static auto Fields(auto& self) {
    return std::tie(self.key, self.found, self.value, self.type, self.version,
                    self.ttl_ms, self.expiry);
  }
};

struct PermissionQuestion {
  std::string key;
  bool writes = false;
  static auto Fields(auto& self) { return std::tie(self.key, self.writes); }
};

struct ListQuestion {
  Arguments arguments;
  uint8_t database = 0;  // Database::Encode()
  static auto Fields(auto& self) {
    return std::tie(self.arguments, self.database);
  }
};

// The transaction follows it, unless the pass is void or aborted.
struct ScriptResult {
  // As in Evaluation.
  std::optional<std::string> abort;
  bool overflowed = false;
  bool may_run_alone = false;
  bool adds = false;
  JobEffects effects;
  std::optional<Limit> limit;
  std::vector<std::string> limit_errors;  // as in Pass
  static auto Fields(auto& self) {
    return std::tie(self.abort, self.overflowed, self.may_run_alone, self.adds,
                    self.effects, self.limit, self.limit_errors);
  }
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_SCRIPT_SCRIPT_MESSAGES_H_
