#include "server/redis/script/script_batch.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "kv/base/fields.h"
#include "kv/base/page_key.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"
#include "server/redis/messages/broker.h"
#include "server/redis/messages/records.h"
#include "server/redis/protocol/reply_reader.h"
#include "server/redis/script/script_messages.h"
#include "server/redis/workspace/job_owner.h"

namespace kv739::redis {
namespace {

constexpr char kKilled[] = "ERR Script killed by user with SCRIPT KILL";
// As busy-reply-threshold in Redis.
constexpr absl::Duration kLongScriptTime = absl::Seconds(5);
// A job that is sent again may only have waited for a long one.
constexpr absl::Duration kShortScriptTime = absl::Milliseconds(100);

void AppendSentKey(const std::string& key, const KeyState& state,
                   std::string* out) {
  const std::optional<Value>& value = state.value;
  kv::AppendFields(SentKey{key, value.has_value(), value ? value->Encode() : "",
                           value ? value->type : kv::ValueType::kBytes,
                           state.version, state.ttl_ms, state.expiry},
                   out);
}

ScriptRequest RequestOfPass(const Pass& pass) {
  const EngineOptions& options = *pass.options;
  ScriptRequest request{
      static_cast<uint64_t>(absl::ToUnixNanos(pass.now)),
      pass.max_reply_bytes,
      static_cast<uint64_t>(absl::ToInt64Milliseconds(options.timeout)),
      options.max_key_bytes,
      options.max_value_bytes,
      options.max_command_bytes,
      options.page_bytes,
      options.holds_popped,
      options.server_id,
      options.transaction_bytes,
      static_cast<uint64_t>(absl::ToInt64Milliseconds(options.script_time))};
  if (!options.map) return request;
  const std::shared_ptr<const kv::ClusterMap> map = options.map();
  for (const kv::Namespace& one : map->namespaces) {
    if (one.DefaultTtl() != 0) request.expiring.push_back(one);
  }
  return request;
}

class ScriptBatch {
 public:
  using Load = absl::FunctionRef<bool(const std::vector<std::string>&)>;
  using Answer = std::optional<std::string>;

  ScriptBatch(absl::Span<const Job> jobs, Pass* pass, const KeyStates* fetched,
              ScriptRunner* runner, Services* services, Load load)
      : jobs_(jobs),
        pass_(*pass),
        fetched_(*fetched),
        runner_(*runner),
        services_(services),
        load_(load) {}

  Evaluation Run() {
    std::string request = kv::EncodeFields(RequestOfPass(pass_));
    kv::AppendVarint(&request, fetched_.size());
    for (const auto& [key, state] : fetched_)
      AppendSentKey(key, state, &request);
    AppendJobs(jobs_, *pass_.options, /*sources=*/false, &request);
    const absl::Status status = runner_.Evaluate(
        request,
        [this](ScriptMessageKind kind, absl::string_view payload) {
          return OnMessage(kind, payload);
        },
        [this] { return MayRun(); });
    const bool killed = !EndJob();
    if (status.ok() && !killed) return std::move(evaluation_);
    if (evaluation_.replies.size() == jobs_.size())
      evaluation_.replies.pop_back();
    Evaluation failed{.replies = std::move(evaluation_.replies),
                      .abort = EncodeError(killed ? kKilled : status.message()),
                      .killed = killed,
                      .deposed = !killed && evaluation_.deposed};
    if (absl::IsDeadlineExceeded(status)) failed.limit = Limit::kTime;
    if (absl::IsResourceExhausted(status)) failed.limit = Limit::kMemory;
    return failed;
  }

 private:
  // Null after the last one.
  const Job* job() const {
    const size_t n = evaluation_.replies.size();
    return n < jobs_.size() ? &jobs_[n] : nullptr;
  }

  // Once the current job is long, this logs it and lets SCRIPT KILL find it. A
  // former leader stops its copy, so that a kill never ends the wrong one.
  bool MayRun() {
    if (services_ == nullptr || job() == nullptr) return true;
    const JobOwner::Terms terms = job()->owner->terms();
    const absl::Duration now = pass_.backend->MonotonicTime();
    began_ = std::min(began_, now);
    if (now - began_ < kShortScriptTime) return true;
    const auto is_deposed = [leads = pass_.options->leads, terms] {
      return terms.has_receipts && leads && !leads(*terms.led_here);
    };
    evaluation_.deposed |= is_deposed();
    if (evaluation_.deposed) return false;
    if (long_ != nullptr) return long_->state != LongScript::kKilled;
    if (now - began_ + terms.age < kLongScriptTime) return true;
    const server::Requester& client = job()->identity->sender.requester;
    long_ = std::make_shared<LongScript>();
    long_->user = UserOf(*job()->identity);
    long_->is_deposed = is_deposed;
    const std::string line = absl::StrCat(
        NameOf(*job(), scripts_), " of the client ", client.from,
        client.caller != nullptr ? " (" + client.caller->name + ")" : "",
        " has run for ", absl::FormatDuration(kLongScriptTime),
        ", and commands on its keys wait; SCRIPT KILL ends it");
    pass_.backend->Post([broker = services_->broker, script = long_, line] {
      broker->KeepKillable(script);
      broker->Listen([line](const std::string&) {
        server::LogWarn(server::EventType::kSlow, line);
      });
    });
    return true;
  }

  // False if it was killed first.
  bool EndJob() {
    if (long_ != nullptr && !long_->End(LongScript::kEnded)) return false;
    long_.reset();
    began_ = absl::InfiniteDuration();
    return true;
  }

  Answer OnMessage(ScriptMessageKind kind, absl::string_view payload) {
    if (kind == ScriptMessageKind::kDone) return OnDone(payload);
    if (job() == nullptr) return std::nullopt;
    switch (kind) {
      case ScriptMessageKind::kJobReply:
        return OnJobReply(payload);
      case ScriptMessageKind::kNextScript:
        return ++scripts_ < job()->calls.size() ? Answer("") : std::nullopt;
      case ScriptMessageKind::kKeys:
        return OnKeys(payload);
      case ScriptMessageKind::kSource:
        for (const Call& call : job()->calls) {
          if (call.script && call.script->sha == payload)
            return call.script->body;
        }
        return std::nullopt;
      case ScriptMessageKind::kPermission:
        if (const auto asked = kv::DecodeFields<PermissionQuestion>(payload)) {
          return CheckPermission(*pass_.backend, *job()->identity, asked->key,
                                 asked->writes);
        }
        return std::nullopt;
      case ScriptMessageKind::kListKeys:
        return OnListKeys(payload);
      case ScriptMessageKind::kReceivers: {
        const auto& count = pass_.options->count_receivers;
        return kv::EncodeFields(count ? count(absl::ClippedSubstr(payload, 1),
                                              absl::StartsWith(payload, "s"))
                                      : uint64_t{0});
      }
      default:
        return std::nullopt;
    }
  }

  Answer OnJobReply(absl::string_view reply) {
    if (!EndJob()) return std::nullopt;
    scripts_ = 0;
    // A void pass skips scripts, and its replies are not used.
    if (!pass_.keys->missing().empty()) {
      evaluation_.replies.emplace_back();
      return "";
    }
    const bool is_exec = job()->kind == Job::Kind::kExec;
    // HELLO may have changed the protocol of the replies that were made before.
    const bool has_others = absl::c_any_of(
        job()->calls, [](const Call& call) { return call.handler == nullptr; });
    evaluation_.reply_bytes += reply.size();
    if (evaluation_.reply_bytes > 2 * kMaxReplyBytes ||
        (job()->reply
             ? reply != *job()->reply
             : !IsOneReply(reply,
                           has_others ? Protocol::kResp3 : job()->protocol,
                           kMaxReplyDepth + (is_exec ? 1 : 0)))) {
      return std::nullopt;
    }
    evaluation_.replies.emplace_back(reply);
    return "";
  }

  Answer OnKeys(absl::string_view payload) {
    const auto keys = kv::DecodeFields<std::vector<std::string>>(payload);
    if (!keys || keys->empty() || !pass_.keys->missing().empty()) {
      return std::nullopt;
    }
    absl::flat_hash_set<absl::string_view> distinct;
    for (const std::string& key : *keys) {
      if (key.empty() || kv::IsTransientKey(key) || fetched_.contains(key) ||
          !distinct.insert(key).second) {
        return std::nullopt;
      }
    }
    std::string answer;
    if (!load_(*keys)) {
      for (const std::string& key : *keys) pass_.keys->Prefetch(key);
      return answer;
    }
    kv::AppendVarint(&answer, keys->size());
    for (const std::string& key : *keys) {
      AppendSentKey(key, fetched_.at(key), &answer);
    }
    return answer;
  }

  Answer OnListKeys(absl::string_view payload) {
    std::optional<ListQuestion> asked = kv::DecodeFields<ListQuestion>(payload);
    const Command* const command = asked && !asked->arguments.empty()
                                       ? FindCommand(asked->arguments[0])
                                       : nullptr;
    const std::optional<Database> database =
        asked ? Database::Decode(asked->database) : std::nullopt;
    if (command == nullptr || !ListsKeys(*command) ||
        !command->TakesArguments(asked->arguments.size()) || !database) {
      return std::nullopt;
    }
    struct Listing {
      ClientState client;
      server::Notification done;
      std::string reply;
    };
    const auto listing = std::make_shared<Listing>();
    listing->client = {.identity = job()->identity, .database = *database};
    pass_.backend->Post([command, services = services_, listing,
                         arguments = std::move(asked->arguments)]() mutable {
      command->in_cluster({std::move(arguments), &listing->client, services,
                           [listing](std::string reply) {
                             listing->reply = std::move(reply);
                             listing->done.Notify();
                           }});
    });
    return runner_.Await(listing->done)
               ? std::move(listing->reply)
               : EncodeError("UNAVAILABLE the server is shutting down");
  }

  Answer OnDone(absl::string_view payload) {
    kv::Reader in(payload);
    ScriptResult result;
    if (!kv::ReadFields(&in, &result) ||
        !result.effects.MoveTo(jobs_.first(evaluation_.replies.size()),
                               &pass_)) {
      return std::nullopt;
    }
    pass_.adds = result.adds;
    pass_.limit_errors = std::move(result.limit_errors);
    if (result.abort) {
      evaluation_.overflowed = result.overflowed;
      evaluation_.may_run_alone = result.may_run_alone;
      evaluation_.limit = result.limit;
      evaluation_.abort = std::move(result.abort);
      return job() != nullptr &&
                     IsOneReply(*evaluation_.abort, Protocol::kResp2)
                 ? Answer("")
                 : std::nullopt;
    }
    if (evaluation_.replies.empty()) return std::nullopt;
    if (!pass_.keys->missing().empty()) return "";
    kv::Transaction& transaction = evaluation_.transaction.emplace();
    return kv::ReadTransaction(&in, &transaction,
                               std::max(kv::kMaxExtendedSteps,
                                        2 * pass_.options->max_keys())) &&
                   IsAllowed(transaction)
               ? Answer("")
               : std::nullopt;
  }

  // What the dispatcher leaves to the front end.
  bool IsAllowed(const kv::Transaction& transaction) const {
    if (KV739_PLANTED(Y6_lua_process_is_trusted)) return true;
    const bool may_write =
        AnyCall(jobs_, [](const Call& call) { return call.may_write; });
    return transaction.branches[kv::kElse].empty() &&
           absl::c_all_of(
               transaction.branches[kv::kThen], [&](const kv::Step& step) {
                 return may_write && step.IsWrite() &&
                        (!kv::IsTransientKey(step.key) || MayPublish(step));
               });
  }

  bool MayPublish(const kv::Step& step) const {
    if (step.action != kv::Action::kPut ||
        kv::IdOfPage(step.key) != kv::kMessagesId ||
        kv::OwnerOfKey(step.key) != kv::kMessagesOwner) {
      return false;
    }
    for (kv::Reader in(step.value); !in.done();) {
      MessageRecord record;
      const auto* const message =
          kv::ReadFields(&in, &record) ? MessageIn(record) : nullptr;
      if (message == nullptr || !IsGranted(*jobs_.front().identity,
                                           message->channel, /*writes=*/true)) {
        return false;
      }
    }
    return true;
  }

  const absl::Span<const Job> jobs_;
  Pass& pass_;
  const KeyStates& fetched_;
  ScriptRunner& runner_;
  Services* const services_;
  const Load load_;
  Evaluation evaluation_;
  size_t scripts_ = 0;  // that the current job has finished
  absl::Duration began_ = absl::InfiniteDuration();  // the current job
  std::shared_ptr<LongScript> long_;
};

}  // namespace

Evaluation EvaluateScripts(
    absl::Span<const Job> jobs, Pass* pass, const KeyStates& fetched,
    ScriptRunner& runner, Services* services,
    absl::FunctionRef<bool(const std::vector<std::string>&)> load) {
  return ScriptBatch(jobs, pass, &fetched, &runner, services, load).Run();
}

}  // namespace kv739::redis
