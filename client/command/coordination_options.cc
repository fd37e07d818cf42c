// The command lines of `kv739 txn`, `watch`, `lock` and `elect`.
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "client/command/base/option_values.h"
#include "client/command/base/protected_word.h"
#include "client/command/coordination_verbs.h"
#include "client/command/key_verbs.h"
#include "kv/text/units.h"

namespace kv739::command {
namespace {

using ChosenVerb = std::function<int(Context&)>;

constexpr char kTxnHelp[] =
    "The input is the JSON of POST /v1/txn:\n"
    "  {\"if\":   [{\"key\": \"a\", \"version\": \"12\"}],\n"
    "   \"then\": [{\"op\": \"set\", \"key\": \"a\", \"value\": \"1\"}],\n"
    "   \"else\": [{\"op\": \"get\", \"key\": \"a\"}]}\n"
    "If all comparisons hold, the `then` operations run atomically, otherwise "
    "the `else` operations. The output is one line of JSON with `succeeded` "
    "and `results`. If an operation is rejected, nothing is written or "
    "printed, and the exit status is also 1.";

constexpr char kWatchHelp[] =
    "Prints one line per change, with tabs between the fields: `put KEY "
    "VALUE`, `delete KEY`, `expired KEY` or `touched KEY TTL`. Bytes that are "
    "not text appear as \\xNN. The changes of each key are in order. `synced` "
    "ends a listing, and `reset` starts a new one; --count ignores both. The "
    "watch retries while the cluster is unreachable. With --count, the exit "
    "status is 0 only if that many events came.\n"
    "The cursor file passes an event once it is written or, in a pipe, read. "
    "So a crash of kv739 can repeat events but never skips any. A reader that "
    "fails loses the events that it has read but not handled: one for the "
    "shell's `read`, more for a program with a buffer. By default, servers "
    "keep events for 10 minutes; with an older cursor the exit status is 7.";

constexpr char kLockHelp[] =
    "The lock is a key that kv739 creates, renews while COMMAND runs, and "
    "deletes. COMMAND gets the key in $KV739_LOCK_KEY, its --namespace in "
    "$KV739_LOCK_NAMESPACE, and the fencing token, which is the key's version, "
    "in $KV739_LOCK_TOKEN. Compare that version in a transaction to guard "
    "writes. Signals are forwarded to COMMAND. If COMMAND ends after a signal, "
    "its remaining child processes get SIGTERM, and kv739 keeps the lock until "
    "they have ended. If the "
    "lock is lost, or kv739 is killed or suspended, COMMAND and its child "
    "processes get SIGTERM, and SIGKILL after a tenth of the time to live. The "
    "exit status is that of COMMAND, 1 if the lock is busy, or 8 if it was "
    "lost. Without --wait, the first attempt must reach the cluster.";

constexpr char kElectHelp[] =
    "An election is a lock (see `kv739 help lock`) whose value is the leader's "
    "name, so `kv739 get KEY` prints the current leader. Without COMMAND, "
    "kv739 prints a line when it is elected, and leads until Ctrl-C. --observe "
    "prints `leader NAME TOKEN` or `none`, now and after each change.";

// Only a word that starts with a dash has another reason to follow --.
bool IsProgram(absl::string_view word) {
  return absl::ConsumePrefix(&word, kProtected) && !absl::StartsWith(word, "-");
}

CLI::App* AddCoordinationVerb(CLI::App* app, const char* name, const char* what,
                              const char* notes) {
  CLI::App* verb = app->add_subcommand(name, what)->group("Coordination");
  verb->footer(notes);
  return verb;
}

CLI::Option* AddCount(CLI::App* verb, uint64_t* count, const char* help) {
  const auto set = [count](const std::string& word) {
    if (!absl::SimpleAtoi(word, count) || *count == 0) {
      throw CLI::ValidationError("--count",
                                 "not a positive number: " + Escape(word));
    }
  };
  return verb->add_option_function<std::string>("-n,--count", set, help)
      ->type_name("N");
}

void AddTxnVerb(CLI::App* app, ChosenVerb* chosen) {
  // The arguments outlive the parser: verbs run after it is gone.
  const auto file = std::make_shared<std::string>("-");
  CLI::App* verb = AddCoordinationVerb(
      app, "txn", "Run a transaction (exit status 1 if `else` ran)", kTxnHelp);
  verb->add_option("FILE", *file, "JSON file (default: standard input)");
  verb->callback([chosen, file] {
    *chosen = [file](Context& c) { return CommitTransaction(c, *file); };
  });
}

void AddWatchVerb(CLI::App* app, ChosenVerb* chosen) {
  const auto a = std::make_shared<WatchArguments>();
  const auto prefix = std::make_shared<std::string>();
  CLI::App* verb = AddCoordinationVerb(
      app, "watch", "Print the changes of a key or prefix", kWatchHelp);
  const CLI::Option* key = verb->add_option("KEY", a->key, "Key name");
  // The value is optional, so that `watch KEY --prefix` works too.
  const CLI::Option* by_prefix =
      verb->add_option("--prefix", *prefix,
                       "Watch the keys with this prefix ('' for all)")
          ->type_name("PREFIX")
          ->expected(0, 1);
  verb->add_flag("--list", a->list,
                 "First print the current keys, unless resuming");
  verb->add_option("--cursor-file", a->cursor_file,
                   "Save the position in FILE, and resume from it")
      ->type_name("FILE")
      ->check(RejectEmpty);
  verb->add_flag("--relist", a->relist,
                 "If events are gone, list the keys and continue");
  AddCount(verb, &a->count, "Exit after this many events");
  verb->callback([chosen, a, prefix, key, by_prefix] {
    a->prefix = by_prefix->count() > 0;
    if (key->count() == 0) {
      if (!a->prefix) throw CLI::RequiredError("KEY or --prefix");
      a->key = *prefix;
    } else if (!prefix->empty()) {
      throw CLI::ValidationError("give either KEY or --prefix PREFIX");
    }
    *chosen = [a](Context& c) { return WatchKeys(c, *a); };
  });
}

void AddLockKey(CLI::App* verb, LockArguments* a, const char* help) {
  const auto set = [a](const std::string& word) {
    a->key = Unprotected(word);
    if (IsProgram(word)) throw CLI::ValidationError("give the KEY before --");
  };
  verb->add_option_function<std::string>("KEY", set, help)->required();
}

CLI::Option* AddLockCommand(CLI::App* verb, LockArguments* a) {
  const auto set = [a](const std::vector<std::string>& words) {
    for (const std::string& word : words) {
      // Otherwise kv739 could take options that are meant for the command.
      if (!absl::StartsWith(word, kProtected)) {
        throw CLI::ValidationError("put -- before the command to run");
      }
      // A key that starts with a dash needs a -- of its own.
      if (a->command.empty() && Unprotected(word) == "--") continue;
      a->command.push_back(Unprotected(word));
    }
    if (a->command.empty()) throw CLI::RequiredError("COMMAND");
  };
  return verb->add_option_function<std::vector<std::string>>(
      "COMMAND", set, "Program and its arguments, after --");
}

// Returns the options.
std::vector<CLI::Option*> AddLockOptions(CLI::App* verb, LockArguments* a) {
  CLI::Option* ttl = verb->add_option_function<std::string>(
      "--ttl",
      [a](const std::string& word) { a->ttl_ms = TtlArgument("--ttl", word); },
      "How long the key outlives a crash (default: 15s)");
  CLI::Option* wait = verb->add_option_function<std::string>(
      "--wait",
      [a](const std::string& word) {
        const std::optional<absl::Duration> time = ParseDuration(word);
        if (!time ||
            time > absl::Milliseconds(std::numeric_limits<int>::max())) {
          throw CLI::ValidationError(
              "--wait", "expected a time of up to 596h, such as 30s or 5m");
        }
        a->wait_ms = static_cast<int>(absl::ToInt64Milliseconds(*time));
      },
      "Give up after this time (default: no limit)");
  CLI::Option* no_wait = verb->add_flag_callback(
      "--no-wait", [a] { a->wait_ms = 0; }, "Give up if the key is taken");
  return {ttl->type_name("TIME"), wait->type_name("TIME"),
          no_wait->excludes(wait)};
}

void AddLockVerb(CLI::App* app, ChosenVerb* chosen) {
  const auto a = std::make_shared<LockArguments>();
  CLI::App* verb = AddCoordinationVerb(
      app, "lock", "Run a command while holding a lock", kLockHelp);
  AddLockKey(verb, a.get(), "Key of the lock");
  AddLockCommand(verb, a.get())->required();
  AddLockOptions(verb, a.get());
  verb->callback(
      [chosen, a] { *chosen = [a](Context& c) { return HoldLock(c, *a); }; });
}

void AddElectVerb(CLI::App* app, ChosenVerb* chosen) {
  const auto a = std::make_shared<LockArguments>();
  const auto watch = std::make_shared<WatchArguments>(
      WatchArguments{.list = true, .relist = true});
  CLI::App* verb = AddCoordinationVerb(
      app, "elect", "Become the leader of an election, or observe it",
      kElectHelp);
  AddLockKey(verb, a.get(), "Key of the election");
  CLI::Option* name = verb->add_option_function<std::string>(
      "NAME",
      [a](const std::string& word) { a->candidate = Unprotected(word); },
      "Name of this candidate");
  name->check(RejectEmpty);
  AddLockCommand(verb, a.get());
  const std::vector<CLI::Option*> options = AddLockOptions(verb, a.get());
  CLI::Option* observe = verb->add_flag("--observe", watch->leaders,
                                        "Print the leaders; takes no NAME");
  observe->excludes(name);
  for (CLI::Option* option : options) observe->excludes(option);
  AddCount(verb, &watch->count, "With --observe: exit after this many lines")
      ->needs(observe);
  verb->callback([chosen, a, watch, name] {
    if (watch->leaders) {
      watch->key = a->key;
      *chosen = [watch](Context& c) { return WatchKeys(c, *watch); };
      return;
    }
    // In `elect KEY -- COMMAND`, the command would become the name.
    if (!a->candidate ||
        (IsProgram(name->results()[0]) && !absl::StartsWith(a->key, "-"))) {
      throw CLI::ValidationError("give a NAME before --, or use --observe");
    }
    *chosen = [a](Context& c) { return HoldLock(c, *a); };
  });
}

}  // namespace

void AddCoordinationVerbs(CLI::App* app, ChosenVerb* chosen) {
  AddTxnVerb(app, chosen);
  AddWatchVerb(app, chosen);
  AddLockVerb(app, chosen);
  AddElectVerb(app, chosen);
}

void ProtectCommand(absl::Span<std::string> words) {
  if (words.empty() || (words[0] != "lock" && words[0] != "elect")) return;
  bool after_dashes = false;
  for (std::string& word : words) {
    if (after_dashes) Protect(&word);
    after_dashes = after_dashes || word == "--";
  }
}

}  // namespace kv739::command
