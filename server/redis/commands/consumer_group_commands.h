// What the commands of consumer groups share.
#ifndef KV739_SERVER_REDIS_COMMANDS_CONSUMER_GROUP_COMMANDS_H_
#define KV739_SERVER_REDIS_COMMANDS_CONSUMER_GROUP_COMMANDS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "kv/collection/consumer_groups.h"
#include "server/redis/commands/stream_commands.h"

namespace kv739::redis {

using kv::ConsumerGroup;

// The group that two arguments name. None after replying with an error, which
// for a missing one ends with `context`.
std::optional<ConsumerGroup> OpenGroup(KeyContext& c, size_t key, size_t group,
                                       absl::string_view context = "");
std::string NoGroupForKey(const KeyContext& c);  // in arguments 2 and 3
bool CheckConsumerName(const KeyContext& c, size_t n);

// How many entries were ever added up to this id, if that is known. `known` is
// that number if XDEL has removed no entry from the id on.
std::optional<uint64_t> EntriesUpTo(Collection& stream, StreamId id,
                                    std::optional<uint64_t> known);
uint64_t IdleMs(const KeyContext& c, uint64_t since_unix_ms);

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_CONSUMER_GROUP_COMMANDS_H_
