// Sentinel's discovery. Each server answers that it is the master itself, under
// any name, so a client that asks its sentinels in turn ends at a live one.
#include <array>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/cluster/cluster_file.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/commands/subcommand.h"

namespace kv739::redis {
namespace {

// None after replying with an error, which makes the client ask the next one.
std::optional<std::string> HostIfReady(const LocalContext& context) {
  const Services::Sentinel& sentinel = context.services.sentinel;
  if (!sentinel.is_ready()) {
    context.reply.Error("ERR this server is not ready; ask another sentinel");
    return std::nullopt;
  }
  if (!sentinel.host.empty()) return sentinel.host;
  return kv::Address::Parse(context.client.local_address)
      .value_or(kv::Address())
      .host;
}

void SentinelAddress(const LocalContext& context) {
  const std::optional<std::string> host = HostIfReady(context);
  if (!host) return;
  context.reply.Array(2);
  context.reply.Bulk(*host);
  context.reply.Bulk(absl::StrCat(context.services.port));
}

// SENTINEL MASTER NAME, and SENTINEL MASTERS.
void SentinelMaster(const LocalContext& context) {
  const std::optional<std::string> host = HostIfReady(context);
  if (!host) return;
  const bool is_named = context.arguments.size() > 2;
  const std::pair<const char*, std::string> fields[] = {
      {"name", is_named ? context.arguments[2] : "mymaster"},
      {"ip", *host},
      {"port", absl::StrCat(context.services.port)},
      {"flags", "master"},
      {"role-reported", "master"},
      {"num-slaves", "0"},
      {"num-other-sentinels", "0"},
      {"quorum", "1"}};
  if (!is_named) context.reply.Array(1);
  context.reply.Map(std::size(fields));
  for (const auto& [name, value] : fields) {
    context.reply.Bulk(name);
    context.reply.Bulk(value);
  }
}

void SentinelOthers(const LocalContext& context) { context.reply.Array(0); }

void SentinelCommand(const LocalContext& context) {
  static constexpr std::array<Command, 6> kRows = {{
      {.name = "get-master-addr-by-name", .arity = 3, .local = SentinelAddress},
      {.name = "master", .arity = 3, .local = SentinelMaster},
      {.name = "masters", .arity = 2, .local = SentinelMaster},
      {.name = "sentinels", .arity = 3, .local = SentinelOthers},
      {.name = "replicas", .arity = 3, .local = SentinelOthers},
      {.name = "slaves", .arity = 3, .local = SentinelOthers},
  }};
  RunSubcommand(kRows, context);
}

void SentinelPing(const LocalContext& context) { context.reply.Status("PONG"); }

void SentinelRole(const LocalContext& context) {
  context.reply.Array(2);
  context.reply.Bulk("sentinel");
  context.reply.Array(1);
  context.reply.Bulk("mymaster");
}

// The master never changes, so no message follows.
void SentinelSubscribe(const LocalContext& context) {
  for (size_t n = 1; n < context.arguments.size(); ++n) {
    context.reply.Push(3);
    context.reply.Bulk(absl::AsciiStrToLower(context.arguments[0]));
    context.reply.Bulk(context.arguments[n]);
    context.reply.Count(n);
  }
}

}  // namespace

const Command* FindSentinelCommand(absl::string_view name) {
  constexpr uint16_t kOpen = Command::kBeforeAuth;
  static constexpr std::array<Command, 5> kRows = {{
      {.name = "sentinel",
       .arity = -2,
       .flags = kOpen,
       .local = SentinelCommand},
      {.name = "ping", .arity = -1, .flags = kOpen, .local = SentinelPing},
      {.name = "role", .arity = 1, .flags = kOpen, .local = SentinelRole},
      {.name = "subscribe",
       .arity = -2,
       .flags = kOpen,
       .local = SentinelSubscribe},
      {.name = "psubscribe",
       .arity = -2,
       .flags = kOpen,
       .local = SentinelSubscribe},
  }};
  for (const Command& row : kRows) {
    if (absl::EqualsIgnoreCase(name, row.name)) return &row;
  }
  const Command* const other = FindCommand(name);
  return other != nullptr && other->local != nullptr ? other : nullptr;
}

}  // namespace kv739::redis
