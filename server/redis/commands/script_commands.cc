// SCRIPT and FUNCTION.
#include <array>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/script_store.h"
#include "server/redis/commands/services.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/messages/broker.h"

namespace kv739::redis {
namespace {

// Each one may take a request.
constexpr size_t kMaxScriptsToCheck = 1000;

bool HasValidFlushMode(const Arguments& arguments) {
  return arguments.size() == 2 ||
         (arguments.size() == 3 &&
          (absl::EqualsIgnoreCase(arguments[2], "sync") ||
           absl::EqualsIgnoreCase(arguments[2], "async")));
}

void ScriptLoad(ClusterContext context) {
  context.services->scripts->Load(
      *context.client->identity, context.arguments[2],
      [reply = Reply(context.client->protocol), done = std::move(context.done)](
          const ScriptStore::Found& found) mutable {
        found.ok() ? reply.Bulk((*found)->sha)
                   : reply.Error(found.status().message());
        done(reply.Take());
      });
}

// `reply` has the answers for the arguments before `next`.
void CheckScriptsFrom(const std::shared_ptr<ClusterContext>& context,
                      size_t next, Reply reply) {
  if (next == context->arguments.size()) return context->done(reply.Take());
  context->services->scripts->Resolve(
      context->client->identity, context->arguments[next], /*by_sha=*/true,
      [context, next,
       reply = std::move(reply)](const ScriptStore::Found& found) mutable {
        if (!found.ok() && !absl::IsNotFound(found.status())) {
          return context->done(EncodeError(found.status().message()));
        }
        reply.Integer(found.ok() ? 1 : 0);
        CheckScriptsFrom(context, next + 1, std::move(reply));
      });
}

void ScriptExists(ClusterContext context) {
  const size_t count = context.arguments.size() - 2;
  if (count > kMaxScriptsToCheck) {
    return context.done(EncodeError(absl::StrCat(
        "ERR SCRIPT EXISTS takes at most ", kMaxScriptsToCheck, " scripts")));
  }
  Reply reply(context.client->protocol);
  reply.Array(count);
  CheckScriptsFrom(std::make_shared<ClusterContext>(std::move(context)), 2,
                   std::move(reply));
}

void ScriptFlush(ClusterContext context) {
  if (!HasValidFlushMode(context.arguments)) {
    return context.done(
        EncodeError("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
  }
  context.services->scripts->Flush(
      *context.client->identity,
      [reply = Reply(context.client->protocol),
       done = std::move(context.done)](const absl::Status& status) mutable {
        status.ok() ? reply.Ok() : reply.Error(status.message());
        done(reply.Take());
      });
}

// Only a caller who may write all keys ends the scripts of other users.
void ScriptKill(ClusterContext context) {
  const Identity& identity = *context.client->identity;
  Query query{Query::Kind::kKill};
  if (!IsGranted(identity, "", /*writes=*/true))
    query.names = {UserOf(identity)};
  auto answer = [done = std::move(context.done)](std::string error,
                                                 const auto& killed) mutable {
    if (error.empty()) error = "NOTBUSY No scripts in execution right now.";
    done(killed.empty() ? EncodeError(error) : "+OK\r\n");
  };
  context.services->broker->Ask(std::move(query), std::move(answer));
}

void ScriptCommand(ClusterContext context) {
  static constexpr std::array<Command, 4> kRows = {{
      {.name = "load", .arity = 3, .in_cluster = ScriptLoad},
      {.name = "exists", .arity = -3, .in_cluster = ScriptExists},
      {.name = "flush", .arity = -2, .in_cluster = ScriptFlush},
      {.name = "kill", .arity = 2, .in_cluster = ScriptKill},
  }};
  const auto row = FindSubcommand(kRows, context.arguments, context.services);
  if (!row.ok()) return context.done(EncodeError(row.status().message()));
  (*row)->in_cluster(std::move(context));
}

// There are no functions, but test tools flush them.
void FunctionFlush(const LocalContext& context) {
  if (HasValidFlushMode(context.arguments)) return context.reply.Ok();
  context.reply.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
}

absl::Span<const Command> FunctionSubcommands() {
  static constexpr Command kFlush = {
      .name = "flush", .arity = -2, .local = FunctionFlush};
  return {&kFlush, 1};
}

void FunctionCommand(const LocalContext& context) {
  RunSubcommand(FunctionSubcommands(), context);
}

}  // namespace

absl::Span<const Command> ScriptCommands() {
  static constexpr std::array<Command, 2> kRows = {{
      {.name = "script",
       .arity = -2,
       .flags = Command::kNotInMulti,
       .in_cluster = ScriptCommand},
      {.name = "function",
       .arity = -2,
       .local = FunctionCommand,
       .subcommands = FunctionSubcommands},
  }};
  return kRows;
}

}  // namespace kv739::redis
