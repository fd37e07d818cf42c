#include "server/redis/script/script_pass.h"

#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/fields.h"
#include "server/redis/script/script_messages.h"
#include "server/redis/workspace/evaluation.h"

namespace kv739::redis {
namespace {

bool ReadSentKeys(kv::Reader* in, KeyStates* states) {
  uint64_t count = 0;
  if (!in->Varint(&count)) return false;
  for (; count > 0; --count) {
    SentKey sent;
    if (!kv::ReadFields(in, &sent)) return false;
    KeyState& state = (*states)[sent.key];
    state = KeyState::Of(std::move(sent));
  }
  return true;
}

EngineOptions OptionsOfRequest(const ScriptRequest& request) {
  auto map = std::make_shared<kv::ClusterMap>();
  map->namespaces = request.expiring;
  return {.timeout = absl::Milliseconds(request.timeout_ms),
          .max_key_bytes = request.max_key_bytes,
          .max_value_bytes = request.max_value_bytes,
          .max_command_bytes = request.max_command_bytes,
          .transaction_bytes = request.transaction_bytes,
          .script_time = absl::Milliseconds(request.script_time_ms),
          .map = [map] { return map; },
          .page_bytes = request.page_bytes,
          .holds_popped = request.holds_popped,
          .server_id = request.server_id};
}

class PassInProcess final : public ScriptPass {
 public:
  PassInProcess(ScriptInterpreter* interpreter, SendToServer send)
      : interpreter_(*interpreter), send_(send) {}

  absl::StatusOr<std::string> Run(
      const Script& script, absl::Span<const std::string> keys,
      absl::Span<const std::string> arguments, Protocol protocol, uint64_t seed,
      ScriptInterpreter::CallCommand call) override {
    if (std::exchange(job_has_run_a_script_, true)) {
      send_(ScriptMessageKind::kNextScript, "");
    }
    if (interpreter_.Has(script.sha)) {
      return interpreter_.Run(script, keys, arguments, protocol, seed, call);
    }
    return interpreter_.Run(
        {script.sha,
         std::string(send_(ScriptMessageKind::kSource, script.sha))},
        keys, arguments, protocol, seed, call);
  }

  void EndJob(absl::string_view reply) override {
    job_has_run_a_script_ = false;
    send_(ScriptMessageKind::kJobReply, reply);
  }

  // The server words the denial, and logs it.
  std::string CheckPermission(const Identity& identity, absl::string_view key,
                              bool writes) const override {
    if (IsGranted(identity, key, writes)) return "";
    return std::string(
        send_(ScriptMessageKind::kPermission,
              kv::EncodeFields(PermissionQuestion{std::string(key), writes})));
  }

  std::string ListKeys(Arguments arguments, Database database) const override {
    return std::string(send_(ScriptMessageKind::kListKeys,
                             kv::EncodeFields(ListQuestion{
                                 std::move(arguments), database.Encode()})));
  }

  absl::Duration MonotonicTime() const override {
    return interpreter_.MonotonicTime();
  }

 private:
  ScriptInterpreter& interpreter_;
  const SendToServer send_;
  bool job_has_run_a_script_ = false;
};

}  // namespace

bool ServeScriptPass(absl::string_view request, ScriptInterpreter* interpreter,
                     SendToServer send) {
  kv::Reader in(request);
  ScriptRequest given;
  KeyStates fetched;
  if (!kv::ReadFields(&in, &given) || !ReadSentKeys(&in, &fetched))
    return false;
  const std::vector<Job> jobs = ReadJobs(&in, [](server::Sender*) {});
  if (jobs.empty()) return false;

  EngineOptions options = OptionsOfRequest(given);
  options.count_receivers = [send](absl::string_view channel, bool sharded) {
    return kv::DecodeFields<uint64_t>(
               send(ScriptMessageKind::kReceivers,
                    absl::StrCat(sharded ? "s" : "c", channel)))
        .value_or(0);
  };
  Workspace keys(&fetched, /*may_defer=*/false, &options);
  bool is_void = false;
  keys.SetLoader([&] {
    if (is_void) return false;
    kv::Reader answer(
        send(ScriptMessageKind::kKeys, kv::EncodeFields(keys.missing())));
    is_void = !ReadSentKeys(&answer, &fetched);
    return !is_void;
  });
  PassInProcess scripts(interpreter, send);
  Pass pass{.options = &options,
            .now = absl::FromUnixNanos(static_cast<int64_t>(given.now_unix_ns)),
            .keys = &keys,
            .scripts = &scripts,
            .max_reply_bytes = given.max_reply_bytes};
  Evaluation evaluation = Evaluate(jobs, &pass);
  const bool commits = !evaluation.abort && keys.missing().empty();
  std::string result = kv::EncodeFields(ScriptResult{
      std::move(evaluation.abort), evaluation.overflowed,
      evaluation.may_run_alone, pass.adds,
      JobEffects::Of(absl::MakeConstSpan(jobs).first(evaluation.replies.size()),
                     pass, /*ends=*/commits),
      evaluation.limit, std::move(pass.limit_errors)});
  if (commits) kv::AppendTransaction(keys.MakeTransaction(), &result);
  send(ScriptMessageKind::kDone, result);
  return true;
}

}  // namespace kv739::redis
