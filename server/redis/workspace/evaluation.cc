#include "server/redis/workspace/evaluation.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/log_privacy.h"
#include "raft/planted.h"

namespace kv739::redis {
namespace {

// Like those in the header, these end a batch.
constexpr size_t kBatchMissingKeys = 2048;  // with pages
constexpr size_t kBatchReplyBytes = 4 << 20;
// Then other connections get their turn on the thread.
constexpr absl::Duration kBatchTime = absl::Milliseconds(100);

// Advances only in a pass that runs scripts.
absl::Duration ScriptClock(const Pass& pass) {
  return pass.scripts == nullptr ||
                 KV739_PLANTED(Y3_only_one_script_has_a_limit)
             ? absl::ZeroDuration()
             : pass.scripts->MonotonicTime();
}

bool WatchedKeysHold(const Job& job, Workspace& keys) {
  bool hold = true;
  for (const WatchedKey& watched : job.watched) {
    hold &= keys.IsUnchanged(watched.key, watched.version, watched.expiry);
  }
  return hold;
}

// A replay has no limits: its transaction has already taken effect. Returns
// false if the job's scripts have run out of time.
bool RunJob(const Job& job, bool has_limits, Pass* pass, Reply* reply) {
  if (job.reply) {
    reply->Encoded(*job.reply);
    return true;
  }
  const bool unchanged = WatchedKeysHold(job, *pass->keys);
  if (job.kind == Job::Kind::kExec) {
    unchanged ? reply->Array(job.calls.size()) : reply->NullArray();
    if (!unchanged) return true;
  } else if (!job.watched.empty()) {
    reply->Encoded(unchanged ? Job::kSawUnchanged : Job::kSawChanged);
  }
  const absl::Duration time = pass->options->work_time();
  const absl::Duration deadline = ScriptClock(*pass) + time;
  bool is_late = false;
  for (const Call& call : job.calls) {
    if (call.script != nullptr && pass->abort.empty() &&
        ScriptClock(*pass) > deadline) {
      is_late = true;
      pass->abort = absl::StrCat("ERR the scripts of this EXEC ",
                                 RanTooLong(*pass->options, time));
    }
    if (has_limits && (!pass->abort.empty() || pass->keys->ExceedsLimits() ||
                       reply->overflowed())) {
      break;
    }
    if (call.handler == nullptr) {
      reply->Encoded(call.reply);
      continue;
    }
    KeyContext(pass, job.identity.get(), &call, reply).Run();
  }
  return !is_late;
}

}  // namespace

Evaluation Evaluate(absl::Span<const Job> jobs, Pass* pass) {
  Workspace& keys = *pass->keys;
  Evaluation evaluation;
  evaluation.replies.reserve(jobs.size());
  size_t& reply_bytes = evaluation.reply_bytes;
  const absl::Duration end = ScriptClock(*pass) + kBatchTime;
  keys.SetClock(pass->backend);
  keys.Expect(std::min(jobs.size(), kBatchKeys));
  keys.Read(jobs.front().first_key);
  for (const Job& job : jobs) {
    Reply reply(job.protocol, pass->max_reply_bytes);
    keys.BeginJob();
    const bool in_time = RunJob(job, /*has_limits=*/true, pass, &reply);
    if (keys.ExceedsLimits() || keys.needs_commit()) {
      evaluation.abort = EncodeError(TooLargeForTransaction(*pass->options));
      evaluation.may_run_alone = true;
      evaluation.limit = Limit::kSize;
    } else if (!pass->abort.empty()) {
      evaluation.abort = EncodeError(pass->abort);
      evaluation.may_run_alone = keys.is_late();
      if (keys.is_late() || !in_time) evaluation.limit = Limit::kTime;
    } else if (reply.overflowed()) {
      evaluation.abort = reply.Take();
      evaluation.overflowed = true;
      evaluation.limit = Limit::kSize;
    }
    if (evaluation.abort) break;
    reply_bytes += evaluation.replies.emplace_back(reply.Take()).size();
    if (pass->scripts != nullptr) {
      pass->scripts->EndJob(std::exchange(evaluation.replies.back(), {}));
    }
    if (keys.missing().size() >= kBatchMissingKeys ||
        keys.keys() >= kBatchKeys || reply_bytes >= kBatchReplyBytes ||
        keys.written_bytes() >= kBatchWrittenBytes ||
        keys.busy() >= kBatchTime || ScriptClock(*pass) >= end) {
      break;
    }
  }
  return evaluation;
}

std::optional<std::vector<std::string>> Replay(absl::Span<const Job> jobs,
                                               size_t max_bytes, Pass* pass) {
  std::vector<std::string> replies;
  replies.reserve(jobs.size());
  pass->lookups = {};
  pass->limit_errors.clear();
  for (const Job& job : jobs) {
    Reply reply(job.protocol,
                std::min(max_bytes, pass->options->max_command_bytes));
    RunJob(job, /*has_limits=*/false, pass, &reply);
    if (reply.size() > max_bytes) return std::nullopt;
    max_bytes -= reply.size();
    replies.push_back(reply.Take());
  }
  return replies;
}

std::string NameOf(const Job& job, size_t scripts) {
  if (job.calls.empty()) return "a Redis EXEC";
  const auto script = absl::c_find_if(job.calls, [&scripts](const Call& one) {
    return one.script != nullptr && scripts-- == 0;
  });
  const Call& call = script != job.calls.end() ? *script : job.calls.front();
  const size_t key = call.script != nullptr ? 3 : 1;
  const bool has_key = !kv::keys_hidden_from_logs &&
                       key < call.arguments.size() &&
                       (call.script == nullptr || call.arguments[2] != "0");
  return absl::StrCat(
      call.script != nullptr ? "Redis script " + call.script->sha
                             : "a Redis command or EXEC",
      has_key ? " on the key " + Excerpt(call.arguments[key]) : "");
}

std::string TooLargeForTransaction(const EngineOptions& options) {
  return absl::StrCat("ERR one command, EXEC or script may use at most ",
                      options.max_keys(), " keys and write at most ",
                      options.transaction_bytes >> 20,
                      " MiB; nothing was written; see redis.transaction_bytes");
}

}  // namespace kv739::redis
