// The commands that show or change the state of a connection.
#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/commands/version.h"

namespace kv739::redis {
namespace {

constexpr size_t kMaxClientTextBytes = 256;

const server::Access& AccessOf(const LocalContext& context) {
  return context.services.backend->dispatcher().access();
}

const server::Caller& CallerOf(const ClientState& client) {
  return client.identity->sender.requester.caller;
}

// An open server accepts only what Redis without a password does: the user
// "default". False: the reply is an error.
bool LogIn(const LocalContext& context, absl::string_view user,
           absl::string_view token) {
  const server::Access& access = AccessOf(context);
  if (access.tls() == nullptr && user == "default") return true;
  const absl::StatusOr<server::Caller> caller = access.OfToken(token);
  auto identity = std::make_shared<Identity>();
  server::Sender& sender = identity->sender;
  sender = context.client.initial_identity->sender;
  sender.requester.caller = caller.value_or(nullptr);
  context.services.backend->dispatcher().Authenticate(&sender);
  const absl::Status& outcome = caller.ok() ? sender.known : caller.status();
  if (!outcome.ok()) {
    access.Note(sender.requester.caller, sender.requester.from, "Redis AUTH",
                "", outcome);
    context.reply.Error(absl::StrCat(
        "WRONGPASS invalid username-password pair; the password must be a "
        "kv739 token (",
        outcome.message(), ")"));
    return false;
  }
  context.client.identity = std::move(identity);
  return true;
}

// CLIENT LIST separates its fields by spaces. False: the reply is an error.
bool CheckClientText(absl::string_view what, absl::string_view text,
                     Reply& reply) {
  if (!std::ranges::all_of(text, absl::ascii_isgraph)) {
    reply.Error(absl::StrCat(
        "ERR ", what,
        " cannot contain spaces, newlines or special characters."));
    return false;
  }
  if (text.size() <= kMaxClientTextBytes) return true;
  reply.Error(absl::StrCat("ERR ", what, " cannot be longer than ",
                           kMaxClientTextBytes, " bytes"));
  return false;
}

void DescribeServer(const ClientState& client, Reply& reply) {
  reply.Map(7);
  reply.Bulk("server");
  reply.Bulk("kv739");
  reply.Bulk("version");
  reply.Bulk(kRedisVersion);
  reply.Bulk("proto");
  reply.Integer(static_cast<int64_t>(client.protocol));
  reply.Bulk("id");
  reply.Integer(static_cast<int64_t>(client.id));
  reply.Bulk("mode");
  reply.Bulk(client.asks_sentinel ? "sentinel" : "standalone");
  reply.Bulk("role");
  reply.Bulk("master");
  reply.Bulk("modules");
  reply.Array(0);
}

struct HelloOptions {
  std::optional<Protocol> protocol;
  const std::string* user = nullptr;
  const std::string* token = nullptr;
  const std::string* name = nullptr;
};

// None: the reply is an error.
std::optional<HelloOptions> ParseHello(const Arguments& arguments,
                                       Reply& reply) {
  HelloOptions options;
  if (arguments.size() == 1) return options;
  const std::optional<int64_t> version = ParseInteger(arguments[1]);
  if (version != 2 && version != 3) {
    reply.Error(version
                    ? "NOPROTO unsupported protocol version"
                    : "ERR Protocol version is not an integer or out of range");
    return std::nullopt;
  }
  options.protocol = version == 3 ? Protocol::kResp3 : Protocol::kResp2;
  for (size_t n = 2; n < arguments.size(); ++n) {
    const size_t following = arguments.size() - n - 1;
    if (absl::EqualsIgnoreCase(arguments[n], "auth") && following >= 2) {
      options.user = &arguments[n + 1];
      n += 2;
      options.token = &arguments[n];
    } else if (absl::EqualsIgnoreCase(arguments[n], "setname") &&
               following >= 1) {
      options.name = &arguments[++n];
      if (!CheckClientText("Client names", *options.name, reply)) {
        return std::nullopt;
      }
    } else {
      reply.Error(absl::StrCat("ERR Syntax error in HELLO option '",
                               Excerpt(arguments[n]), "'"));
      return std::nullopt;
    }
  }
  return options;
}

void HelloCommand(const LocalContext& context) {
  ClientState& client = context.client;
  const std::optional<HelloOptions> options =
      ParseHello(context.arguments, context.reply);
  if (!options) return;
  if (options->token != nullptr &&
      !LogIn(context, *options->user, *options->token))
    return;
  if (!client.asks_sentinel &&
      absl::IsUnauthenticated(AccessOf(context).CheckKnown(CallerOf(client)))) {
    return context.reply.Error(
        "NOAUTH HELLO must be called with the client already authenticated; "
        "send AUTH TOKEN first, or HELLO 3 AUTH default TOKEN");
  }
  if (options->name != nullptr) client.name = *options->name;
  client.protocol = options->protocol.value_or(client.protocol);
  context.reply = Reply(client.protocol);
  DescribeServer(client, context.reply);
}

void AuthCommand(const LocalContext& context) {
  if (context.arguments.size() > 3) return context.reply.Error(kSyntaxError);
  if (context.arguments.size() == 2 && AccessOf(context).tls() == nullptr) {
    return context.reply.Error(
        "ERR AUTH <password> called without any password configured for the "
        "default user. Are you sure your configuration is correct?");
  }
  if (LogIn(context, context.arguments[1], context.arguments.back())) {
    context.reply.Ok();
  }
}

void SelectCommand(const LocalContext& context) {
  const std::optional<int64_t> number = ParseInteger(context.arguments[1]);
  if (!number) return context.reply.Error(kNotAnInteger);
  if (const char* error = DatabaseError(*number))
    return context.reply.Error(error);
  if (*number != 0) {
    const std::string error =
        CheckPermission(*context.services.backend, *context.client.identity, "",
                        /*writes=*/false);
    if (absl::StartsWith(error, "NOPERM")) {
      return context.reply.Error(
          "NOPERM databases 1 to 15 need a role for all keys; use database 0, "
          "or credentials made without --prefix");
    }
    if (!error.empty()) return context.reply.Error(error);
  }
  context.client.database.number = static_cast<uint8_t>(*number);
  context.reply.Ok();
}

void QuitCommand(const LocalContext& context) {
  context.client.closing = true;
  context.reply.Ok();
}

void ResetCommand(const LocalContext& context) {
  ClientState& client = context.client;
  client.identity = client.initial_identity;
  client.protocol = Protocol::kResp2;
  client.database.number = 0;
  client.name.clear();
  context.reply.Status("RESET");
}

void ClientId(const LocalContext& context) {
  context.reply.Integer(static_cast<int64_t>(context.client.id));
}

void ClientSetName(const LocalContext& context) {
  const std::string& name = context.arguments[2];
  if (!CheckClientText("Client names", name, context.reply)) return;
  context.client.name = name;
  context.reply.Ok();
}

void ClientGetName(const LocalContext& context) {
  if (context.client.name.empty()) return context.reply.Null();
  context.reply.Bulk(context.client.name);
}

void ClientSetInfo(const LocalContext& context) {
  const std::string& attribute = context.arguments[2];
  const bool is_name = absl::EqualsIgnoreCase(attribute, "lib-name");
  if (!is_name && !absl::EqualsIgnoreCase(attribute, "lib-ver")) {
    return context.reply.Error(
        absl::StrCat("ERR Unrecognized option '", Excerpt(attribute), "'"));
  }
  if (!CheckClientText(attribute, context.arguments[3], context.reply)) return;
  (is_name ? context.client.library_name : context.client.library_version) =
      context.arguments[3];
  context.reply.Ok();
}

std::string UserNameOf(const ClientState& client) {
  const server::Caller& caller = CallerOf(client);
  std::string name = caller == nullptr ? "default" : Excerpt(caller->name);
  std::ranges::replace_if(
      name, [](char c) { return c == ' ' || c == '='; }, '_');
  return name;
}

std::string DescribeClient(const ClientState& client, absl::Duration now) {
  // redis-py fails without these fields.
  constexpr absl::string_view kUnmeasured =
      " multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 obl=0 oll=0 "
      "omem=0 tot-mem=0";
  return absl::StrCat(
      "id=", client.id, " addr=", client.identity->sender.requester.from,
      " laddr=", client.local_address, " name=", client.name,
      " age=", absl::ToInt64Seconds(now - client.connected_at),
      " sub=", client.topics[kChannel].size(),
      " psub=", client.topics[kPattern].size(),
      " ssub=", client.topics[kShard].size(),
      " idle=", absl::ToInt64Seconds(now - client.active_at), " flags=",
      client.blocked               ? "b"
      : client.subscriptions() > 0 ? "P"
                                   : "N",
      " db=", static_cast<int>(client.database.number), kUnmeasured,
      " cmd=", client.last_command, " user=", UserNameOf(client),
      " resp=", static_cast<int>(client.protocol),
      " lib-name=", client.library_name, " lib-ver=", client.library_version,
      "\n");
}

void ClientInfo(const LocalContext& context) {
  context.reply.Text(DescribeClient(context.client,
                                    context.services.backend->MonotonicTime()));
}

// Only an admin sees the connections of other users. A token and a certificate
// with one name may belong to different ones.
bool MaySeeClient(const server::Caller& viewer, const server::Caller& owner) {
  if (viewer == nullptr) return owner == nullptr;
  return viewer->May(Role::kAdmin) ||
         (owner != nullptr && viewer->name == owner->name &&
          viewer->token == owner->token && viewer->grants == owner->grants);
}

// The ids that CLIENT LIST asks for.
absl::StatusOr<std::set<uint64_t>> SelectClients(const LocalContext& context) {
  const Arguments& arguments = context.arguments;
  std::set<uint64_t> ids;
  if (arguments.size() > 3 && absl::EqualsIgnoreCase(arguments[2], "id")) {
    for (size_t n = 3; n < arguments.size(); ++n) {
      const std::optional<int64_t> id = ParseInteger(arguments[n]);
      if (!id) return absl::InvalidArgumentError("ERR Invalid client ID");
      ids.insert(static_cast<uint64_t>(*id));
    }
    return ids;
  }
  std::string type;
  if (arguments.size() == 4 && absl::EqualsIgnoreCase(arguments[2], "type")) {
    type = absl::AsciiStrToLower(arguments[3]);
    if (type == "master" || type == "replica" || type == "slave") return ids;
    if (type != "normal" && type != "pubsub") {
      return absl::InvalidArgumentError(absl::StrCat(
          "ERR Unknown client type '", Excerpt(arguments[3]), "'"));
    }
  } else if (arguments.size() != 2) {
    return absl::InvalidArgumentError(kSyntaxError);
  }
  for (const auto& [id, client] : context.services.clients) {
    if (type.empty() || (type == "pubsub") == (client->subscriptions() > 0))
      ids.insert(id);
  }
  return ids;
}

void ClientList(const LocalContext& context) {
  const absl::StatusOr<std::set<uint64_t>> ids = SelectClients(context);
  if (!ids.ok()) return context.reply.Error(ids.status().message());
  const absl::Duration now = context.services.backend->MonotonicTime();
  std::string lines;
  for (const auto& [id, client] : context.services.clients) {
    if (ids->contains(id) &&
        MaySeeClient(CallerOf(context.client), CallerOf(*client))) {
      lines += DescribeClient(*client, now);
    }
  }
  context.reply.Text(lines);
}

absl::Span<const Command> ClientSubcommands() {
  static constexpr std::array<Command, 6> kRows = {{
      {.name = "id", .arity = 2, .local = ClientId},
      {.name = "setname", .arity = 3, .local = ClientSetName},
      {.name = "getname", .arity = 2, .local = ClientGetName},
      {.name = "setinfo", .arity = 4, .local = ClientSetInfo},
      {.name = "info", .arity = 2, .local = ClientInfo},
      {.name = "list", .arity = -2, .local = ClientList},
  }};
  return kRows;
}

void ClientCommand(const LocalContext& context) {
  RunSubcommand(ClientSubcommands(), context);
}

}  // namespace

absl::Span<const Command> ConnectionCommands() {
  constexpr uint16_t kAlways = Command::kBeforeAuth;
  constexpr uint16_t kLogIn = Command::kBeforeAuth | Command::kNotInMulti;
  static constexpr std::array<Command, 6> kRows = {{
      {.name = "hello", .arity = -1, .flags = kLogIn, .local = HelloCommand},
      {.name = "auth", .arity = -2, .flags = kLogIn, .local = AuthCommand},
      {.name = "select", .arity = 2, .local = SelectCommand},
      {.name = "quit", .arity = -1, .flags = kAlways, .local = QuitCommand},
      {.name = "reset", .arity = 1, .flags = kAlways, .local = ResetCommand},
      {.name = "client",
       .arity = -2,
       .local = ClientCommand,
       .subcommands = ClientSubcommands},
  }};
  return kRows;
}

}  // namespace kv739::redis
