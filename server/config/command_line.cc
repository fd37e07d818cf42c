#include "server/config/command_line.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/base/edit_distance.h"
#include "kv/cluster/cluster_file.h"
#include "kv739/version.h"

namespace kv739::server {
namespace {

struct Flags {
  CommandLine line;
  std::string supervised;
  std::string data_root;
  std::string virtual_nodes;
  std::string port;
  bool print_settings = false;
  bool version = false;
  bool help = false;
};

// A server without a cluster file.
void AddPeerOptions(CLI::App* app, Flags* flags) {
  app->add_option("--peers", flags->line.peers,
                  "Instead of --cluster: the servers, all of them or all but "
                  "this one")
      ->option_text("[ID@]HOST:PORT,...");
  app->add_option("--id", flags->line.id,
                  "Which server of --peers to be: its ID, or its position from "
                  "1 on where they have none")
      ->option_text("ID");
  app->add_option("--addr", flags->line.addr,
                  "Where to listen; without a host at all addresses. Says also "
                  "which server to be when --id does not")
      ->option_text("[HOST]:PORT");
  app->add_option("--config", flags->line.config,
                  "A file with all this and any settings for one server")
      ->option_text("FILE.yaml");
  app->add_option("--heartbeat-interval", flags->line.heartbeat_interval,
                  "raft.heartbeat_ticks as a time, like 100ms")
      ->option_text("TIME");
  app->add_option("--sync-interval", flags->line.sync_interval,
                  "membership.audit_interval_s as a time, like 5m")
      ->option_text("TIME");
  app->add_option("--replication-factor", flags->line.replication_factor,
                  "Refused unless every key will be on so many servers")
      ->option_text("N");
  // Known, to be refused with what to use instead.
  app->add_option("--virtual-nodes", flags->virtual_nodes)->group("");
  app->add_option("--port", flags->port)->group("");
}

std::unique_ptr<CLI::App> MakeApp(Flags* flags) {
  auto app = std::make_unique<CLI::App>(
      absl::StrCat(
          "Runs one server of a cluster, or with -c all of its servers "
          "that are on this host.\n\n",
          UsageText()),
      "kv739d");
  app->set_help_flag("");  // so that --help is a flag like the others
  app->allow_extras();     // to name the nearest flag
  app->add_option("--cluster", flags->line.cluster,
                  "The cluster file: one host:port a line.")
      ->option_text("FILE");
  app->add_option("--listen", flags->line.listen,
                  "Which server of the cluster to be. auto: the one whose "
                  "address this host has; if it has several of a cluster file, "
                  "all of them, with "
                  "their data below --data")
      ->option_text("HOST:PORT");
  app->add_option("--bind", flags->line.bind,
                  "Address to listen on, with a port or without, where others "
                  "reach the server by another one (NAT, containers). ::: all "
                  "of this host. Default: the addresses of its name")
      ->option_text("ADDRESS");
  app->add_option("--data", flags->line.data,
                  "The server's data directory; made when it is not there.")
      ->option_text("DIR");
  app->add_option("--settings", flags->line.settings,
                  "Settings; see --print-settings.")
      ->option_text("FILE.yaml");
  AddPeerOptions(app.get(), flags);
  app->add_flag("--join", flags->line.join,
                "Become a new server of a running cluster, on an empty data "
                "directory. The cluster file need not have its address, only "
                "some that are still good.");
  app->add_flag("--new-cluster", flags->line.new_cluster,
                "On an empty data directory: begin without those servers of "
                "the cluster file that do not answer. They are gone for good, "
                "or were never in use; what only they have is lost.");
  app->add_option("--metrics-port", flags->line.metrics_port,
                  "With --join, for an address that the file does not have, or "
                  "without --cluster. Default: the next one of this host from "
                  "9090 on")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_option("--http-port", flags->line.http_port,
                  "The same for HTTP, from 8080 on.")
      ->check(CLI::Range(1, 65535))
      ->option_text("PORT");
  app->add_option("-c", flags->supervised,
                  "Run all servers of this cluster file that are on this "
                  "host. Ctrl-C stops them, again kills them.")
      ->option_text("FILE");
  app->add_option("--data-root", flags->data_root,
                  "With -c: where the data directories are, one HOST-PORT for "
                  "each server. Default: data")
      ->option_text("DIR");
  app->add_flag("--print-settings", flags->print_settings,
                "Check the files and print the settings in force, with their "
                "descriptions.");
  app->add_flag("--version", flags->version, "Print version and revision.");
  app->add_flag("-h,--help", flags->help, "Print this.");
  app->footer(
      "Exit codes: 0 stopped in order, 2 bad arguments or configuration,\n"
      "3 data directory in use or damaged, 130 ended at once by a second "
      "Ctrl-C,\n"
      "1 anything else.");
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
    if (option->get_group().empty()) continue;  // there to be refused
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
// flag that takes a value is that value, whatever it looks like.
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
    const CLI::Option* option = app.get_option_no_throw(argument);
    value_next = option != nullptr && option->get_items_expected_max() > 0;
    all.push_back(std::move(argument));
  }
  return all;
}

absl::StatusOr<CommandLine> Interpret(const CLI::App& app, const Flags& flags) {
  CommandLine line = flags.line;
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() > 0 && option->get_items_expected_max() > 0 &&
        option->results().front().empty()) {
      return Bad(absl::StrCat(option->get_name(), " has an empty value"));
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
  if (!flags.port.empty()) {
    return Bad(absl::StrCat("--port: a server is one of several; say --addr :",
                            flags.port, " and --peers"));
  }
  if (!flags.virtual_nodes.empty()) {
    return Bad(
        "--virtual-nodes: keys are spread over 4096 slots, whatever servers "
        "there are; leave it out");
  }
  if (flags.print_settings) {
    line.action = CommandLine::Action::kPrintSettings;
    if (line.cluster.empty()) line.cluster = flags.supervised;
    return line;
  }
  if ((line.metrics_port != 0 || line.http_port != 0) && !line.join &&
      line.ByClusterFile()) {
    return Bad("--metrics-port and --http-port go with --join");
  }
  if (line.new_cluster && line.join) {
    return Bad(
        "--new-cluster begins a cluster and --join enters one: only one "
        "of them");
  }
  if (!flags.supervised.empty()) {
    if (line.join) return Bad("--join is for a single server, not for -c");
    if (kv::Address::Parse(line.bind).ok()) {
      return Bad("with -c --bind takes no port: each server has its own");
    }
    for (const auto& [name, value] :
         {std::pair<const char*, const std::string&>{"--cluster", line.cluster},
          {"--listen", line.listen},
          {"--data", line.data},
          {"--peers", line.peers},
          {"--id", line.id},
          {"--addr", line.addr},
          {"--config", line.config},
          {"--heartbeat-interval", line.heartbeat_interval},
          {"--sync-interval", line.sync_interval}}) {
      if (!value.empty()) {
        return Bad(absl::StrCat("-c runs all servers of this host; ", name,
                                " is for a single one"));
      }
    }
    line.action = CommandLine::Action::kRunSupervisor;
    line.cluster = flags.supervised;
    if (!flags.data_root.empty()) line.data_root = flags.data_root;
    return line;
  }
  if (!flags.data_root.empty()) {
    return Bad("--data-root goes with -c; one server takes --data");
  }
  if (line.join && line.listen == kListenAuto) {
    return Bad("--join needs --listen HOST:PORT: nobody knows the server yet");
  }
  line.action = CommandLine::Action::kRunNode;
  if (!line.ByClusterFile()) return line;
  for (const auto& [name, value] :
       {std::pair<const char*, const std::string&>{"--cluster", line.cluster},
        {"--listen", line.listen},
        {"--data", line.data}}) {
    if (value.empty()) {
      return Bad(absl::StrCat(name,
                              " is missing: one server takes --cluster, "
                              "--listen and --data; -c FILE runs all of this "
                              "host"));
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
    for (const std::string& word : words) pointers.push_back(word.c_str());
    app->parse(argc, pointers.data());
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
  return "usage: kv739d --cluster FILE --listen HOST:PORT --data DIR "
         "[--join] [--settings FILE.yaml]\n"
         "       kv739d --id ID --peers [ID@]HOST:PORT,... [--addr "
         "[HOST]:PORT] "
         "[--data DIR]\n"
         "       kv739d --config FILE.yaml\n"
         "       kv739d -c FILE [--data-root DIR] [--settings FILE.yaml]\n"
         "       kv739d --print-settings | --version | --help\n";
}

std::string HelpText() {
  Flags flags;
  return MakeApp(&flags)->help();
}

std::string VersionText() {
  return absl::StrCat("kv739d ", kVersion, " (", kGitRevision, ")");
}

}  // namespace kv739::server
