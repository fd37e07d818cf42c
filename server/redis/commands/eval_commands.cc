// EVAL and its variants, and the commands that a script calls. The session has
// already found the script, and checked the number of keys.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/permissions.h"
#include "server/redis/commands/scan_command.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/workspace/evaluation.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {
namespace {

constexpr size_t kFirstScriptKey = 3;

// The error, or empty.
std::string CheckScriptCall(const KeyContext& eval, const Command* command,
                            const Arguments& arguments) {
  const absl::Status subcommand =
      command != nullptr && command->subcommands && arguments.size() > 1
          ? FindSubcommand(command->subcommands(), arguments).status()
          : absl::OkStatus();
  if (command == nullptr || absl::IsNotFound(subcommand)) {
    eval.pass().unknown_command = Excerpt(arguments[0]);
    return absl::StrCat("ERR Unknown Redis command called from script: '",
                        Excerpt(arguments[0]), "'");
  }
  if (!command->TakesArguments(arguments.size()) || !subcommand.ok()) {
    return "ERR Wrong number of args calling Redis command from script";
  }
  if ((command->on_keys == nullptr && !ListsKeys(*command)) ||
      command->Has(Command::kScript | Command::kScriptBySha)) {
    return absl::StrCat("ERR This Redis command is not allowed from script: '",
                        command->name, "'");
  }
  if (command->Has(Command::kWrite) && !eval.call().may_write) {
    return "ERR Write commands are not allowed from read-only scripts.";
  }
  if (eval.keys().ExceedsLimits())
    return TooLargeForTransaction(*eval.pass().options);
  const Identity& identity = eval.identity();
  if (identity.sender.free) return "";
  return CheckKeyPermissions(*command, eval.call().database, arguments,
                             [&](absl::string_view key, bool writes) {
                               return eval.pass().CheckPermission(identity, key,
                                                                  writes);
                             });
}

// A run that will be discarded must not see an invented value.
std::string UnlessInterrupted(const KeyContext& eval, std::string reply) {
  if (eval.keys().missing().empty() && eval.pass().abort.empty()) return reply;
  return EncodeError("ERR the script was interrupted");
}

std::string RunScriptCall(KeyContext& eval, Arguments arguments,
                          Protocol protocol) {
  const Command* const command = FindCommand(arguments[0]);
  const std::string error = CheckScriptCall(eval, command, arguments);
  if (!error.empty()) return EncodeError(error);
  if (command->on_keys == nullptr) {
    return UnlessInterrupted(eval, ListKeysInScript(eval, arguments));
  }
  const Call call = command->CallWith(std::move(arguments),
                                      eval.call().database, eval.Random());
  Reply reply(protocol,
              std::max(kMaxReplyBytes, eval.keys().max_written_bytes()));
  KeyContext context(&eval.pass(), &eval.identity(), &call, &reply);
  // One read for all keys of a command. MSET needs none.
  if (command->keys.step == 1 && command->keys.last != command->keys.first &&
      command->Has(Command::kRead | Command::kWrite)) {
    command->ForEachKey(context.size(), [&context](size_t n) {
      context.keys().Prefetch(context.Key(n));
    });
  }
  context.Run();
  return UnlessInterrupted(eval, reply.Take());
}

void RunEval(KeyContext& c) {
  const auto words =
      absl::MakeConstSpan(c.call().arguments).subspan(kFirstScriptKey);
  const int64_t count = ParseInteger(c[2]).value_or(0);
  Pass& pass = c.pass();
  ForEachDeclaredKey(*pass.options, c.identity(), c.call(),
                     [&c](const std::string& key) { c.keys().Prefetch(key); });
  if (pass.scripts == nullptr || !c.keys().AwaitPages()) {
    pass.needs_runner = true;
    return;
  }
  const absl::StatusOr<std::string> reply = pass.scripts->Run(
      *c.call().script, words.first(count), words.subspan(count),
      c.reply().protocol(), c.call().seed,
      [&c](Arguments arguments, Protocol protocol) {
        return RunScriptCall(c, std::move(arguments), protocol);
      });
  if (reply.ok()) return c.reply().Encoded(*reply);
  pass.abort = std::string(reply.status().message());
}

}  // namespace

bool ForEachDeclaredKey(const EngineOptions& options, const Identity& identity,
                        const Call& call,
                        absl::FunctionRef<void(std::string)> visit) {
  const server::Caller& caller = identity.sender.requester.caller;
  const auto declare = [&](size_t n) {
    std::string key =
        StoredKeyIfValid(options, call.database, call.arguments[n]);
    // A script is denied only when it uses the key.
    if (!key.empty() &&
        (caller == nullptr || caller->May(Role::kReader, key))) {
      visit(std::move(key));
    }
  };
  if (call.handler == nullptr) return true;
  if (call.script != nullptr) {
    const size_t count = ParseInteger(call.arguments[2]).value_or(0);
    for (size_t n = 0; n < count; ++n) declare(kFirstScriptKey + n);
    return true;
  }
  // A blocking command also reads the elements that are being delivered.
  if (call.command == nullptr || call.command->Has(Command::kBlocks) ||
      !call.command->Has(Command::kOnCollections)) {
    return false;
  }
  call.command->ForEachKey(call.arguments.size(), declare);
  return true;
}

bool ListsKeys(const Command& command) {
  const absl::string_view name = command.name;
  return name == "keys" || name == "scan";
}

absl::string_view CheckScriptKeyCount(const Arguments& arguments) {
  const std::optional<int64_t> count = ParseInteger(arguments[2]);
  if (!count) return kNotAnInteger;
  if (*count < 0) return "ERR Number of keys can't be negative";
  if (static_cast<size_t>(*count) > arguments.size() - kFirstScriptKey) {
    return "ERR Number of keys can't be greater than number of args";
  }
  return "";
}

absl::Span<const Command> EvalCommands() {
  using enum Command::Flag;
  static constexpr Command kRows[] = {
      {"eval", -3, kScript | kWrite, {}, RunEval},
      {"evalsha", -3, kScriptBySha | kWrite, {}, RunEval},
      {"eval_ro", -3, kScript | kRead, {}, RunEval},
      {"evalsha_ro", -3, kScriptBySha | kRead, {}, RunEval},
  };
  return kRows;
}

}  // namespace kv739::redis
