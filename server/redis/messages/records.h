// What servers put under their pages of kv::kMessagesId: records in the field
// encoding, one after the other. Only the feed is read.
#ifndef KV739_SERVER_REDIS_MESSAGES_RECORDS_H_
#define KV739_SERVER_REDIS_MESSAGES_RECORDS_H_

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

namespace kv739::redis {

struct Message {
  std::string channel;
  std::string payload;
  static auto Fields(auto& self) {
    return std::tie(self.channel, self.payload);
  }
};

struct ShardMessage : Message {};

// PUBSUB or SCRIPT KILL, to all servers.
struct Query {
  enum class Kind : uint8_t {
    kChannels,
    kSubscribers,
    kPatterns,
    kShardChannels,
    kShardSubscribers,
    kKill,  // the long scripts of the one user in `names`, or of all
    kLast = kKill
  };

  bool kills() const { return kind == Kind::kKill; }
  bool lists() const {
    return kind == Kind::kChannels || kind == Kind::kShardChannels;
  }

  Kind kind = Kind::kChannels;
  std::vector<std::string> names;  // of channels, or one pattern for them
  uint64_t id = 0;
  static auto Fields(auto& self) {
    return std::tie(self.kind, self.names, self.id);
  }
};

// One that answers no query marks a place in the feed.
struct QueryAnswer {
  uint64_t id = 0;
  uint64_t server = 0;
  std::map<std::string, uint64_t> counts;  // of subscribers
  bool is_too_large = false;
  static auto Fields(auto& self) {
    return std::tie(self.id, self.server, self.counts, self.is_too_large);
  }
};

using MessageRecord = std::variant<Message, Query, QueryAnswer, ShardMessage>;

inline const Message* MessageIn(const MessageRecord& record) {
  if (const auto* sharded = std::get_if<ShardMessage>(&record)) return sharded;
  return std::get_if<Message>(&record);
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_MESSAGES_RECORDS_H_
