#include "server/redis/commands/job_codec.h"

#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "kv/base/fields.h"
#include "server/auth/requester.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/held_elements.h"

namespace kv739::redis {
namespace {

struct EncodedAttempt {
  bool is_first = true;
  std::vector<std::string> passed;
  bool cancelled = false;
  static auto Fields(auto& self) {
    return std::tie(self.is_first, self.passed, self.cancelled);
  }
};

struct EncodedCall {
  Arguments arguments;  // empty: `reply` is its reply
  std::string reply;
  uint8_t database = 0;  // Database::Encode()
  uint64_t seed = 0;
  std::string script;  // a SHA-1
  // Unused, but servers of 0.7.0 expect the field.
  std::optional<uint64_t> removed;
  std::optional<uint64_t> receivers;
  std::optional<EncodedAttempt> attempt;
  static auto Fields(auto& self) {
    return std::tie(self.arguments, self.reply, self.database, self.seed,
                    self.script, self.removed, self.receivers, self.attempt);
  }
};

struct EncodedJob {
  bool is_exec = false;
  bool resp3 = false;
  std::vector<EncodedCall> calls;
  std::vector<WatchedKey> watched;
  std::optional<std::string> reply;
  std::string from;
  static auto Fields(auto& self) {
    return std::tie(self.is_exec, self.resp3, self.calls, self.watched,
                    self.reply, self.from);
  }
};

struct EncodedJobs {
  std::string requester;
  bool free = false;
  std::string unused;  // servers of 0.7.0 expect the field
  std::string first_key;
  std::map<std::string, std::string> scripts;  // by SHA-1
  std::vector<EncodedJob> jobs;
  static auto Fields(auto& self) {
    return std::tie(self.requester, self.free, self.unused, self.first_key,
                    self.scripts, self.jobs);
  }
};

using ScriptsBySha = std::map<std::string, std::shared_ptr<const Script>>;

EncodedCall EncodeCall(const Call& call, const EngineOptions& options) {
  if (call.handler == nullptr) return {.reply = call.reply};
  EncodedCall encoded{.arguments = call.arguments,
                      .database = call.database.Encode(),
                      .seed = call.seed,
                      .receivers = call.receivers};
  if (call.script != nullptr) {
    encoded.script = call.script->sha;
    encoded.arguments[1].clear();
  }
  if (const Attempt* const attempt = call.attempt.get()) {
    encoded.attempt = {attempt->is_first, attempt->passed, attempt->cancelled};
  }
  const bool sharded = absl::EqualsIgnoreCase(call.arguments[0], "spublish");
  if (!call.receivers && options.count_receivers &&
      (sharded || absl::EqualsIgnoreCase(call.arguments[0], "publish"))) {
    encoded.receivers = options.count_receivers(call.arguments[1], sharded);
  }
  return encoded;
}

// Null unless the handler of that command can take the arguments.
const Command* CommandFor(const Arguments& arguments) {
  static constexpr Command kSettle = {
      "", -2, Command::kWrite | Command::kRemoves, {}, SettleHeldElements};
  const bool settles = arguments[0].empty() && arguments.size() % 2 == 0;
  const Command* const command = settles ? &kSettle : FindCommand(arguments[0]);
  return command != nullptr && command->on_keys != nullptr &&
                 command->TakesArguments(arguments.size())
             ? command
             : nullptr;
}

std::optional<Call> DecodeCall(EncodedCall encoded,
                               const ScriptsBySha& scripts) {
  if (encoded.arguments.empty()) return Call{.reply = std::move(encoded.reply)};
  const Command* const command = CommandFor(encoded.arguments);
  const std::optional<Database> database = Database::Decode(encoded.database);
  if (command == nullptr || !database || encoded.removed > 0)
    return std::nullopt;
  Call call =
      command->CallWith(std::move(encoded.arguments), *database, encoded.seed);
  call.receivers = encoded.receivers;
  if (command->Has(Command::kScript | Command::kScriptBySha)) {
    const auto script = scripts.find(encoded.script);
    if (script == scripts.end() ||
        !CheckScriptKeyCount(call.arguments).empty()) {
      return std::nullopt;
    }
    call.script = script->second;
  }
  if (encoded.attempt) {
    call.attempt = std::make_shared<Attempt>();
    call.attempt->is_first = encoded.attempt->is_first;
    call.attempt->passed = std::move(encoded.attempt->passed);
    call.attempt->cancelled = encoded.attempt->cancelled;
  }
  return call;
}

Attempt* AttemptOf(const Job& job) {
  return job.calls.empty() ? nullptr : job.calls[0].attempt.get();
}

// Other arguments for the same command.
bool MayReplace(const Call& call, const Arguments& arguments) {
  return call.handler != nullptr && call.script == nullptr &&
         arguments[0] == call.arguments[0] && CommandFor(arguments) != nullptr;
}

}  // namespace

void AppendJobs(absl::Span<const Job> jobs, const EngineOptions& options,
                bool sources, std::string* out) {
  const Identity& identity = *jobs.front().identity;
  EncodedJobs all{server::EncodeRequester(identity.sender.requester),
                  identity.sender.free, "", jobs.front().first_key};
  all.jobs.reserve(jobs.size());
  for (const Job& job : jobs) {
    EncodedJob& encoded =
        all.jobs.emplace_back(EncodedJob{job.kind == Job::Kind::kExec,
                                         job.protocol == Protocol::kResp3,
                                         {},
                                         job.watched,
                                         job.reply,
                                         job.identity->sender.requester.from});
    if (job.reply) continue;
    for (const Call& call : job.calls) {
      encoded.calls.push_back(EncodeCall(call, options));
      if (call.script == nullptr) continue;
      all.scripts.try_emplace(
          call.script->sha,
          sources ? absl::string_view(call.script->body) : absl::string_view());
    }
  }
  kv::AppendFields(all, out);
}

std::vector<Job> ReadJobs(
    kv::Reader* in, absl::FunctionRef<void(server::Sender*)> authenticate) {
  EncodedJobs all;
  if (!kv::ReadFields(in, &all)) return {};
  std::optional<server::Requester> requester =
      server::DecodeRequester(all.requester);
  if (!requester) return {};
  auto identity = std::make_shared<Identity>(
      Identity{{.front_end = server::FrontEnd::kRedis,
                .requester = *std::move(requester),
                .free = all.free}});
  authenticate(&identity->sender);
  ScriptsBySha scripts;
  for (auto& [sha, body] : all.scripts) {
    scripts[sha] = std::make_shared<const Script>(Script{sha, std::move(body)});
  }
  std::vector<Job> jobs;
  jobs.reserve(all.jobs.size());
  for (EncodedJob& encoded : all.jobs) {
    // Only the audit log and the log of long scripts need it.
    if ((!identity->sender.free || !scripts.empty()) &&
        identity->sender.requester.from != encoded.from) {
      identity = std::make_shared<Identity>(*identity);
      identity->sender.requester.from = std::move(encoded.from);
    }
    Job& job = jobs.emplace_back(
        Job{.kind = encoded.is_exec ? Job::Kind::kExec : Job::Kind::kCommand,
            .watched = std::move(encoded.watched),
            .reply = std::move(encoded.reply),
            .protocol = encoded.resp3 ? Protocol::kResp3 : Protocol::kResp2,
            .identity = identity,
            .first_key = std::exchange(all.first_key, {})});
    for (EncodedCall& one : encoded.calls) {
      std::optional<Call> call = DecodeCall(std::move(one), scripts);
      if (!call) return {};
      call->is_lone = !encoded.is_exec;
      job.calls.push_back(*std::move(call));
    }
  }
  return jobs;
}

JobEffects JobEffects::Of(absl::Span<const Job> jobs, const Pass& pass,
                          bool ends) {
  JobEffects effects;
  for (size_t n = 0; n < jobs.size(); ++n) {
    if (const Attempt* attempt = AttemptOf(jobs[n])) {
      effects.attempts.emplace(n, static_cast<const AttemptOutcome&>(*attempt));
    }
  }
  if (!ends) return effects;
  effects.unknown_command = pass.unknown_command;
  effects.lookups = pass.lookups;
  return effects;
}

bool JobEffects::MoveTo(absl::Span<const Job> jobs, Pass* pass) {
  for (auto& [n, outcome] : attempts) {
    Attempt* const attempt = n < jobs.size() ? AttemptOf(jobs[n]) : nullptr;
    if (attempt == nullptr ||
        (!outcome.arguments.empty() &&
         !MayReplace(jobs[n].calls[0], outcome.arguments))) {
      return false;
    }
    static_cast<AttemptOutcome&>(*attempt) = std::move(outcome);
  }
  pass->unknown_command = Excerpt(unknown_command);
  pass->lookups = lookups;
  return true;
}

}  // namespace kv739::redis
