// The part of a session that executes MULTI, EXEC, DISCARD, WATCH and UNWATCH.
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "server/frontend/redis/session.h"
#include "server/redis/commands/subcommand.h"
#include "server/redis/execution/requests.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

void Session::RunTransactionCommand(const Pending& next, bool doomed) {
  const absl::string_view name = next.command->name;
  const auto fail = [this](absl::string_view error) {
    Answer(EncodeError(error));
  };
  if (name == "exec") {
    return multi_.active ? Exec(doomed) : fail("ERR EXEC without MULTI");
  }
  if (name == "watch") {
    if (multi_.active) return fail("ERR WATCH inside MULTI is not allowed");
    return doomed ? FailWatch(DoomedError()) : Watch(next.arguments);
  }
  if (name == "multi") {
    if (multi_.active) return fail("ERR MULTI calls can not be nested");
    multi_.active = true;
  } else if (name == "discard") {
    if (!multi_.active) return fail("ERR DISCARD without MULTI");
    multi_ = {};
  } else if (multi_.active) {
    return Queue(next);
  } else {
    multi_.Unwatch();
  }
  AnswerStatus("OK");
}

void Session::Queue(Pending next) {
  const Command* const command = next.command;
  if (command->subcommands != nullptr && next.arguments.size() > 1) {
    const auto row =
        FindSubcommand(command->subcommands(), next.arguments, services_);
    if (!row.ok()) return Reject(command, std::string(row.status().message()));
  }
  const size_t max_commands =
      services_->options.transaction_bytes / kBytesPerKey;
  const size_t max_bytes = services_->options.transaction_bytes + (4 << 20);
  if (multi_.queued.size() == max_commands ||
      multi_.bytes + next.bytes > max_bytes) {
    return Reject(
        command,
        absl::StrCat("ERR MULTI takes at most ", max_commands, " commands and ",
                     max_bytes >> 20, " MiB; see redis.transaction_bytes"));
  }
  if (!multi_.rejected) {
    multi_.bytes += next.bytes;
    multi_.queued.push_back({command, CallOf(std::move(next))});
  }
  AnswerStatus("QUEUED");
}

void Session::Exec(bool doomed) {
  MultiState multi = std::exchange(multi_, {});
  if (doomed)
    return Answer(FailedExec(multi.queued.size(), EncodeError(DoomedError())));
  if (multi.rejected || multi.watch_failed) {
    return Answer(EncodeError(
        "EXECABORT Transaction discarded because of previous errors."));
  }
  if (multi.saw_change) {
    Reply reply(client_.protocol);
    reply.NullArray();
    return Answer(reply.Take());
  }
  std::pair before(client_.database, client_.name);
  Job job{.kind = Job::Kind::kExec, .watched = std::move(multi.watched)};
  size_t local_bytes = 0;
  for (auto& [command, call] : multi.queued) {
    if (command->Has(Command::kTransaction)) {  // UNWATCH
      Reply reply(client_.protocol);
      reply.Ok();
      call.reply = reply.Take();
    } else if (command->local != nullptr && local_bytes <= kMaxReplyBytes) {
      call.reply = RunLocally(*command, call.arguments);
      local_bytes += call.reply.size();
    }
    call.database = client_.database;
    job.calls.push_back(std::move(call));
  }
  if (before != std::pair(client_.database, client_.name)) {
    before_exec_ = std::move(before);
  }
  started_bytes_ += multi.bytes + local_bytes;
  AddJob(std::move(job));
}

// phpredis waits for as many replies as it has queued commands.
std::string Session::FailedExec(size_t commands, std::string error) const {
  if (!services_->options.exec_error_array || commands == 0) return error;
  Reply reply(client_.protocol);
  reply.Array(commands);
  for (size_t n = 0; n < commands; ++n) reply.Encoded(error);
  return reply.Take();
}

// Those that it may read. A script may read any key.
std::vector<WatchedKey> Session::WatchedKeysOf(const Call& call) const {
  if (call.script != nullptr) return multi_.watched;
  const EngineOptions& options = services_->options;
  absl::flat_hash_set<std::string> named;
  for (size_t n = 1; n < call.arguments.size(); ++n) {
    named.insert(StoredKeyIfValid(options, call.database, call.arguments[n]));
  }
  std::vector<WatchedKey> keys;
  for (const WatchedKey& watched : multi_.watched) {
    if (named.contains(watched.key)) keys.push_back(watched);
  }
  return keys;
}

void Session::FailWatch(absl::string_view error) {
  multi_.watch_failed = true;
  Answer(EncodeError(error));
}

void Session::Watch(const Arguments& arguments) {
  absl::flat_hash_set<std::string> keys;
  for (size_t n = 1; n < arguments.size(); ++n) {
    std::string key =
        StoredKeyIfValid(services_->options, client_.database, arguments[n]);
    if (!key.empty() && !multi_.IsWatched(key)) keys.insert(std::move(key));
    if (multi_.watched.size() + keys.size() > kMaxWatchedKeys) {
      return FailWatch(absl::StrCat("ERR a connection can watch at most ",
                                    kMaxWatchedKeys, " keys"));
    }
  }
  if (keys.empty()) return AnswerStatus("OK");
  waiting_ = true;
  Backend* const backend = services_->backend;
  FetchKeys(backend,
            {client_.identity,
             {keys.begin(), keys.end()},
             backend->MonotonicTime() + services_->options.timeout},
            [this, self = shared_from_this()](const FetchedKeys& fetched) {
              Reply reply(client_.protocol);
              if (fetched.failure.ok()) {
                for (const auto& [key, state] : fetched.states) {
                  multi_.watched.push_back({key, state.version, state.expiry});
                }
                reply.Ok();
              } else {
                multi_.watch_failed = true;
                reply.Error(DescribeFailure(fetched.failure));
              }
              Resume(reply.Take());
            });
}

}  // namespace kv739::redis
