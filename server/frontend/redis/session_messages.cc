// The part of a session that subscribes, and receives messages.
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/redis/session.h"
#include "server/redis/messages/broker.h"

namespace kv739::redis {
namespace {

// The error, or empty.
std::string CheckSubscription(const Backend& backend, const Identity& identity,
                              const std::string& name, bool is_pattern) {
  if (name.size() > kMaxChannelBytes) return ChannelTooLong(name);
  if (!is_pattern) return CheckPermission(backend, identity, name, false);
  const absl::StatusOr<Pattern> pattern = Pattern::Parse(name);
  return pattern.ok() ? CheckPermission(backend, identity,
                                        pattern->fixed_prefix(), false)
                      : std::string(pattern.status().message());
}

void AddConfirmation(absl::string_view command, const std::string* name,
                     size_t count, Reply* reply) {
  reply->Push(3);
  reply->Bulk(command);
  name == nullptr ? reply->Null() : reply->Bulk(*name);
  reply->Count(count);
}

}  // namespace

std::string Session::CheckWhileSubscribed(const Command& command) const {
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
  const bool of_patterns = name[0] == 'p';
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
    Unsubscribe(std::move(arguments), of_patterns, &reply);
    return Answer(reply.Take());
  }
  for (const std::string& one : arguments) {
    const std::string error = CheckSubscription(
        *services_->backend, *client_.identity, one, of_patterns);
    if (!error.empty()) return Answer(EncodeError(error));
  }
  waiting_ = true;
  services_->broker->Listen([this, self = shared_from_this(), of_patterns,
                             names = std::move(arguments)](
                                const std::string& error) {
    Resume(error.empty() && output_ != nullptr ? Subscribe(names, of_patterns)
                                               : EncodeError(error));
  });
}

std::string Session::Subscribe(const Arguments& names, bool to_patterns) {
  Reply reply(client_.protocol, SIZE_MAX / 2);
  for (const std::string& name : names) {
    const std::string error =
        services_->broker->subscriptions().Add(this, to_patterns, name);
    if (!error.empty()) {
      reply.Error(error);
      break;
    }
    (to_patterns ? client_.patterns : client_.channels).insert(name);
    AddConfirmation(to_patterns ? "psubscribe" : "subscribe", &name,
                    client_.subscriptions(), &reply);
  }
  return reply.Take();
}

// Without names, from all. `reply` may be null.
void Session::Unsubscribe(Arguments names, bool from_patterns, Reply* reply) {
  std::set<std::string>& own =
      from_patterns ? client_.patterns : client_.channels;
  const absl::string_view command =
      from_patterns ? "punsubscribe" : "unsubscribe";
  if (names.empty()) names.assign(own.begin(), own.end());
  for (const std::string& name : names) {
    if (own.erase(name) > 0)
      services_->broker->subscriptions().Remove(this, from_patterns, name);
    if (reply != nullptr)
      AddConfirmation(command, &name, client_.subscriptions(), reply);
  }
  if (names.empty() && reply != nullptr) {
    AddConfirmation(command, nullptr, client_.subscriptions(), reply);
  }
}

void Session::OnMessage(const std::string* pattern, absl::string_view channel,
                        absl::string_view payload) {
  Reply message(client_.protocol);
  message.Push(pattern == nullptr ? 3 : 4);
  message.Bulk(pattern == nullptr ? "message" : "pmessage");
  if (pattern != nullptr) message.Bulk(*pattern);
  message.Bulk(channel);
  message.Bulk(payload);
  output_->Push(message.Take());
}

void Session::OnGap() {
  output_->Abort("this server has missed messages for its subscribers");
}

// A token may have expired, and in RESP3 a subscriber may have sent AUTH.
void Session::CheckCredentials() {
  if (client_.identity->sender.free) return;
  Authenticate();
  for (const bool is_pattern : {false, true}) {
    for (const std::string& name :
         is_pattern ? client_.patterns : client_.channels) {
      if (CheckSubscription(*services_->backend, *client_.identity, name,
                            is_pattern)
              .empty()) {
        continue;
      }
      return output_->Abort(
          "the subscriber's credentials have expired or were removed");
    }
  }
}

}  // namespace kv739::redis
