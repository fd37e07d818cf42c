// What a single Redis server does with the commands of world_redis.h. It shares
// no logic with the Redis front end.
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_REDIS_KEYS_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_REDIS_KEYS_H_

#include <string>
#include <vector>

#include "kv/request/hash_value.h"
#include "tests/simulation/checks/sim_keys.h"

namespace kv739::world {

// A missing key has neither text nor fields. No client writes an empty string.
struct RedisKey {
  // `new_ttl` is the time to live that the last change has set, if that is to
  // be compared.
  static RedisKey Of(const ModelValue& value, kv::Millis new_ttl = 0);

  // Returns the reply in RESP2; of an error, only the code.
  std::string Run(const std::vector<std::string>& command);

  bool exists() const { return !text.empty() || !fields.empty(); }
  bool operator==(const RedisKey&) const = default;

  std::string text;
  kv::HashFields fields;
  // At most one of these is set.
  kv::Millis old_expiry = 0;
  kv::Millis new_ttl = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_REDIS_KEYS_H_
