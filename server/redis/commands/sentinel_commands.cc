// The commands of the sentinel port, which need no credentials. Failover
// chooses the master.
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/failover/failover.h"

namespace kv739::redis {
namespace {

std::string ReachedHost(const LocalContext& context) {
  const auto local = kv::Address::Parse(context.client.local_address);
  return local.ok() ? local->host : "";
}

// If there is none, the connection ends without a reply. That is the only way
// to make every client ask the next sentinel.
std::optional<kv::Address> MasterOrClose(const LocalContext& context,
                                         absl::string_view name) {
  auto master = context.services.failover->Master(name, ReachedHost(context));
  if (master) return master;
  context.client.closing = true;
  context.reply = Reply(context.client.protocol);
  return std::nullopt;
}

void AddInstance(Reply& reply, const std::string& name,
                 const kv::Address& address, const Arguments& more) {
  Arguments words = {"name",       name,   "ip",
                     address.host, "port", absl::StrCat(address.port)};
  words.insert(words.end(), more.begin(), more.end());
  reply.Map(words.size() / 2);
  for (const std::string& word : words) reply.Bulk(word);
}

void SentinelAddress(const LocalContext& context) {
  context.client.master_name = context.arguments[2];
  const auto master = MasterOrClose(context, context.arguments[2]);
  if (!master) return;
  context.reply.Array(2);
  context.reply.Bulk(master->host);
  context.reply.Bulk(absl::StrCat(master->port));
}

// SENTINEL MASTER NAME, and SENTINEL MASTERS.
void SentinelMaster(const LocalContext& context) {
  const bool is_named = context.arguments.size() > 2;
  const std::vector<std::string> names =
      is_named ? std::vector{context.arguments[2]}
               : context.services.failover->names();
  if (!is_named) context.reply.Array(names.size());
  for (const std::string& name : names) {
    const auto master = MasterOrClose(context, name);
    if (!master) return;
    const size_t others =
        context.services.failover->OtherSentinels(ReachedHost(context)).size();
    AddInstance(
        context.reply, name, *master,
        {"flags", "master", "role-reported", "master", "num-slaves", "0",
         "num-other-sentinels", absl::StrCat(others), "quorum", "1"});
  }
}

void SentinelOthers(const LocalContext& context) {
  const auto others =
      context.services.failover->OtherSentinels(ReachedHost(context));
  context.reply.Array(others.size());
  for (const kv::Address& one : others)
    AddInstance(context.reply, one.ToString(), one, {"flags", "sentinel"});
}

void SentinelReplicas(const LocalContext& context) { context.reply.Array(0); }

void SentinelCommand(const LocalContext& context) {
  static constexpr std::array<Command, 6> kRows = {{
      {.name = "get-master-addr-by-name", .arity = 3, .local = SentinelAddress},
      {.name = "master", .arity = 3, .local = SentinelMaster},
      {.name = "masters", .arity = 2, .local = SentinelMaster},
      {.name = "sentinels", .arity = 3, .local = SentinelOthers},
      {.name = "replicas", .arity = 3, .local = SentinelReplicas},
      {.name = "slaves", .arity = 3, .local = SentinelReplicas},
  }};
  RunSubcommand(kRows, context);
}

void SentinelPing(const LocalContext& context) {
  if (context.arguments.size() == 1) return context.reply.Status("PONG");
  context.reply.Bulk(context.arguments[1]);
}

void SentinelRole(const LocalContext& context) {
  const auto& names = context.services.failover->names();
  context.reply.Array(2);
  context.reply.Bulk("sentinel");
  context.reply.Array(names.size());
  for (const std::string& name : names) context.reply.Bulk(name);
}

// Some clients try the next sentinel only if their greeting fails.
void SentinelHello(const LocalContext& context) {
  if (MasterOrClose(context, "")) FindCommand("hello")->local(context);
}

// Without credentials, these show nothing of the keys or of other clients.
void SentinelClient(const LocalContext& context) {
  if (!context.client.identity->sender.known.ok() &&
      absl::EqualsIgnoreCase(context.arguments[1], "list")) {
    return context.reply.Error("NOAUTH Authentication required.");
  }
  FindCommand("client")->local(context);
}

void SentinelInfo(const LocalContext& context) {
  const Arguments server = {"info", "server"};
  FindCommand("info")->local(
      {context.client.identity->sender.known.ok() ? context.arguments : server,
       context.client, context.services, context.reply});
}

}  // namespace

const Command* FindSentinelCommand(absl::string_view name) {
  constexpr uint16_t kOpen = Command::kBeforeAuth;
  constexpr uint16_t kSubscribes = kOpen | Command::kSubscription;
  static constexpr Command kRows[] = {
      {"sentinel", -2, kOpen, {}, nullptr, SentinelCommand},
      {"ping", -1, kOpen, {}, nullptr, SentinelPing},
      {"role", 1, kOpen, {}, nullptr, SentinelRole},
      {"hello", -1, kOpen, {}, nullptr, SentinelHello},
      {"client", -2, kOpen, {}, nullptr, SentinelClient},
      {"info", -1, kOpen, {}, nullptr, SentinelInfo},
      {"subscribe", -2, kSubscribes},
      {"psubscribe", -2, kSubscribes},
      {"unsubscribe", -1, kSubscribes},
      {"punsubscribe", -1, kSubscribes},
  };
  for (const Command& row : kRows) {
    if (absl::EqualsIgnoreCase(name, row.name)) return &row;
  }
  const Command* const other = FindCommand(name);
  return other != nullptr && other->local != nullptr ? other : nullptr;
}

}  // namespace kv739::redis
