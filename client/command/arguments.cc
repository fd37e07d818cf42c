#include "client/command/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/backup_verbs.h"
#include "client/command/base/candidates.h"
#include "client/command/base/option_values.h"
#include "client/command/bench/bench.h"
#include "client/command/coordination_verbs.h"
#include "client/command/demo/demo.h"
#include "client/command/help.h"
#include "client/command/key_list.h"
#include "client/command/key_verbs.h"
#include "client/command/namespace_verbs.h"
#include "client/command/range_verb.h"
#include "client/command/recover_options.h"
#include "client/command/session_file.h"
#include "client/command/synonyms.h"
#include "client/command/transfer_verbs.h"
#include "client/command/verbs.h"
#include "kv/base/edit_distance.h"
#include "kv/base/event_types.h"
#include "kv/cluster/cluster_file.h"
#include "kv/text/text.h"
#include "kv739/version.h"

namespace kv739::command {
namespace {

constexpr int kMaxTimeoutMs = 24 * 60 * 60 * 1000;

// Where the parser puts what it reads; verbs copy from here.
struct Words {
  std::string key;
  std::string value;
  std::string address;
  std::vector<std::string> addresses;
  std::string output = "text";
  uint64_t number = 0;  // a group
  uint64_t rows = 10;
  uint64_t lines = 50;
  std::vector<std::string> event_types;
  bool flag = false;
  bool force = false;
  ScanArguments scan;
  PingArguments ping;
  LeaveArguments leave;
  CertArguments cert;
  bench::BenchArguments bench;
};

using Action = std::function<int(Context&)>;

// Adds a verb whose parsing sets *chosen.
CLI::App* AddVerb(CLI::App* app, const char* name, const char* what,
                  Action* chosen, Action action) {
  CLI::App* verb = app->add_subcommand(name, what);
  verb->callback([chosen, action = std::move(action)] { *chosen = action; });
  return verb;
}

constexpr char kScanHelp[] =
    "Prints one line per key: the key, a tab and the value. Bytes that are not "
    "text appear as \\xNN. On a terminal, keys are sorted if the cluster has "
    "feature level 8. Otherwise they are ordered by slot (a hash of the key), "
    "which is faster; `range` always sorts. A scan is not a snapshot: it may "
    "miss keys that "
    "are added or deleted while it runs.";

// The words outlive the parser: verbs run after it is gone.
void AddScanVerb(CLI::App* app, const std::shared_ptr<Words>& w,
                 Action* chosen) {
  CLI::App* scan = AddVerb(app, "scan", "List keys and their values", chosen,
                           [w](Context& c) { return Scan(c, w->scan); });
  scan->add_option("PREFIX", w->scan.prefix, "Key prefix (default: all keys)");
  scan->add_flag("-k,--keys-only", w->scan.keys_only, "Omit the values");
  scan->add_option("--limit", w->scan.limit,
                   "Maximum number of keys (default: no limit)")
      ->check(WholeNumber());
  scan->add_flag("-0,--null", w->scan.nul,
                 "Print raw bytes, with a NUL after each key and value");
  scan->add_flag("--stale", w->scan.stale,
                 "Read from any replica; may be out of date");
  scan->footer(kScanHelp);
}

constexpr char kMoveHelp[] =
    "Slots are numbered 0 to 4095 and stay available while they move. To "
    "cancel a move, run `kv739 move cancel ID` or `kv739 move cancel all`. "
    "Slots that have already moved stay in the new group. If the destination "
    "loses its majority during the cutover, the slots are unavailable until it "
    "returns. If it is permanently lost and owns no other slots, `kv739 move "
    "cancel ID --force` removes it and returns the slots to the source. Any "
    "writes that it accepted for these slots are lost. Make sure that its "
    "servers are really stopped: if they are only unreachable, both groups can "
    "serve the slots.";
constexpr char kStartHelp[] =
    "Requires a supervisor (`kv739d -c`) on the server's host. If you "
    "installed the packages, run `systemctl start kv739d` there instead. Waits "
    "up to 120 s (--timeout) for the server to catch up.";
constexpr char kJoinHelp[] =
    "Requires a supervisor (`kv739d -c`) on the new server's host. Otherwise "
    "run `kv739d --join` there. Waits up to 120 s (--timeout) for the server "
    "to catch up. If the supervisor has $KV739_ZONE, that is the default zone, "
    "and replaces --zone when the server restarts.";
constexpr char kLeaveHelp[] =
    "The cluster accepts or rejects one plan for all the servers, and "
    "completes "
    "it even if the command is interrupted. Spares replace the servers; "
    "without "
    "spares, groups shrink. If a group would have fewer than three voters, a "
    "group moves its slots away and closes, which takes at least ten minutes.";

// A verb below another, for one server. What was meant by the name, the
// library says: it has the newest map.
CLI::App* AddAddressVerb(CLI::App* app, const char* name, const char* what,
                         const std::shared_ptr<Words>& w, Action* chosen,
                         Action action) {
  CLI::App* verb = AddVerb(app, name, what, chosen, std::move(action));
  verb->add_option("ADDRESS", w->address, "The server's host:port")->required();
  return verb;
}

CLI::App* AddLeaveVerb(CLI::App* app, const char* name, const char* what,
                       const std::shared_ptr<Words>& w, Action* chosen) {
  CLI::App* leave = AddVerb(app, name, what, chosen, [w](Context& c) {
    return ServerLeave(c, w->addresses, w->leave);
  });
  leave->add_option("ADDRESS", w->addresses, "Each server's host:port")
      ->required();
  leave->add_flag("--no-wait-stop", w->leave.no_wait_stop,
                  "Do not wait for the servers to stop");
  leave->add_flag("--dry-run", w->leave.dry_run, "Only show the plan");
  leave->add_flag("--undo", w->leave.undo,
                  "Keep the servers that have not left yet");
  return leave;
}

void AddServerVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                    Action* chosen) {
  CLI::App* server =
      app->add_subcommand("server", "List, start, stop or remove servers");
  server->require_subcommand(1);
  AddVerb(server, "list", "List servers with their state and URLs", chosen,
          [](Context& c) { return ServerList(c); });
  CLI::App* start = AddAddressVerb(
      server, "start", "Start a server and wait until it has caught up", w,
      chosen, [w](Context& c) { return ServerStart(c, w->address, w->flag); });
  start->add_flag("--new", w->flag,
                  "Join the cluster with an empty data directory");
  start->footer(kStartHelp);
  CLI::App* die = AddAddressVerb(
      server, "die", "Stop a server after it transfers leadership", w, chosen,
      [w](Context& c) { return ServerDie(c, w->address, w->flag); });
  die->add_flag("--now", w->flag, "Exit immediately, as in a crash");
  AddAddressVerb(server, "stop", "Stop a server gracefully (same as `die`)", w,
                 chosen,
                 [w](Context& c) { return ServerDie(c, w->address, false); });
  AddAddressVerb(server, "kill",
                 "Stop a server immediately (same as `die --now`)", w, chosen,
                 [w](Context& c) { return ServerDie(c, w->address, true); });
  AddLeaveVerb(server, "leave",
               "Remove servers permanently (same as `member remove`)", w,
               chosen);
}

void AddMemberVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                    Action* chosen) {
  CLI::App* member =
      app->add_subcommand("member", "List, add or remove cluster members");
  member->require_subcommand(1);
  AddVerb(member, "list", "List servers and their roles in each group", chosen,
          [](Context& c) { return MemberList(c); });
  AddAddressVerb(
      member, "add", "Add a server (same as `server start --new`)", w, chosen,
      [w](Context& c) { return ServerStart(c, w->address, true, w->key); })
      ->footer(kJoinHelp)
      ->add_option("--zone", w->key, "The server's zone")
      ->type_name("ZONE")
      ->check(RejectEmpty);
  AddLeaveVerb(member, "remove", "Remove servers from the cluster permanently",
               w, chosen)
      ->footer(kLeaveHelp);
  CLI::App* set = AddVerb(
      member, "set", "Replace the voters of a group", chosen, [w](Context& c) {
        return MemberSet(c, w->number, w->addresses, !w->flag);
      });
  set->add_option("GROUP", w->number, "Group ID")
      ->required()
      ->check(WholeNumber());
  set->add_option("SERVER", w->addresses,
                  "Each voter's host:port (at least three)")
      ->required();
  set->add_flag("--no-wait", w->flag, "Do not wait for the change to finish");
}

constexpr char kGroupAddHelp[] =
    "Five spares also form a group automatically after one minute, unless "
    "keep_spares=N in the cluster file reserves them.";
constexpr char kGroupRemoveHelp[] =
    "The group closes ten minutes after its last slot has moved, and its "
    "servers become spares. Group 0 cannot be removed.";
constexpr char kRebalanceHelp[] =
    "The cluster moves slots automatically to balance its groups. A pause "
    "stops new moves; moves in progress finish.";

void AddBalanceVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                     Action* chosen) {
  CLI::App* group = app->add_subcommand("group", "Add or remove Raft groups");
  group->require_subcommand(1);
  CLI::App* add =
      AddVerb(group, "add", "Create a group from spare servers", chosen,
              [w](Context& c) { return GroupAdd(c, w->addresses, !w->flag); });
  add->add_option("SERVER", w->addresses,
                  "Each spare's host:port (default: any five spares)");
  add->add_flag("--no-wait", w->flag, "Do not wait for the group to form");
  add->footer(kGroupAddHelp);
  const auto add_group = [&](CLI::App* verb) {
    verb->add_option("GROUP", w->number, "Group ID")
        ->required()
        ->check(WholeNumber());
  };
  CLI::App* remove =
      AddVerb(group, "remove", "Move a group's slots away and close the group",
              chosen, [w](Context& c) {
                return GroupRemove(c, w->number, /*undo=*/false, !w->flag);
              });
  add_group(remove);
  remove->add_flag("--no-wait", w->flag, "Do not wait for the slots to move");
  remove->footer(kGroupRemoveHelp);
  add_group(AddVerb(group, "keep", "Cancel the removal of a group", chosen,
                    [w](Context& c) {
                      return GroupRemove(c, w->number, /*undo=*/true, false);
                    }));

  CLI::App* rebalance = AddVerb(
      app, "rebalance", "Pause, resume or show automatic slot balancing",
      chosen, [w](Context& c) {
        return Rebalance(c, w->key.empty() ? "resume" : w->key, w->flag);
      });
  rebalance
      ->add_option("ACTION", w->key,
                   "pause, resume or status (default: resume)")
      ->check(CLI::IsMember({"pause", "resume", "status"}));
  rebalance->add_flag("--dry-run", w->flag, "Only show the planned moves");
  rebalance->footer(kRebalanceHelp);
}

void AddRoles(CLI::App* verb, const std::shared_ptr<Words>& w) {
  verb->add_option("--role", w->cert.role, "Role to grant (default: reader)")
      ->check(CLI::IsMember({"reader", "writer", "admin"}));
  verb->add_option("--prefix", w->cert.prefixes,
                   "Limit access to keys with this prefix (repeatable)")
      ->type_name("PREFIX")
      ->expected(1)
      ->check([](const std::string& prefix) {  // "$UNSET" would be all keys
        return std::string(prefix.empty()
                               ? "must not be empty; omit it to allow all keys"
                               : "");
      })
      ->take_all();
}

constexpr char kTokenHelp[] =
    "A token authenticates a client that has no certificate. Tokens work only "
    "with TLS. Pass the token in $KV739_TOKEN, or as `Authorization: Bearer "
    "TOKEN` over HTTP and gRPC. In a browser, enter it as the password with "
    "any user name.";

void AddTokenVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                   Action* chosen) {
  CLI::App* token = app->add_subcommand("token", "Manage access tokens");
  token->require_subcommand(1);
  token->footer(kTokenHelp);
  const auto add_name = [&](CLI::App* verb) {
    verb->add_option("NAME", w->cert.names, "Token name")
        ->required()
        ->expected(1);
  };
  CLI::App* add =
      AddVerb(token, "add", "Create a token, or replace an existing one",
              chosen, [w](Context& c) { return TokenAdd(c, w->cert); });
  add_name(add);
  AddRoles(add, w);
  add->add_option("--namespace", w->cert.namespaces,
                  "Limit access to the keys of this namespace (repeatable)")
      ->type_name("NAME")
      ->expected(1)
      ->take_all();
  add->add_option("--days", w->cert.days, "Days until expiry (default: 365)")
      ->check(CLI::Range(1, 36500));
  add_name(AddVerb(token, "remove", "Revoke a token", chosen,
                   [w](Context& c) { return TokenRemove(c, w->cert); }));
  AddVerb(token, "list", "List tokens, their roles and expiry dates", chosen,
          [](Context& c) { return TokenList(c); });
}

constexpr char kCertHelp[] =
    "All files are in one directory (--dir). The CA is ca.crt and ca.key, and "
    "revoked.crl lists revoked certificates. Give each server and client "
    "ca.crt and its own certificate and key. Never copy ca.key to a server.";
constexpr char kRenewHelp[] =
    "Replaces only the .crt file: the key, names and roles do not change. "
    "Revoked certificates are never renewed. To renew an expired certificate, "
    "name its file.";

void AddCertVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                  Action* chosen) {
  CLI::App* cert =
      app->add_subcommand("cert", "Create, renew and revoke TLS certificates");
  cert->require_subcommand(1);
  cert->footer(kCertHelp);
  const auto add = [&](const char* name, const char* what, auto run) {
    CLI::App* verb = AddVerb(cert, name, what, chosen,
                             [w, run](Context& c) { return run(c, w->cert); });
    verb->add_option("--dir", w->cert.folder, "CA directory (default: .)")
        ->type_name("DIR")
        ->check(RejectEmpty);
    return verb;
  };
  const auto add_days = [&](CLI::App* verb, const char* what) {
    verb->add_option("--days", w->cert.days, what)->check(CLI::Range(1, 36500));
  };
  CLI::App* ca =
      add("ca", "Create or rotate the certificate authority (CA)", CertCa);
  add_days(ca, "Days until expiry (default: 3650)");
  CLI::Option* rotate = ca->add_flag(
      "--rotate", w->cert.rotate, "Add a new CA and keep trusting the old one");
  ca->add_flag("--retire-old", w->cert.retire_old,
               "Remove the old CA to finish a rotation")
      ->excludes(rotate);
  CLI::App* server =
      add("server", "Create one server certificate for the given hosts",
          CertServer);
  server
      ->add_option(
          "HOST", w->cert.names,
          "Host names and IP addresses; the first is also the file name")
      ->required();
  add_days(server, "Days until expiry (default: 365)");
  CLI::App* user = add("user", "Create a client certificate", CertUser);
  user->add_option("NAME", w->cert.names,
                   "User name, also used as the file name")
      ->required()
      ->expected(1);
  AddRoles(user, w);
  add_days(user, "Days until expiry (default: 365)");
  CLI::App* renew =
      add("renew", "Renew certificates before they expire", CertRenew);
  renew->add_option("FILE", w->cert.names,
                    "Certificate files (default: all in --dir)");
  add_days(renew, "Days until expiry (default: same lifetime as before)");
  renew->footer(kRenewHelp);
  for (CLI::App* verb :
       {add("revoke", "Revoke a certificate by adding it to revoked.crl",
            CertRevoke),
        add("show", "Show a certificate's name, roles and expiry date",
            CertShow)}) {
    verb->add_option("FILE", w->cert.names, "Certificate file")
        ->required()
        ->expected(1);
  }
}

void AddClusterVerbs(CLI::App* app, const std::shared_ptr<Words>& w,
                     Action* chosen) {
  CLI::App* status =
      AddVerb(app, "status", "Show cluster health (exit status 4 if degraded)",
              chosen, [w](Context& c) { return Status(c, w->flag); });
  status->add_flag("--wait", w->flag,
                   "Wait up to 30 s (--timeout) until every group has a leader "
                   "and every slot is served");

  CLI::App* ring =
      AddVerb(app, "ring", "Show the slot, group and leader of a key", chosen,
              [w](Context& c) {
                return Ring(c, w->flag ? std::optional(w->key) : std::nullopt);
              });
  ring->add_option_function<std::string>(
      "KEY",
      [w](const std::string& key) {
        w->key = key;
        w->flag = true;
      },
      "Key to look up (default: count each group's slots)");

  CLI::App* top = AddVerb(app, "top", "Show the busiest groups, slots and keys",
                          chosen, [w](Context& c) { return Top(c, w->rows); });
  top->add_option("-n", w->rows, "Number of slots to show (default: 10)")
      ->check(WholeNumber());

  CLI::App* events =
      AddVerb(app, "events", "Show recent log lines from all servers", chosen,
              [w](Context& c) { return Events(c, w->lines, w->event_types); });
  events
      ->add_option("-n", w->lines,
                   "Number of lines (default: 50, maximum: 200)")
      ->check(WholeNumber());
  events
      ->add_option("--type", w->event_types,
                   "Show only events of these types, separated by commas: " +
                       absl::StrJoin(kv::kEventTypes, ", "))
      ->type_name("TYPE")
      ->delimiter(',')
      ->check(CLI::IsMember(std::vector<std::string>(kv::kEventTypes.begin(),
                                                     kv::kEventTypes.end())));

  AddVerb(app, "slow", "Show recent slow requests and where their time went",
          chosen, [w](Context& c) { return Slow(c, w->lines); })
      ->add_option("-n", w->lines, "Number of requests (default: 50)")
      ->check(WholeNumber());

  CLI::App* leader = app->add_subcommand("leader", "Transfer leadership");
  leader->require_subcommand(1);
  CLI::App* move = AddVerb(
      leader, "move", "Transfer a group's leadership to another server", chosen,
      [w](Context& c) { return LeaderMove(c, w->number, w->address); });
  move->add_option("GROUP", w->number, "Group ID")
      ->required()
      ->check(WholeNumber());
  move->add_option(
      "TARGET", w->address,
      "New leader's host:port (default: the most up-to-date follower)");
  CLI::App* prefer = AddVerb(
      leader, "prefer", "Keep leaders in one zone while it is available",
      chosen, [w](Context& c) { return LeaderPrefer(c, w->key); });
  prefer->add_option("ZONE", w->key, "The zone that leaders move to")
      ->check(RejectEmpty);
  prefer->add_flag("--none", w->flag, "Spread leaders over all zones again");
  prefer->require_option(1);

  AddServerVerbs(app, w, chosen);
  AddMemberVerbs(app, w, chosen);
  AddBalanceVerbs(app, w, chosen);
  AddCertVerbs(app, w, chosen);
  AddTokenVerbs(app, w, chosen);
  AddNamespaceVerbs(app, chosen);
  AddRecoverVerbs(app, chosen);

  CLI::App* slots =
      AddVerb(app, "move", "Move slots to another group, or cancel a move",
              chosen, [w](Context& c) {
                if (w->key == "cancel") {
                  return w->force ? ForceCancelMove(c, w->value)
                                  : CancelMove(c, w->value);
                }
                if (!w->force) return MoveSlots(c, w->key, w->value, !w->flag);
                return static_cast<int>(c.Fail(
                    kUsage, "--force applies only to `kv739 move cancel ID`"));
              });
  slots
      ->add_option("SLOTS", w->key, "Slots to move, such as 17, 0-99 or 0-9,20")
      ->required();
  slots->add_option("GROUP", w->value, "ID of the destination group")
      ->required();
  slots->add_flag("--no-wait", w->flag, "Do not wait for the moves to finish");
  slots->add_flag(
      "--force", w->force,
      "With `cancel ID`: remove a lost destination group; can lose writes");
  slots->footer(kMoveHelp);

  CLI::App* compact =
      AddVerb(app, "compact", "Free the disk space of deleted data", chosen,
              [w](Context& c) { return Compact(c, w->addresses); });
  compact->add_option("SERVER", w->addresses,
                      "Server's host:port (default: all servers)");
  compact->footer(
      "Compacts one server at a time, while it keeps serving, and prints the\n"
      "size of its store before and after. Servers also compact "
      "automatically.\n"
      "--timeout applies to each server (default: 6 hours). After a timeout "
      "or\n"
      "Ctrl-C, the current server continues and the exit status is 5.");

  CLI::App* check = AddVerb(
      app, "check", "Compare replicas (exit status 4 if they differ)", chosen,
      [w](Context& c) {
        return Check(c, w->flag ? std::optional(w->number) : std::nullopt);
      });
  check
      ->add_option_function<uint64_t>(
          "GROUP",
          [w](const uint64_t& group) {
            w->number = group;
            w->flag = true;
          },
          "Group ID (default: all groups)")
      ->check(WholeNumber());

  CLI::App* ping =
      AddVerb(app, "ping", "Measure latency (exit status 1 if a ping fails)",
              chosen, [w](Context& c) {
                w->ping.continuous = w->output == "continuous";
                return Ping(c, w->ping);
              });
  ping->add_option("ADDRESS,--addr", w->ping.address,
                   "The server's host:port, also accepted as --addr (default: "
                   "every server, or localhost:50051 without a cluster file)");
  ping->add_option("--id", w->ping.id, "Label for the output lines")
      ->type_name("NAME");
  // `output` doubles as the mode: a run has one verb.
  ping->add_option("--mode", w->output,
                   "Ping once (default), or repeat until Ctrl-C")
      ->check(CLI::IsMember({"single", "continuous"}));
  ping->add_option("--requests", w->ping.requests,
                   "Stop after this many requests")
      ->check(CLI::NonNegativeNumber);
  ping->add_option("--delay", w->ping.delay,
                   "Pause between rounds, such as 100ms (default: 1s)")
      ->type_name("TIME");

  bench::AddBenchOptions(
      AddVerb(app, "bench", "Measure throughput and latency of kv739 or etcd",
              chosen, [w](Context& c) { return Bench(c, w->bench); }),
      &w->bench);
}

std::vector<std::string> VerbsOf(const CLI::App& app) {
  std::vector<std::string> verbs;
  for (const CLI::App* verb : app.get_subcommands({})) {
    verbs.push_back(verb->get_name());
  }
  std::sort(verbs.begin(), verbs.end());
  return verbs;
}

std::string VersionLine() {
  return absl::StrCat("kv739 ", kVersion, " (", kGitRevision, ")");
}

// With the global options, and no verbs yet.
std::unique_ptr<CLI::App> NewParser(bool in_shell, Options* options) {
  auto app = std::make_unique<CLI::App>(
      "Read and write keys, and manage a kv739 cluster", "kv739");
  UseHelpLayout(app.get());
  // Subcommands take this over: `kv739 status --json` is `kv739 --json status`.
  app->fallthrough();
  app->add_flag("--json", options->json,
                "Print each result as one line of JSON");
  app->add_option(
         "--timeout", options->timeout_ms,
         "Timeout in milliseconds (default: 5000 for reads and writes)")
      ->type_name("MS")
      ->check(CLI::Range(1, kMaxTimeoutMs));
  if (!in_shell) {
    app->add_option("-c,--config", options->config,
                    "Cluster file, or a comma-separated list of host[:port]. "
                    "Default: the "
                    "first of $KV739_CONFIG, ./config, ~/.config/kv739/config, "
                    "/etc/kv739/config, /etc/kv739/cluster.conf and a server "
                    "on localhost:50051")
        ->type_name("CLUSTER")
        ->check(RejectEmpty);
    app->add_option(
           "--ca", options->security.files.ca,
           "CA certificate that verifies the servers (default: $KV739_CA)")
        ->type_name("FILE");
    app->add_option("--cert", options->security.files.certificate,
                    "Client certificate (default: $KV739_CERT)")
        ->type_name("FILE");
    app->add_option("--key", options->security.files.key,
                    "Client private key (default: $KV739_KEY)")
        ->type_name("FILE");
    app->add_option("--token", options->security.token,
                    "Access token (default: $KV739_TOKEN)")
        ->type_name("TOKEN");
    app->add_option(
           "--namespace", options->key_namespace,
           "Read and write keys within this namespace, without its prefix")
        ->type_name("NAME")
        ->check([](const std::string& name) {  // "$UNSET" would be all keys
          return std::string(name.empty() || absl::StrContains(name, '&')
                                 ? "must be the name of a namespace"
                                 : "");
        });
    app->add_flag("--escaped")
        ->description(
            "Keys and values in arguments have backslash escapes, as listings "
            "and watches print them");
    app->add_option("--session-file", options->session_file,
                    "Keep a session in FILE; `get` then makes session reads")
        ->type_name("FILE");
    app->add_option("--connect-timeout", options->connect_timeout_ms,
                    "Milliseconds that reads and writes wait for the first "
                    "connection (default: 1000)")
        ->type_name("MS")
        ->check(CLI::Range(1, kMaxTimeoutMs));
    app->add_option("--color", options->color,
                    "When to use color (default: auto)")
        ->check(CLI::IsMember({"auto", "always", "never"}));
    app->set_version_flag("--version", VersionLine(), "Print the version");
  }
  return app;
}

constexpr char kDemoHelp[] =
    "Starts five servers in a temporary directory, writes sample keys, keeps a "
    "light load on them, and opens the shell. There, `kill 2`, `kill leader`, "
    "`stop 2` and `start 2` stop and start servers. When the command ends, the "
    "servers and their data are removed. The demo needs kv739d, uses the "
    "default ports if they are free, and never uses another cluster.";

void AddToolVerbs(CLI::App* app, bool in_shell, Action* chosen) {
  AddVerb(app, "version", "Print the version", chosen, [](Context& c) {
    c.Show(VersionLine() + "\n", {{"version", std::string(kVersion)},
                                  {"revision", std::string(kGitRevision)}});
    return kOk;
  });
  if (in_shell) return;
  AddVerb(app, "shell", "Run commands from a prompt or standard input", chosen,
          [](Context& c) { return Shell(c); });
  AddVerb(app, "demo", "Try a temporary cluster of five servers", chosen, Demo)
      ->footer(kDemoHelp);
}

// If `typed` is a key verb, adds no other verb: building all of them takes
// longer than a request does.
void AddVerbs(CLI::App* app, absl::string_view typed, bool in_shell,
              Action* chosen) {
  if (IsKeyVerb(typed)) {
    AddKeyVerbs(app, chosen, typed);
  } else {
    app->ignore_case();
    const auto words = std::make_shared<Words>();
    AddKeyVerbs(app, chosen);
    AddScanVerb(app, words, chosen);
    AddRangeVerb(app, chosen);
    AddCoordinationVerbs(app, chosen);
    AddTransferVerbs(app, chosen);
    AddBackupVerbs(app, chosen);
    AddClusterVerbs(app, words, chosen);
    AddToolVerbs(app, in_shell, chosen);
  }
  app->footer(absl::StrCat(
      "Run `kv739 help COMMAND` for a command's options and examples.\n"
      "Put -- before a key or value that starts with a dash.\n\n",
      kExitCodeHelp));
  app->require_subcommand(0, 1);
  // Last, so that verbs do not take it over: what nobody wants is looked at
  // in CheckRest, which can say what was meant.
  app->allow_extras();
}

std::unique_ptr<CLI::App> BuildParser(bool in_shell, Options* options,
                                      Action* chosen) {
  std::unique_ptr<CLI::App> app = NewParser(in_shell, options);
  AddVerbs(app.get(), /*typed=*/"", in_shell, chosen);
  return app;
}

// What the parser had no use for; "" when nothing.
std::string CheckRest(const CLI::App& app) {
  const std::vector<std::string> rest = app.remaining();
  if (rest.empty()) return "";
  // A URL may contain a password.
  const std::string word = AsTyped(rest.front());
  const size_t scheme = word.find("://");
  const std::string shown = Escape(
      scheme == std::string::npos ? word : word.substr(0, scheme) + "://...");
  if (absl::StartsWith(shown, "-") && shown != "--") {
    return absl::StrCat(
        "unknown option ", shown,
        "; put -- before a key or value that starts with a dash");
  }
  // Verbs that could stand here: of the whole, or below `leader` or `server`.
  const CLI::App* at = &app;
  if (!app.get_subcommands().empty()) at = app.get_subcommands().front();
  const bool complete = at != &app && (at->get_subcommands({}).empty() ||
                                       !at->get_subcommands().empty());
  if (complete) return absl::StrCat("unexpected argument: ", shown);
  if (const absl::string_view instead = ReplacementFor(word);
      at == &app && !instead.empty()) {
    return absl::StrCat("unknown command: ", shown, "; use `", instead, "`");
  }
  const std::string near = kv::NearestName(rest.front(), VerbsOf(*at));
  return absl::StrCat(
      "unknown command: ", at == &app ? "" : at->get_name() + " ", shown,
      near.empty() ? "" : "; did you mean " + near + "?");
}

// For `leader` or `server` alone; "" otherwise.
std::string MissingVerb(const CLI::App& app) {
  for (const CLI::App* verb : app.get_subcommands()) {
    const std::vector<std::string> below = VerbsOf(*verb);
    if (!below.empty() && verb->get_subcommands().empty()) {
      return absl::StrCat(verb->get_name(),
                          " needs a subcommand: ", absl::StrJoin(below, ", "));
    }
  }
  return "";
}

// The global --namespace must not seem to restrict new credentials.
std::string MisplacedNamespace(const CLI::App& app) {
  const CLI::Option* option = app.get_option_no_throw("--namespace");
  if (option == nullptr || option->empty()) return "";
  for (const CLI::App* verb : app.get_subcommands()) {
    if (verb->get_name() == "token" || verb->get_name() == "cert") {
      return "--namespace does not apply here; use `token add NAME --namespace "
             "NAMESPACE`, or --prefix for a certificate";
    }
  }
  return "";
}

// An empty credential means none, so the environment must not replace it.
std::string EmptyCredential(const CLI::App& app, const GetEnv& env) {
  for (const auto& [name, variable] : {std::pair("--ca", "KV739_CA"),
                                       {"--cert", "KV739_CERT"},
                                       {"--key", "KV739_KEY"},
                                       {"--token", "KV739_TOKEN"}}) {
    const CLI::Option* option = app.get_option_no_throw(name);
    if (option != nullptr && !option->empty() &&
        option->results().front().empty() &&
        !kv::ReadVariable(env, variable).empty()) {
      return absl::StrCat(name, " is empty, but $", variable,
                          " is set; omit the option, or unset the variable");
    }
  }
  return "";
}

// The index of the first word after the global options, or words.size().
size_t VerbPosition(const CLI::App& app,
                    const std::vector<std::string>& words) {
  size_t at = 0;
  while (at < words.size() && absl::StartsWith(words[at], "-")) {
    const CLI::Option* option = app.get_option_no_throw(words[at]);
    const bool has_value =
        option != nullptr && option->get_items_expected_max() > 0;
    at += has_value ? 2 : 1;
  }
  return std::min(at, words.size());
}

// `help VERB` is `VERB --help`, also behind options.
void TakeHelp(size_t at, std::vector<std::string>* words) {
  if (at == words->size() || !absl::EqualsIgnoreCase((*words)[at], "help")) {
    return;
  }
  words->erase(words->begin() + static_cast<ptrdiff_t>(at));
  words->push_back("--help");
}

// Returns the parser for `words`, which it brings into the form that the parser
// expects.
std::unique_ptr<CLI::App> ParserFor(std::vector<std::string>* words,
                                    bool in_shell, Parsed* parsed) {
  std::unique_ptr<CLI::App> app = NewParser(in_shell, &parsed->options);
  TakeHelp(VerbPosition(*app, *words), words);
  const size_t at = VerbPosition(*app, *words);
  TranslateCommand(at, words);
  const std::string verb = at < words->size() ? (*words)[at] : "";
  AddVerbs(app.get(), verb, in_shell, &parsed->verb);
  if (verb == "get" || verb == "del") {
    PrepareKeyList(*app->get_subcommand(verb), at + 1, words);
  }
  ProtectCommand(absl::MakeSpan(*words).subspan(at));
  PrepareValues(app.get(), words);
  return app;
}

// Asks no server: a shell waits for it.
int PrintCandidates(std::vector<std::string> words, const Io& io) {
  words.erase(words.begin());
  Options options;
  Action chosen;
  const std::unique_ptr<CLI::App> app = BuildParser(false, &options, &chosen);
  std::vector<std::string> servers;
  if (const auto name = kv::FindCluster("", io.env); name.ok()) {
    const auto file = kv::LoadCluster(*name);
    if (file.ok()) {
      for (const kv::ServerLine& server : file->servers) {
        servers.push_back(server.address.ToString());
      }
    }
  }
  for (const Candidate& candidate : CandidatesFor(*app, words, servers)) {
    io.out << candidate.word << '\t' << candidate.what << '\n';
  }
  io.out.flush();
  return kOk;
}

}  // namespace

std::vector<std::string> Verbs(bool in_shell) {
  Options options;
  Action chosen;
  return VerbsOf(*BuildParser(in_shell, &options, &chosen));
}

bool Parse(std::vector<std::string> words, const Options& options,
           bool in_shell, const Io& io, Parsed* parsed, int* exit) {
  parsed->options = options;
  parsed->verb = nullptr;
  const std::unique_ptr<CLI::App> app = ParserFor(&words, in_shell, parsed);
  std::string wrong;
  try {
    std::reverse(words.begin(), words.end());  // as the parser wants them
    app->parse(std::move(words));
    wrong = CheckRest(*app);
  } catch (const CLI::Success& asked) {  // --help, --version
    app->exit(asked, io.out, io.err);
    *exit = kOk;
    return false;
  } catch (const CLI::ParseError& error) {
    // A word that nobody takes explains the error better than its effect.
    wrong = CheckRest(*app);
    if (wrong.empty()) wrong = MissingVerb(*app);
    if (wrong.empty()) wrong = error.what();
  }
  if (wrong.empty()) wrong = MisplacedNamespace(*app);
  if (wrong.empty()) wrong = EmptyCredential(*app, io.env);
  if (wrong.empty()) return true;
  io.err << "kv739: " << wrong
         << (in_shell ? "\nTry: help\n" : "\nTry: kv739 --help\n")
         << std::flush;
  *exit = kUsage;
  return false;
}

int Run(std::vector<std::string> words, const Io& io) {
  if (!words.empty() && words.front() == kCompleteVerb) {
    return PrintCandidates(std::move(words), io);
  }
  Parsed parsed;
  int exit = kOk;
  const bool go = Parse(std::move(words), Options(), false, io, &parsed, &exit);
  Context context(parsed.options, io);
  if (!go) return context.Finish(exit);
  if (parsed.verb) return context.Finish(RunInSession(context, parsed.verb));
  if (io.in_terminal) return RunInSession(context, Shell);
  io.err << "kv739: no command given\nTry: kv739 --help\n" << std::flush;
  return kUsage;
}

}  // namespace kv739::command
