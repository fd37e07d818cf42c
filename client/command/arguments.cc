#include "client/command/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/base/candidates.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/help.h"
#include "client/command/keys/key_list.h"
#include "client/command/keys/key_verbs.h"
#include "client/command/session_file.h"
#include "client/command/shell.h"
#include "client/command/synonyms.h"
#include "kv/base/edit_distance.h"
#include "kv/cluster/cluster_file.h"
#include "kv/text/text.h"
#include "kv739/version.h"

namespace kv739::command {
namespace {

constexpr int kMaxTimeoutMs = 24 * 60 * 60 * 1000;

std::vector<std::string> VerbsOf(const CLI::App& app) {
  std::vector<std::string> verbs;
  for (const CLI::App* verb : app.get_subcommands({})) {
    verbs.push_back(verb->get_name());
  }
  std::sort(verbs.begin(), verbs.end());
  return verbs;
}

std::string VersionLine() { return absl::StrCat("kv739 ", kFullVersion); }

// With the global options, and no verbs yet.
std::unique_ptr<Command> NewParser(bool in_shell, Options* options) {
  auto app = std::make_unique<Command>(
      nullptr, "kv739", "Read and write keys, and manage a kv739 cluster",
      Examples{"kv739 put greeting hello", "kv739 get greeting",
               "kv739 status"});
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
        ->type_name("CLUSTER");
    app->add_option(
           "--ca", options->security.files.ca,
           "CA certificate that verifies the servers (default: $KV739_CA, or "
           "cluster.pem beside the cluster file, in ~/.config/kv739 or in "
           "/etc/kv739)")
        ->type_name("FILE")
        ->check(MayBeEmpty());
    app->add_option("--cert", options->security.files.certificate,
                    "Client certificate (default: $KV739_CERT)")
        ->type_name("FILE")
        ->check(MayBeEmpty());
    app->add_option("--key", options->security.files.key,
                    "Client private key (default: $KV739_KEY)")
        ->type_name("FILE")
        ->check(MayBeEmpty());
    app->add_option("--token", options->security.token,
                    "Access token (default: $KV739_TOKEN)")
        ->type_name("TOKEN")
        ->check(MayBeEmpty());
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
        ->type_name("FILE")
        ->check(MayBeEmpty());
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

void AddVersion(Command* app) {
  app->Add("version", "Print the version", {"kv739 version"}, [](Context& c) {
    c.Show(VersionLine() + "\n", {{"version", std::string(kVersion)},
                                  {"revision", std::string(kGitRevision)}});
    return kOk;
  });
}

// In the order of --help.
void AddAllVerbs(Command* app, bool in_shell) {
  // A subcommand takes over the group that its parent has when it is added.
  const auto section = [app](
                           const char* title,
                           std::initializer_list<void (*)(Command*)> commands) {
    app->group(title);
    for (const auto add : commands) add(app);
  };
  app->group("Keys");
  AddKeyVerbs(app);
  section("Keys", {AddScan, AddRange, AddView});
  section("Coordination", {AddTxn, AddWatch, AddLock, AddElect});
  section("Status",
          {AddStatus, AddTop, AddEvents, AddSlow, AddRing, AddCheck, AddPing});
  section("Membership", {AddServer, AddMember, AddGroup, AddLeader, AddMove,
                         AddRebalance, AddRecover});
  section("Security", {AddCert, AddToken, AddEncryption});
  section("Namespaces", {AddNamespace});
  section("Backups", {AddBackup, AddRestore, AddStandby});
  section("Tools", {AddExport, AddImport, AddCompact, AddBench});
  if (!in_shell) section("Tools", {AddShell, AddDemo});
  AddVersion(app);
}

// If `typed` is a key verb, adds no other verb: building all of them takes
// longer than a request does.
void AddVerbs(Command* app, absl::string_view typed, bool in_shell) {
  if (IsKeyVerb(typed)) {
    AddKeyVerbs(app, typed);
  } else {
    app->ignore_case();
    AddAllVerbs(app, in_shell);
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

std::unique_ptr<Command> BuildParser(bool in_shell, Options* options) {
  std::unique_ptr<Command> app = NewParser(in_shell, options);
  AddVerbs(app.get(), /*typed=*/"", in_shell);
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
std::unique_ptr<Command> ParserFor(std::vector<std::string>* words,
                                   bool in_shell, Parsed* parsed) {
  std::unique_ptr<Command> app = NewParser(in_shell, &parsed->options);
  TakeHelp(VerbPosition(*app, *words), words);
  const size_t at = VerbPosition(*app, *words);
  TranslateCommand(at, words);
  const std::string verb = at < words->size() ? (*words)[at] : "";
  AddVerbs(app.get(), verb, in_shell);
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
  const std::unique_ptr<Command> app = BuildParser(false, &options);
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
  return VerbsOf(*BuildParser(in_shell, &options));
}

bool Parse(std::vector<std::string> words, const Options& options,
           bool in_shell, const Io& io, Parsed* parsed, int* exit) {
  parsed->options = options;
  parsed->verb = nullptr;
  const std::shared_ptr<Command> app = ParserFor(&words, in_shell, parsed);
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
    if (wrong.empty() && error.get_name() == "ConversionError") {
      wrong = EmptyValue(app.get());
    }
    if (wrong.empty()) wrong = error.what();
  }
  if (wrong.empty()) wrong = EmptyValue(app.get());
  if (wrong.empty()) wrong = MisplacedNamespace(*app);
  if (wrong.empty()) wrong = EmptyCredential(*app, io.env);
  if (wrong.empty()) {
    // The parser owns the arguments.
    if (app->chosen())
      parsed->verb = [app](Context& c) { return app->chosen()(c); };
    return true;
  }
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
  if (io.in_terminal)
    return RunInSession(context, [](Context& c) { return Shell(c); });
  io.err << "kv739: no command given\nTry: kv739 --help\n" << std::flush;
  return kUsage;
}

}  // namespace kv739::command
