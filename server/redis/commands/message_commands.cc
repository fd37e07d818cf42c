// PUBLISH and PUBSUB. Sessions execute the commands that subscribe.
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "kv/base/fields.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/messages/broker.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

template <bool kSharded>
void RunPublish(KeyContext& c) {
  if (c[1].size() > kMaxChannelBytes)
    return c.reply().Error(ChannelTooLong(c[1]));
  // Counting the receivers matches the channel with each pattern.
  c.keys().CountWork(c[1].size() * Subscriptions::kMaxPatterns);
  const std::string error =
      c.pass().CheckPermission(c.identity(), c[1], /*writes=*/true);
  if (!error.empty()) return c.reply().Error(error);
  const std::string record =
      kv::EncodeFields(kSharded ? MessageRecord(ShardMessage{{c[1], c[2]}})
                                : MessageRecord(Message{c[1], c[2]}));
  if (!c.CheckValueSize(record.size())) return;
  c.keys().Publish(record);
  const auto& count = c.pass().options->count_receivers;
  const std::optional<uint64_t>& known = c.call().receivers;
  c.reply().Count(known ? *known : count ? count(c[1], kSharded) : 0);
}

absl::StatusOr<Query> ParseQuery(const Arguments& arguments) {
  const std::string name = absl::AsciiStrToLower(Excerpt(arguments[1]));
  Query query{.names = {arguments.begin() + 2, arguments.end()}};
  if (name == "shardchannels") query.kind = Query::Kind::kShardChannels;
  if (name == "numsub" || name == "shardnumsub") {
    query.kind = name == "numsub" ? Query::Kind::kSubscribers
                                  : Query::Kind::kShardSubscribers;
    return query;
  }
  if (name != "numpat" && name != "channels" && name != "shardchannels") {
    return absl::InvalidArgumentError(UnknownSubcommand(arguments));
  }
  if (query.names.size() > (name == "numpat" ? 0 : 1)) {
    return absl::InvalidArgumentError(WrongArity("pubsub|" + name));
  }
  if (name == "numpat") return Query{Query::Kind::kPatterns};
  if (query.names.empty()) query.names = {"*"};
  const absl::Status valid = Pattern::Parse(query.names[0]).status();
  if (!valid.ok()) return valid;
  return query;
}

// A role with a prefix sees only its own channels.
std::string ReplyToQuery(const Query& query, const ClientState& client,
                         Subscriptions::Counts counts) {
  const server::Caller& caller = client.identity->sender.requester.caller;
  std::erase_if(counts, [&caller](const auto& one) {
    return caller != nullptr && !caller->May(Role::kReader, one.first);
  });
  Reply reply(client.protocol);
  if (query.kind == Query::Kind::kPatterns) {
    reply.Count(counts.size());
  } else if (query.lists()) {
    reply.Array(counts.size());
    for (const auto& [channel, count] : counts) reply.Bulk(channel);
  } else {
    reply.Array(2 * query.names.size());
    for (const std::string& channel : query.names) {
      reply.Bulk(channel);
      reply.Count(counts[channel]);
    }
  }
  return reply.Take();
}

void PubSubCommand(ClusterContext context) {
  const absl::StatusOr<Query> query = ParseQuery(context.arguments);
  if (!query.ok()) return context.done(EncodeError(query.status().message()));
  Broker& broker = *context.services->broker;
  broker.Ask(*query, [query = *query, context = std::move(context)](
                         const std::string& error,
                         Subscriptions::Counts counts) mutable {
    context.done(error.empty()
                     ? ReplyToQuery(query, *context.client, std::move(counts))
                     : EncodeError(error));
  });
}

}  // namespace

absl::Span<const Command> MessageCommands() {
  using enum Command::Flag;
  constexpr uint16_t kSubscribes = kSubscription | kNotInMulti;
  static constexpr Command kRows[] = {
      {"publish", 3, kWrite, {}, RunPublish<false>},
      {"spublish", 3, kWrite, {}, RunPublish<true>},
      {.name = "pubsub", .arity = -2, .in_cluster = PubSubCommand},
      {"subscribe", -2, kSubscribes},
      {"psubscribe", -2, kSubscribes},
      {"unsubscribe", -1, kSubscribes},
      {"punsubscribe", -1, kSubscribes},
      {"ssubscribe", -2, kSubscribes},
      {"sunsubscribe", -1, kSubscribes},
  };
  return kRows;
}

}  // namespace kv739::redis
