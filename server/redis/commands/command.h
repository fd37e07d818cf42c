// The table of commands. Dispatch, arity and permission checks, and the reply
// to COMMAND all read it. A row has one of three kinds of handlers.
#ifndef KV739_SERVER_REDIS_COMMANDS_COMMAND_H_
#define KV739_SERVER_REDIS_COMMANDS_COMMAND_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "server/redis/protocol/arguments.h"
#include "server/redis/protocol/reply.h"
#include "server/redis/workspace/job_owner.h"

namespace kv739::redis {

struct ClientState;  // commands/services.h
struct Services;

struct LocalContext {
  const Arguments& arguments;
  ClientState& client;
  Services& services;
  Reply& reply;  // may be replaced, if the command changes the protocol
};

// The client and the services outlive the call of `done`, which takes the
// encoded reply. It is called once, in the handler or later.
struct ClusterContext {
  Arguments arguments;
  const ClientState* client = nullptr;
  Services* services = nullptr;
  absl::AnyInvocable<void(std::string)> done;
  LocalOwner* session = nullptr;  // for OnUnknown(), until `done` is called
};

struct Command {
  enum Flag : uint16_t {
    kWrite = 1 << 0,        // needs the role writer for its keys
    kRead = 1 << 1,         // needs the role reader for its keys
    kBeforeAuth = 1 << 2,   // allowed without credentials
    kNotInMulti = 1 << 3,   // as are all commands with `in_cluster`
    kScript = 1 << 4,       // its first argument is a script
    kScriptBySha = 1 << 5,  // or the SHA-1 of one
    kTransaction = 1 << 6,  // has no handler: the session executes it
    kRenews = 1 << 7,       // it keeps a key alive, so no rate limit delays it
    kIgnoresValues = 1 << 8,  // only the existence of its keys matters
    kRemoves = 1 << 9,        // adds nothing, so a full disk or quota allows it
    kBlocks = 1 << 10,        // its handler may await keys; see Attempt
    kSubscription = 1 << 11,  // has no handler: the session executes it
    kOnCollections = 1 << 12,  // it reads all its keys; set for whole families
    kResumable = 1 << 13,      // its caller continues after its last element
  };
  // Positions in the arguments; a negative `last` counts from the end.
  struct KeyPositions {
    int first = 0;  // 0: it has no keys
    int last = 0;
    int step = 0;
  };

  const char* name = nullptr;  // in lower case
  int arity = 0;               // with the name; -n: at least n
  uint16_t flags = 0;
  KeyPositions keys;
  // Part of a transaction. It may be called several times for one command, and
  // from a script.
  void (*on_keys)(KeyContext&) = nullptr;
  // Uses only the connection and this server.
  void (*local)(const LocalContext&) = nullptr;
  // Makes its own requests, and is not atomic. The connection waits for it.
  void (*in_cluster)(ClusterContext) = nullptr;
  // Set if its handler dispatches to these, so that MULTI can check them early.
  absl::Span<const Command> (*subcommands)() = nullptr;

  bool Has(uint16_t flag) const { return (flags & flag) != 0; }
  // For a row with `on_keys`.
  Call CallWith(Arguments arguments, Database database, uint64_t seed) const {
    return {.handler = on_keys,
            .arguments = std::move(arguments),
            .database = database,
            .may_write = Has(kWrite),
            .seed = seed,
            .needs_values = !Has(kIgnoresValues),
            .adds = Has(kWrite) && !Has(kRemoves | kScript | kScriptBySha),
            .is_resumable = Has(kResumable),
            .command = this};
  }
  // Calls visit(position) for each argument that `keys` names.
  template <typename Visit>
  void ForEachKey(size_t arguments, Visit visit) const {
    const auto size = static_cast<int>(arguments);
    const int last =
        keys.last < 0 ? size + keys.last : std::min(keys.last, size - 1);
    for (int n = keys.first; n != 0 && n <= last; n += keys.step) visit(n);
  }
  bool TakesArguments(size_t count) const {
    return arity < 0 ? count >= static_cast<size_t>(-arity)
                     : count == static_cast<size_t>(arity);
  }
};

inline constexpr Command::KeyPositions kOneKey = {1, 1, 1};
inline constexpr Command::KeyPositions kAllKeys = {1, -1, 1};

// Ignores case. Null for an unknown name.
const Command* FindCommand(absl::string_view name);
const Command* FindSentinelCommand(absl::string_view name);  // on that port
absl::Span<const Command* const> AllCommands();

// The rows, each family from its own file.
absl::Span<const Command> StringCommands();
absl::Span<const Command> CounterCommands();
absl::Span<const Command> KeyCommands();
absl::Span<const Command> HashCommands();
absl::Span<const Command> ListCommands();
absl::Span<const Command> BlockingListCommands();
absl::Span<const Command> SetCommands();
absl::Span<const Command> SortedSetCommands();
absl::Span<const Command> SortedRangeCommands();
absl::Span<const Command> CombiningCommands();  // SUNION, ZINTERSTORE, ...
absl::Span<const Command> StreamCommands();
absl::Span<const Command> ConsumerGroupCommands();
absl::Span<const Command> StreamAdminCommands();  // XGROUP, XINFO, XSETID
absl::Span<const Command> HyperLogLogCommands();
absl::Span<const Command> BitCommands();
absl::Span<const Command> BitfieldCommands();
absl::Span<const Command> MessageCommands();  // PUBLISH, SUBSCRIBE, ...
absl::Span<const Command> EvalCommands();
absl::Span<const Command> ScriptCommands();      // SCRIPT, FUNCTION
absl::Span<const Command> ConnectionCommands();  // HELLO, AUTH, CLIENT, ...
absl::Span<const Command> ServerCommands();      // INFO, CONFIG, COMMAND
absl::Span<const Command> DatabaseCommands();    // SCAN, KEYS, DBSIZE, FLUSH*

// In the background, into Services::key_counts.
void CountAllDatabases(Services* services,
                       std::shared_ptr<const Identity> identity,
                       uint8_t first = 0);

// Errors, with their code. `name` may be "command|subcommand".
std::string WrongArity(absl::string_view name);
std::string UnknownCommand(const Arguments& arguments);
std::string UnknownSubcommand(const Arguments& arguments);
// KEYS and SCAN, which scripts may call too.
bool ListsKeys(const Command& command);
// Calls visit(key) for the stored keys that the call is known to read first.
// False if only running it can tell them.
bool ForEachDeclaredKey(const EngineOptions& options, const Identity& identity,
                        const Call& call,
                        absl::FunctionRef<void(std::string)> visit);
// For EVAL and its variants. Empty if their number of keys is valid.
absl::string_view CheckScriptKeyCount(const Arguments& arguments);

// Null if there is a database with this number.
inline const char* DatabaseError(int64_t number) {
  if (number < INT32_MIN || number > INT32_MAX) {
    return "ERR value is out of range, value must between -2147483648 and "
           "2147483647";
  }
  return number < 0 || number >= kDatabases ? "ERR DB index is out of range"
                                            : nullptr;
}

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_COMMAND_H_
