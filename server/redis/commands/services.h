// The state of one connection, and what all connections of a listener share.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_COMMANDS_SERVICES_H_
#define KV739_SERVER_REDIS_COMMANDS_SERVICES_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/request/redis_key_names.h"
#include "server/redis/messages/subscriptions.h"
#include "server/redis/protocol/reply.h"
#include "server/redis/workspace/backend.h"

namespace kv739::redis {

class BlockedClients;
class Broker;
class Failover;
class Executor;   // only sessions use it
class HandOvers;  // likewise
class LimitedClients;
class ReadBudget;
class ScanPositions;
class ScriptStore;

struct ClientState {
  uint64_t id = 0;
  std::string local_address;    // the remote one is in the identity
  absl::Duration connected_at;  // Backend::MonotonicTime()
  absl::Duration active_at;
  // Who it is without AUTH: a certificate's owner, or nobody.
  std::shared_ptr<const Identity> initial_identity;
  std::shared_ptr<const Identity> identity;
  Protocol protocol = Protocol::kResp2;
  Database database = {};
  std::string name;
  std::string library_name;
  std::string library_version;
  // Of subscriptions.
  std::array<std::set<std::string>, kTopicKinds.size()> topics;
  const char* last_command = "NULL";
  bool asks_sentinel = false;  // it has connected to that port
  std::string master_name;     // that it has last asked for
  bool blocked = false;
  bool closing = false;  // the connection ends after the current reply

  size_t subscriptions() const {
    return topics[kChannel].size() + topics[kPattern].size() +
           topics[kShard].size();
  }
};

struct Services {
  Backend* backend = nullptr;
  Executor* executor = nullptr;
  ReadBudget* budget = nullptr;
  ScriptStore* scripts = nullptr;
  ScanPositions* scan_positions = nullptr;
  BlockedClients* blocked = nullptr;
  HandOvers* hand_overs = nullptr;
  Broker* broker = nullptr;
  LimitedClients* limited = nullptr;
  EngineOptions options;
  uint64_t random = 0;       // for NextRandom()
  bool allow_flush = false;  // of database 0, and FLUSHALL
  uint16_t port = 0;
  uint32_t max_connections = 0;
  absl::Duration started_at;  // Backend::MonotonicTime()
  // Counts an unknown command, or "command|subcommand". Any thread.
  std::function<void(absl::string_view name)> count_unknown =
      [](absl::string_view) {};
  // Counts and logs that a job has ended at a limit, because its application
  // may ignore the error and try again for ever.
  std::function<void(Limit, absl::string_view job, absl::string_view error)>
      report_limit = [](auto...) {};

  Failover* failover = nullptr;  // set if there is a sentinel port

  // Sessions maintain these.
  std::map<uint64_t, const ClientState*> clients;  // by id
  uint64_t total_connections = 0;
  uint64_t total_commands = 0;
  Lookups lookups;  // the executor adds to these

  // For INFO: the last counts, and when counting last began.
  struct KeyCount {
    uint64_t keys = 0;
    uint64_t expiring = 0;
  };
  std::array<KeyCount, kDatabases> key_counts = {};
  absl::Duration counted_at = -absl::InfiniteDuration();
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_SERVICES_H_
