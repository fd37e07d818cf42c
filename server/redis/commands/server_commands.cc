// The commands that describe this server. INFO leaves out the figures of Redis
// that have no true value here.
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "kv739/version.h"
#include "server/metrics/resources.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/command_info.h"
#include "server/redis/commands/services.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/commands/version.h"
#include "server/redis/messages/broker.h"
#include "server/redis/protocol/pattern.h"
#include "server/redis/queues/blocked_clients.h"

namespace kv739::redis {
namespace {

constexpr absl::string_view kEvictionPolicy = "noeviction";

class InfoText {
 public:
  explicit InfoText(const Arguments& arguments) : arguments_(arguments) {}

  // False: the client has not asked for this section.
  bool Begin(absl::string_view section) {
    const auto selects = [section](absl::string_view word) {
      return absl::EqualsIgnoreCase(word, section) ||
             absl::EqualsIgnoreCase(word, "default") ||
             absl::EqualsIgnoreCase(word, "all") ||
             absl::EqualsIgnoreCase(word, "everything");
    };
    if (arguments_.size() > 1 &&
        std::none_of(arguments_.begin() + 1, arguments_.end(), selects)) {
      return false;
    }
    absl::StrAppend(&text_, text_.empty() ? "# " : "\r\n# ", section, "\r\n");
    return true;
  }
  void Add(absl::string_view name, const absl::AlphaNum& value) {
    absl::StrAppend(&text_, name, ":", value, "\r\n");
  }
  const std::string& text() const { return text_; }

 private:
  const Arguments& arguments_;
  std::string text_;
};

void AddServerInfo(const LocalContext& context, InfoText& info) {
  const Services& services = context.services;
  const absl::Duration uptime =
      services.backend->MonotonicTime() - services.started_at;
  info.Add("redis_version", kRedisVersion);
  info.Add("kv739_version", kVersion);
  info.Add("redis_mode",
           context.client.asks_sentinel ? "sentinel" : "standalone");
  info.Add("arch_bits", 8 * sizeof(void*));
  info.Add("process_id", ::getpid());
  info.Add("tcp_port", services.port);
  info.Add("server_time_usec",
           absl::ToUnixMicros(services.backend->WallTime()));
  info.Add("uptime_in_seconds", absl::ToInt64Seconds(uptime));
  info.Add("uptime_in_days", absl::ToInt64Hours(uptime) / 24);
}

void AddMemoryInfo(InfoText& info) {
  const uint64_t bytes = server::ReadResidentBytes();
  rusage usage = {};
  ::getrusage(RUSAGE_SELF, &usage);
  const uint64_t peak = std::max<uint64_t>(bytes, usage.ru_maxrss * 1024);
  const auto human = [](uint64_t size) {
    return absl::StrFormat("%.2fM", static_cast<double>(size) / (1 << 20));
  };
  info.Add("used_memory", bytes);
  info.Add("used_memory_human", human(bytes));
  info.Add("used_memory_rss", bytes);
  info.Add("used_memory_rss_human", human(bytes));
  info.Add("used_memory_peak", peak);
  info.Add("used_memory_peak_human", human(peak));
  info.Add("used_memory_peak_perc",
           absl::StrFormat("%.2f%%", 100 * static_cast<double>(bytes) /
                                         static_cast<double>(peak)));
  info.Add("maxmemory", 0);
  info.Add("maxmemory_policy", kEvictionPolicy);
}

void AddCpuInfo(InfoText& info) {
  rusage usage = {};
  if (::getrusage(RUSAGE_SELF, &usage) != 0) return;
  const auto seconds = [](timeval time) {
    return absl::StrFormat(
        "%.6f", absl::ToDoubleSeconds(absl::DurationFromTimeval(time)));
  };
  info.Add("used_cpu_sys", seconds(usage.ru_stime));
  info.Add("used_cpu_user", seconds(usage.ru_utime));
}

// The last known counts. Asking for them starts a new count, once a minute.
void AddKeyspaceInfo(const LocalContext& context, InfoText& info) {
  Services& services = context.services;
  const server::Caller& caller =
      context.client.identity->sender.requester.caller;
  if (caller != nullptr && !caller->May(Role::kReader, "")) return;
  const absl::Duration now = services.backend->MonotonicTime();
  if (now - services.counted_at >= absl::Minutes(1)) {
    services.counted_at = now;
    CountAllDatabases(&services, context.client.identity);
  }
  for (size_t n = 0; n < kDatabases; ++n) {
    const auto [keys, expiring] = services.key_counts[n];
    if (keys == 0) continue;
    info.Add(absl::StrCat("db", n),
             absl::StrCat("keys=", keys, ",expires=", expiring, ",avg_ttl=0"));
  }
}

// A write is acknowledged when a majority of its group has it.
void WaitCommand(const LocalContext& context) {
  const std::optional<int64_t> timeout = ParseInteger(context.arguments[2]);
  if (!ParseInteger(context.arguments[1]))
    return context.reply.Error(kNotAnInteger);
  if (timeout.value_or(-1) < 0) {
    return context.reply.Error(
        timeout ? "ERR timeout is negative"
                : "ERR timeout is not an integer or out of range");
  }
  size_t members = 1;
  if (const server::Access::GetMap& get = context.services.options.map) {
    const std::shared_ptr<const kv::ClusterMap> map = get();
    members = SIZE_MAX;
    for (const kv::GroupInfo& group : map->groups) {
      members = std::min(members, group.members.size());
    }
  }
  context.reply.Count(members / 2);
}

void RoleCommand(const LocalContext& context) {
  context.reply.Array(3);
  context.reply.Bulk("master");
  context.reply.Integer(0);
  context.reply.Array(0);
}

void InfoCommand(const LocalContext& context) {
  const Services& services = context.services;
  InfoText info(context.arguments);
  if (info.Begin("Server")) AddServerInfo(context, info);
  if (info.Begin("Clients")) {
    info.Add("connected_clients", services.clients.size());
    info.Add("maxclients", services.max_connections);
    info.Add("blocked_clients", services.blocked->size());
  }
  if (info.Begin("Memory")) AddMemoryInfo(info);
  if (info.Begin("Persistence")) {
    info.Add("loading", 0);
    info.Add("async_loading", 0);
    info.Add("rdb_bgsave_in_progress", 0);
    info.Add("aof_enabled", 1);
    info.Add("aof_rewrite_in_progress", 0);
  }
  if (info.Begin("Stats")) {
    info.Add("total_connections_received", services.total_connections);
    info.Add("total_commands_processed", services.total_commands);
    info.Add("evicted_keys", 0);
    info.Add("keyspace_hits", services.lookups.hits);
    info.Add("keyspace_misses", services.lookups.misses);
    info.Add("pubsub_channels",
             services.broker->subscriptions().count(kChannel));
    info.Add("pubsub_patterns",
             services.broker->subscriptions().count(kPattern));
  }
  if (info.Begin("Replication")) {
    info.Add("role", "master");
    info.Add("connected_slaves", 0);
  }
  if (info.Begin("CPU")) AddCpuInfo(info);
  info.Begin("Modules");
  info.Begin("Errorstats");
  if (info.Begin("Cluster")) info.Add("cluster_enabled", 0);
  if (info.Begin("Keyspace")) AddKeyspaceInfo(context, info);
  context.reply.Text(info.text());
}

void ConfigGet(const LocalContext& context) {
  using Parameter = std::pair<std::string, std::string>;
  std::vector<Parameter> unlisted = {
      {"save", ""},
      {"appendonly", "yes"},
      {"databases", absl::StrCat(static_cast<int>(kDatabases))},
      {"maxmemory-policy", std::string(kEvictionPolicy)},
      {"timeout", "0"}};
  std::vector<Parameter> listed;
  for (size_t n = 2; n < context.arguments.size(); ++n) {
    const std::string& word = context.arguments[n];
    absl::StatusOr<Pattern> pattern =
        Pattern::Parse(absl::AsciiStrToLower(word));
    if (!pattern.ok()) return context.reply.Error(pattern.status().message());
    std::erase_if(unlisted, [&](const Parameter& parameter) {
      if (!pattern->Matches(parameter.first)) return false;
      // Redis repeats a plain name as the client has spelled it.
      const bool plain = absl::EqualsIgnoreCase(word, parameter.first);
      listed.emplace_back(plain ? word : parameter.first, parameter.second);
      return true;
    });
  }
  context.reply.Map(listed.size());
  for (const auto& [name, value] : listed) {
    context.reply.Bulk(name);
    context.reply.Bulk(value);
  }
}

absl::Span<const Command> ConfigSubcommands() {
  static constexpr Command kGet = {
      .name = "get", .arity = -3, .local = ConfigGet};
  return {&kGet, 1};
}

void ConfigCommand(const LocalContext& context) {
  RunSubcommand(ConfigSubcommands(), context);
}

}  // namespace

absl::Span<const Command> ServerCommands() {
  static constexpr std::array<Command, 5> kRows = {{
      {.name = "wait", .arity = 3, .local = WaitCommand},
      {.name = "role", .arity = 1, .local = RoleCommand},
      {.name = "info", .arity = -1, .local = InfoCommand},
      {.name = "config",
       .arity = -2,
       .local = ConfigCommand,
       .subcommands = ConfigSubcommands},
      {.name = "command",
       .arity = -1,
       .local = DescribeCommands,
       .subcommands = CommandSubcommands},
  }};
  return kRows;
}

}  // namespace kv739::redis
