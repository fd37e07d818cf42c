// The part of a session that subscribes, and receives messages.
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/redis/session.h"
#include "server/redis/messages/broker.h"

namespace kv739::redis {
namespace {

// Redis itself publishes on these channels, so a subscriber would wait in vain.
// A pattern such as __key*__:* has only the start of one.
std::string CheckIsPublished(absl::string_view start, bool is_open) {
  constexpr std::pair<const char*, const char*> kMissing[] = {
      {"__keyspace@", "keyspace notifications"},
      {"__keyevent@", "keyspace notifications"},
      {"__redis__:invalidate", "client-side caching"}};
  for (const auto& [channel, feature] : kMissing) {
    if (absl::StartsWith(start, channel) ||
        (is_open && start.size() > 2 && absl::StartsWith(channel, start))) {
      return absl::StrCat("ERR kv739 does not support ", feature,
                          ", so this subscription would get no messages; to "
                          "follow keys, use a kv739 watch");
    }
  }
  return "";
}

// The error, or empty.
std::string CheckSubscription(const Backend& backend, const Identity& identity,
                              const std::string& name, TopicKind kind) {
  if (name.size() > kMaxChannelBytes) return ChannelTooLong(name);
  std::string start = name;
  if (kind == kPattern) {
    const absl::StatusOr<Pattern> pattern = Pattern::Parse(name);
    if (!pattern.ok()) return std::string(pattern.status().message());
    start = pattern->fixed_prefix();
  }
  const std::string error = CheckIsPublished(start, start != name);
  return error.empty() ? CheckPermission(backend, identity, start, false)
                       : error;
}

// A sentinel's subscribers need no credentials, so they get little memory.
std::string CheckSentinelTopic(const ClientState& client,
                               const std::string& name) {
  if (client.subscriptions() < 128 && name.size() <= 128) return "";
  return "ERR a sentinel takes 128 subscriptions of up to 128 bytes";
}

std::string NameWithKind(TopicKind kind, absl::string_view name) {
  return absl::StrCat(kind == kPattern ? "p" : kind == kShard ? "s" : "", name);
}

// Sharded channels are counted apart from the others.
void AddConfirmation(const ClientState& client, TopicKind kind,
                     absl::string_view command, const std::string* name,
                     Reply* reply) {
  const size_t sharded = client.topics[kShard].size();
  reply->Push(3);
  reply->Bulk(NameWithKind(kind, command));
  name == nullptr ? reply->Null() : reply->Bulk(*name);
  reply->Count(kind == kShard ? sharded : client.subscriptions() - sharded);
}

}  // namespace

std::string Session::CheckWhileSubscribed(const Command& command) const {
  if (client_.asks_sentinel) return "";
  if (client_.subscriptions() == 0 || client_.protocol == Protocol::kResp3)
    return "";
  const absl::string_view name = command.name;
  if (command.Has(Command::kSubscription) || name == "ping" || name == "quit" ||
      name == "reset") {
    return "";
  }
  return absl::StrCat(
      "ERR Can't execute '", name,
      "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
      "RESET are allowed in this context");
}

// Also PING, which has another reply for a subscriber in RESP2.
void Session::RunSubscription(Pending next) {
  const absl::string_view name = next.command->name;
  Arguments& arguments = next.arguments;
  const TopicKind kind = name[0] == 'p'                          ? kPattern
                         : name[0] == 's' && name != "subscribe" ? kShard
                                                                 : kChannel;
  Reply reply(client_.protocol);
  if (name == "ping") {
    if (arguments.size() > 2) return Answer(EncodeError(WrongArity(name)));
    reply.Array(2);
    reply.Bulk("pong");
    reply.Bulk(arguments.size() == 2 ? arguments[1] : "");
    return Answer(reply.Take());
  }
  arguments.erase(arguments.begin());
  if (absl::EndsWith(name, "unsubscribe")) {
    Unsubscribe(std::move(arguments), kind, &reply);
    return Answer(reply.Take());
  }
  if (client_.asks_sentinel) return Answer(Subscribe(arguments, kind));
  for (const std::string& one : arguments) {
    const std::string error =
        CheckSubscription(*services_->backend, *client_.identity, one, kind);
    if (!error.empty()) return Answer(EncodeError(error));
  }
  waiting_ = true;
  services_->broker->Listen(
      [this, self = shared_from_this(), kind,
       names = std::move(arguments)](const std::string& error) {
        Resume(error.empty() && output_ != nullptr ? Subscribe(names, kind)
                                                   : EncodeError(error));
      });
}

std::string Session::Subscribe(const Arguments& names, TopicKind kind) {
  Reply reply(client_.protocol, SIZE_MAX / 2);
  for (const std::string& name : names) {
    const std::string error =
        client_.asks_sentinel
            ? CheckSentinelTopic(client_, name)
            : services_->broker->subscriptions().Add(this, kind, name);
    if (!error.empty()) {
      reply.Error(error);
      break;
    }
    client_.topics[kind].insert(name);
    AddConfirmation(client_, kind, "subscribe", &name, &reply);
  }
  return reply.Take();
}

// Without names, from all. `reply` may be null.
void Session::Unsubscribe(Arguments names, TopicKind kind, Reply* reply) {
  std::set<std::string>& own = client_.topics[kind];
  if (names.empty()) names.assign(own.begin(), own.end());
  for (const std::string& name : names) {
    if (own.erase(name) > 0)
      services_->broker->subscriptions().Remove(this, kind, name);
    if (reply != nullptr)
      AddConfirmation(client_, kind, "unsubscribe", &name, reply);
  }
  if (names.empty() && reply != nullptr)
    AddConfirmation(client_, kind, "unsubscribe", nullptr, reply);
}

void Session::UnsubscribeFromAll() {
  for (const TopicKind kind : kTopicKinds) Unsubscribe({}, kind, nullptr);
}

void Session::OnMessage(TopicKind kind, const std::string& topic,
                        absl::string_view channel, absl::string_view payload) {
  Reply message(client_.protocol);
  message.Push(kind == kPattern ? 4 : 3);
  message.Bulk(NameWithKind(kind, "message"));
  if (kind == kPattern) message.Bulk(topic);
  message.Bulk(channel);
  message.Bulk(payload);
  output_->Push(message.Take());
}

void Session::Announce(raft::NodeId lost) {
  if (!client_.asks_sentinel) return;
  const auto publish = [this](const char* channel, const std::string& text) {
    if (client_.topics[kChannel].contains(channel))
      OnMessage(kChannel, channel, channel, text);
    for (const std::string& topic : client_.topics[kPattern]) {
      if (auto glob = Pattern::Parse(topic);
          glob.ok() && glob->Matches(channel))
        OnMessage(kPattern, topic, channel, text);
    }
  };
  const auto& listed = services_->failover->names();
  std::set<std::string> names(listed.begin(), listed.end());
  if (!client_.master_name.empty()) names.insert(client_.master_name);
  const std::string host =
      kv::Address::Parse(client_.local_address).value_or(kv::Address()).host;
  const kv::Address from = services_->failover->AddressOf(lost, host);
  for (const std::string& name : names) {
    const std::string old = absl::StrCat(name, " ", from.host, " ", from.port);
    publish("+sdown", "master " + old);
    // Clients ignore the old address, so the new one is the answer to a query.
    if (const auto to = services_->failover->Master(name, host))
      publish("+switch-master",
              absl::StrCat(old, " ", to->host, " ", to->port));
  }
}

void Session::OnGap() {
  output_->Abort("this server has missed messages for its subscribers");
}

// A token may have expired, and in RESP3 a subscriber may have sent AUTH.
void Session::CheckCredentials() {
  if (client_.identity->sender.free) return;
  Authenticate();
  for (const TopicKind kind : kTopicKinds) {
    for (const std::string& name : client_.topics[kind]) {
      if (CheckSubscription(*services_->backend, *client_.identity, name, kind)
              .empty()) {
        continue;
      }
      return output_->Abort(
          "the subscriber's credentials have expired or were removed");
    }
  }
}

}  // namespace kv739::redis
