#include "server/config/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/edit_distance.h"
#include "kv/base/help_layout.h"
#include "kv/cluster/cluster_file.h"
#include "kv/cluster/dns_name.h"
#include "kv739/version.h"
#include "server/config/discovery_flags.h"

namespace kv739::server {
namespace {

struct Flags {
  CommandLine line;
  std::string supervised;
  std::string data_root;
  bool print_settings = false;
  bool version = false;
  bool help = false;
};

// A server without a cluster file.
void AddPeerOptions(CLI::App* app, Flags* flags) {
  app->add_option("--peers", flags->line.peers,
                  "List the servers here instead of in a cluster file. The "
                  "list may omit this server.")
      ->option_text("[ID@]HOST:PORT,...");
  app->add_option("--id", flags->line.id,
                  "Select this server in --peers, by ID or, if the list has no "
                  "IDs, by position (starting at 1).")
      ->option_text("ID");
  app->add_option("--addr", flags->line.addr,
                  "Listen on this address. No HOST means all addresses, or "
                  "loopback while an open cluster is all on loopback. Without "
                  "--id, it also selects this server.")
      ->option_text("[HOST]:PORT");
  app->add_option("--config", flags->line.config,
                  "Read one server's ID, address, peers, data directory and "
                  "settings from this file.")
      ->option_text("FILE.yaml");
  app->add_option("--heartbeat-interval", flags->line.heartbeat_interval,
                  "Set raft.heartbeat_ticks as a duration, such as 100ms.")
      ->option_text("TIME");
  app->add_option("--sync-interval", flags->line.sync_interval,
                  "Set the interval between consistency checks "
                  "(membership.audit_interval_s) as a duration, such as 5m.")
      ->option_text("TIME");
  app->add_option(
         "--replication-factor", flags->line.replication_factor,
         "Check that a new cluster would keep at least N replicas of each key, "
         "and fail otherwise. To choose the number, use --group-size.")
      ->option_text("N");
  app->add_option("--group-size", flags->line.group_size,
                  "With --peers or --discover, keep this many copies of each "
                  "key in a new cluster. Default: 5.")
      ->check(CLI::IsMember({3, 5}))
      ->option_text("3|5");
  app->add_option(
         "--virtual-nodes", flags->line.virtual_nodes,
         "Accepted for compatibility. Keys are always spread over 4096 slots.")
      ->check(CLI::Range(1, 1'000'000'000))
      ->option_text("N");
}

void AddSingleOptions(CLI::App* app, Flags* flags) {
  app->add_flag("--single", flags->line.single,
                "Run one durable server without redundancy, by default on "
                "localhost:50051 with its data in ./kv739-data. It can grow "
                "into a cluster later.");
  app->add_option("--port", flags->line.port,
                  "Listen on this port. Without a list of servers, run a "
                  "single server on localhost.")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_flag("--no-supervisor", flags->line.no_supervisor,
                "With --single or --listen auto, run the server as one process "
                "that ends with it, as in a container. `kv739 server start` "
                "and `kv739 member add` then cannot start servers there.");
}

void AddDiscoveryOptions(CLI::App* app, Flags* flags) {
  app->add_option("--discover", flags->line.discover,
                  "Find the other servers in DNS, and join their cluster. NAME "
                  "has A or AAAA records or, if it begins with an underscore, "
                  "SRV records. Default port: that of --listen.")
      ->option_text("NAME[:PORT]");
  app->add_option("--expect", flags->line.expect,
                  "With --discover, create the cluster if none exists, as one "
                  "of N founding servers. Pass it to exactly N servers, or to "
                  "all pods of a StatefulSet, where pods 0 to N-1 are the "
                  "founders.")
      ->check(CLI::Range(kv::kMinClusterServers, kv::kMaxDnsServers))
      ->option_text("N");
}

std::unique_ptr<CLI::App> MakeApp(Flags* flags) {
  auto app = std::make_unique<CLI::App>(
      "Run one server of a kv739 cluster or, with -c, all of the cluster's "
      "servers on this host.",
      "kv739d");
  app->set_help_flag("");  // so that --help is a flag like the others
  app->allow_extras();     // to name the nearest flag
  AddSingleOptions(app.get(), flags);
  app->add_option(
         "--cluster", flags->line.cluster,
         "Read the servers from this cluster file, one host:port per line.")
      ->option_text("FILE");
  app->add_option(
         "--listen", flags->line.listen,
         "Run as the server with this address. With `auto`, supervise the "
         "server that $KV739_LISTEN names, or else the one whose address "
         "belongs to this host. If there are several, run them all, each in a "
         "subdirectory of --data.")
      ->option_text("HOST:PORT");
  app->add_option("--bind", flags->line.bind,
                  "Listen on this local address (port optional) when clients "
                  "reach the server at a different one (NAT, containers). Use "
                  ":: for all addresses. Default: the addresses that the "
                  "server's name resolves to.")
      ->option_text("ADDRESS");
  app->add_option("--data", flags->line.data,
                  "Store the server's data in this directory, which is created "
                  "if needed.")
      ->option_text("DIR");
  app->add_option(
         "--settings", flags->line.settings,
         "Read settings from this file. --print-settings lists them all.")
      ->option_text("FILE.yaml");
  AddPeerOptions(app.get(), flags);
  AddDiscoveryOptions(app.get(), flags);
  app->add_flag(
      "--join", flags->line.join,
      "Join a running cluster as a new server, with an empty data "
      "directory. The cluster file or --peers must list a running server, "
      "but need not list this one.");
  app->add_option("--zone", flags->line.zone,
                  "Name this server's failure domain, such as a rack, unless "
                  "the cluster file has zone= for it. Default: $KV739_ZONE, or "
                  "the zone that it had before.")
      ->option_text("ZONE");
  app->add_flag("--new-cluster", flags->line.new_cluster,
                "With an empty data directory, start without waiting for "
                "servers that do not respond, and even if members of a cluster "
                "call. Use it only if they never ran or are permanently lost: "
                "data that only they hold is lost.");
  app->add_flag("--insecure", flags->line.insecure,
                "Run without TLS and credentials, as with tls.mode: off. "
                "Everybody who can reach the server may do everything.");
  app->add_flag("--await-restore", flags->line.await_restore,
                "Create the cluster closed: it serves no keys until `kv739 "
                "restore` has finished. Pass it to all servers of the new "
                "cluster. It has no effect on an existing cluster.");
  app->add_option(
         "--metrics-port", flags->line.metrics_port,
         "Serve metrics on this port. If the cluster file lists this server, "
         "set metrics=PORT there instead. Default: 9090 for the first server "
         "on a host, 9091 for the second, and so on.")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_option(
         "--http-port", flags->line.http_port,
         "Serve HTTP on this port. If the cluster file lists this server, set "
         "http=PORT there instead. Default: 8080, 8081, and so on.")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_flag("--redis", flags->line.redis,
                "Accept Redis clients on the default port, as the setting "
                "redis.enabled does: 6379, 6380, and so on.");
  app->add_option("--redis-port", flags->line.redis_port,
                  "Accept Redis clients on this port, as resp=PORT in the "
                  "cluster file does. Default: 6379 for a single server, "
                  "otherwise off.")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_option(
         "-c", flags->supervised,
         "Run all servers in this cluster file that are on this host. Ctrl-C "
         "shuts them down gracefully; a second Ctrl-C kills them.")
      ->option_text("FILE");
  app->add_option(
         "--data-root", flags->data_root,
         "With -c, store each server's data in DIR/HOST-PORT. Default: data")
      ->option_text("DIR");
  app->add_flag("--print-settings", flags->print_settings,
                "Check the settings and print their effective values and "
                "descriptions.");
  app->add_flag("--version", flags->version, "Print the version and revision.");
  app->add_flag("-h,--help", flags->help, "Print this help.");
  app->footer(
      "Examples:\n"
      "  kv739d --single\n"
      "  kv739d --join --peers db1:50051 --listen db2:50051 --data data\n"
      "  kv739d -c cluster.conf\n"
      "  kv739d --cluster cluster.conf --listen db1:50051 --data data\n"
      "  kv739d --cluster cluster.conf --listen db6:50051 --data data --join\n"
      "\n"
      "Exit status: 0 graceful shutdown, 2 bad arguments or configuration,\n"
      "3 data directory in use or corrupt, 130 killed by a second Ctrl-C,\n"
      "1 any other failure.");
  return app;
}

absl::Status Bad(absl::string_view what) {
  return absl::InvalidArgumentError(what);
}

// The first argument that no flag took.
absl::Status Refuse(const CLI::App& app, const std::string& extra) {
  if (!absl::StartsWith(extra, "-") || extra == "-" || extra == "--") {
    return Bad(absl::StrCat("unexpected argument '", extra, "'"));
  }
  const std::string flag = extra.substr(0, extra.find('='));
  std::vector<std::string> known;
  for (const CLI::Option* option : app.get_options()) {
    for (const std::string& name : option->get_lnames()) {
      known.push_back(absl::StrCat("--", name));
    }
    for (const std::string& name : option->get_snames()) {
      known.push_back(absl::StrCat("-", name));
    }
  }
  const std::string nearest = kv::NearestName(flag, known);
  return Bad(absl::StrCat(
      "unknown flag '", flag, "'",
      nearest.empty() ? "" : absl::StrCat("; did you mean '", nearest, "'?")));
}

// The arguments with two dashes before each long flag. What stands behind a
// flag that takes a value is left as it is.
std::vector<std::string> WithTwoDashes(const CLI::App& app, int argc,
                                       const char* const* argv) {
  std::vector<std::string> all;
  bool value_next = true;  // the program's name is no flag
  for (int i = 0; i < argc; ++i) {
    std::string argument = argv[i];
    if (std::exchange(value_next, false)) {
      all.push_back(std::move(argument));
      continue;
    }
    if (argument == "--") {
      all.insert(all.end(), argv + i, argv + argc);
      break;
    }
    const std::string flag = argument.substr(0, argument.find('='));
    if (flag.size() > 2 && flag[0] == '-' && flag[1] != '-' &&
        app.get_option_no_throw("-" + flag) != nullptr) {
      argument.insert(0, "-");
    }
    const std::string name(absl::StripSuffix(argument, "="));
    const CLI::Option* option = app.get_option_no_throw(name);
    value_next = option != nullptr && option->get_items_expected_max() > 0;
    // The parser would give `--name=` the next word, or turn a flag on.
    if (option != nullptr && name != argument) {
      throw CLI::ValidationError(name + " has an empty value");
    }
    all.push_back(std::move(argument));
  }
  return all;
}

absl::Status CheckSingleFlags(const Flags& flags) {
  const CommandLine& line = flags.line;
  if (line.no_supervisor && !flags.supervised.empty()) {
    return Bad(
        "-c is a supervisor and cannot be combined with --no-supervisor");
  }
  if (!flags.supervised.empty() && (line.single || line.port != 0)) {
    return Bad(absl::StrCat(
        "-c runs all servers on this host and cannot be combined with ",
        line.single ? "--single" : "--port"));
  }
  return absl::OkStatus();
}

absl::StatusOr<CommandLine> Interpret(const CLI::App& app, const Flags& flags) {
  CommandLine line = flags.line;
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() == 0 || option->get_items_expected_max() == 0) continue;
    const std::string& value = option->results().front();
    if (value.empty()) {
      return Bad(absl::StrCat(option->get_name(), " has an empty value"));
    }
    // An unquoted empty variable leaves no word.
    if (absl::StartsWith(value, "--") &&
        app.get_option_no_throw(value) != nullptr) {
      return Bad(
          absl::StrCat(option->get_name(), " needs a value before ", value));
    }
  }
  if (flags.help) {
    line.action = CommandLine::Action::kPrintHelp;
    return line;
  }
  if (flags.version) {
    line.action = CommandLine::Action::kPrintVersion;
    return line;
  }
  if (absl::Status s = CheckSingleFlags(flags); !s.ok()) return s;
  if (absl::Status s = CheckDiscoveryFlags(line); !s.ok()) return s;
  // A server with --discover joins without the flag, and without its deadline.
  if (!line.discover.empty()) line.join = false;
  if (flags.print_settings) {
    line.action = CommandLine::Action::kPrintSettings;
    if (line.cluster.empty()) line.cluster = flags.supervised;
    return line;
  }
  if ((line.metrics_port != 0 || line.http_port != 0) && !line.join &&
      line.discover.empty() && line.ByClusterFile()) {
    return Bad(
        "with a cluster file, --metrics-port and --http-port require --join; "
        "otherwise set metrics=PORT and http=PORT in that file");
  }
  if (line.new_cluster && line.join) {
    return Bad(
        "--new-cluster and --join cannot be combined: use --new-cluster to "
        "create a cluster, or --join to join a running one");
  }
  if (line.await_restore && line.join) {
    return Bad(
        "--await-restore and --join cannot be combined: --await-restore "
        "applies only to a new cluster");
  }
  if (!flags.supervised.empty()) {
    if (line.join)
      return Bad(
          "--join applies to a single server and cannot be used with -c; omit "
          "it, and run `kv739 member add` for each new server");
    if (line.redis || line.redis_port != 0) {
      return Bad(
          "with -c, each server has its own Redis port: set resp=PORT in the "
          "cluster file, or the setting redis.enabled");
    }
    if (kv::Address::Parse(line.bind).ok()) {
      return Bad(
          "with -c, --bind must not include a port: each server has its own");
    }
    for (const auto& [name, value] :
         {std::pair<const char*, const std::string&>{"--cluster", line.cluster},
          {"--listen", line.listen},
          {"--data", line.data},
          {"--zone", line.zone},
          {"--peers", line.peers},
          {"--id", line.id},
          {"--addr", line.addr},
          {"--config", line.config},
          {"--heartbeat-interval", line.heartbeat_interval},
          {"--sync-interval", line.sync_interval}}) {
      if (!value.empty()) {
        return Bad(absl::StrCat("-c runs all servers on this host; ", name,
                                " applies only to a single server"));
      }
    }
    line.action = CommandLine::Action::kRunSupervisor;
    line.cluster = flags.supervised;
    if (!flags.data_root.empty()) line.data_root = flags.data_root;
    return line;
  }
  if (!flags.data_root.empty()) {
    return Bad("--data-root requires -c; for a single server, use --data");
  }
  if (line.join && line.listen == kListenAuto) {
    return Bad(
        "--join needs --listen HOST:PORT: auto cannot find a server that is "
        "not in the cluster yet. Or omit --join, list the server in the "
        "cluster "
        "file, and run `kv739 member add`");
  }
  line.action = CommandLine::Action::kRunNode;
  if (!line.ByClusterFile() || !line.discover.empty()) return line;
  for (const auto& [name, value] :
       {std::pair<const char*, const std::string&>{"--cluster", line.cluster},
        {"--listen", line.listen},
        {"--data", line.data}}) {
    if (value.empty()) {
      return Bad(absl::StrCat(
          name,
          " is missing: a server of a cluster needs --cluster, --listen and "
          "--data. "
          "To run one server without a cluster file, use --single; to run all "
          "servers on this host, use -c FILE"));
    }
  }
  return line;
}

}  // namespace

absl::StatusOr<CommandLine> ParseCommandLine(int argc,
                                             const char* const* argv) {
  Flags flags;
  const std::unique_ptr<CLI::App> app = MakeApp(&flags);
  // CLI11 speaks in exceptions; they end here.
  try {
    std::vector<std::string> words = WithTwoDashes(*app, argc, argv);
    std::vector<const char*> pointers;
    pointers.reserve(words.size());
    for (const std::string& word : words) pointers.push_back(word.c_str());
    app->parse(static_cast<int>(pointers.size()), pointers.data());
    const std::vector<std::string> extras = app->remaining();
    if (!extras.empty()) {
      // A mistyped flag leaves its value behind as well: name the flag.
      const auto flag = std::find_if(
          extras.begin(), extras.end(),
          [](const std::string& e) { return e.size() > 1 && e[0] == '-'; });
      return Refuse(*app, flag == extras.end() ? extras.front() : *flag);
    }
    return Interpret(*app, flags);
  } catch (const CLI::Error& e) {
    return Bad(e.what());
  }
}

std::string UsageText() {
  return "usage: kv739d --single [--listen HOST:PORT] [--data DIR]\n"
         "       kv739d --cluster FILE --listen HOST:PORT --data DIR "
         "[--join]\n"
         "              [--settings FILE.yaml]\n"
         "       kv739d --id ID --peers [ID@]HOST:PORT,... [--addr "
         "[HOST]:PORT]\n"
         "              [--data DIR]\n"
         "       kv739d --discover NAME[:PORT] [--expect N] --listen "
         "HOST:PORT\n"
         "              [--data DIR]\n"
         "       kv739d --config FILE.yaml\n"
         "       kv739d -c FILE [--data-root DIR] [--settings FILE.yaml]\n"
         "       kv739d --print-settings | --version | --help\n";
}

std::string HelpText() {
  Flags flags;
  const std::unique_ptr<CLI::App> app = MakeApp(&flags);
  std::string text = absl::StrCat(kv::WrapAfter("", app->get_description()),
                                  "\n", UsageText(), "\nOptions:\n");
  for (const CLI::Option* option : app->get_options()) {
    std::string name = option->get_name(false, /*all_options=*/true);
    if (!option->get_option_text().empty()) {
      absl::StrAppend(&name, " ", option->get_option_text());
    }
    text += kv::HelpRow(name, option->get_description());
  }
  return absl::StrCat(text, "\n", app->get_footer(), "\n");
}

std::string VersionText() { return absl::StrCat("kv739d ", kFullVersion); }

}  // namespace kv739::server
