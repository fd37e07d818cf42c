#include "server/frontend/redis/session.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "raft/planted.h"
#include "server/redis/commands/permissions.h"
#include "server/redis/commands/sha1.h"
#include "server/redis/execution/executor.h"
#include "server/redis/execution/hand_overs.h"
#include "server/redis/workspace/key_context.h"

namespace kv739::redis {

Session::Session(Services* services, ClientState client, Output* output)
    : services_(services), client_(std::move(client)), output_(output) {
  client_.id = ++services_->total_connections;
  client_.identity = client_.initial_identity;
  client_.connected_at = client_.active_at =
      services_->backend->MonotonicTime();
  services_->clients[client_.id] = &client_;
}

Session::~Session() { Detach(); }

bool Session::Detach() {
  if (output_ == nullptr) return false;
  const bool takes_back = services_->hand_overs->OnClosed(client_.id);
  EndInput();
  UnsubscribeFromAll();
  output_ = nullptr;
  services_->clients.erase(client_.id);
  queue_.clear();
  jobs_.clear();
  queued_bytes_ = doomed_ = 0;
  multi_ = {};
  return takes_back;
}

void Session::Add(ParsedCommand command) {
  if (client_.closing) return;
  Pending& added = queue_.emplace_back(Pending{std::move(command)});
  added.command = (client_.asks_sentinel ? FindSentinelCommand
                                         : FindCommand)(added.arguments[0]);
  added.bytes = BytesOf(added.arguments);
  queued_bytes_ += added.bytes;
  if (limit_wait_) ShortenWaitForLock();
}

void Session::Advance() {
  if (submitted_ > 0 || waiting_ || idle() || IsFull()) return;
  advancing_ = true;
  client_.active_at = services_->backend->MonotonicTime();
  Authenticate();
  FollowMap();
  while (!queue_.empty() && !waiting_ && !IsFull() && !before_exec_ &&
         !blocking_ && jobs_.size() < kMaxBatchJobs &&
         Prepare(queue_.front()) && Pay(queue_.front())) {
    Pending next = std::move(queue_.front());
    queue_.pop_front();
    queued_bytes_ -= next.bytes;
    const bool doomed = doomed_ > 0;
    if (doomed) --doomed_;
    Run(std::move(next), doomed);
  }
  advancing_ = false;
  if (jobs_.empty()) return;
  submitted_ = jobs_.size();
  services_->executor->Submit(shared_from_this(), std::exchange(jobs_, {}));
}

// A token or a certificate may have expired since the last command.
void Session::Authenticate() {
  const server::Sender& before = client_.identity->sender;
  if (before.free) return;
  Identity identity = *client_.identity;
  services_->backend->dispatcher().Authenticate(&identity.sender);
  if (identity.sender.known != before.known) {
    client_.identity = std::make_shared<const Identity>(std::move(identity));
  }
}

void Session::FollowMap() {
  if (!services_->options.map) return;
  const std::shared_ptr<const kv::ClusterMap> map = services_->options.map();
  opened_ = map->opened();
  client_.database.prefix = map->redis_prefix;
}

// Only then does the map say how keys are stored. Any read waits for that.
void Session::AwaitOpening() {
  waiting_ = true;
  services_->backend->Execute(
      {.front_end = server::FrontEnd::kRedis, .free = true, .is_server = true},
      kv::Request{{kv::Action::kGet, "k"}}, services_->options.timeout,
      [this, self = shared_from_this()](const kv::Result& result) {
        waiting_ = false;
        if (!result.ok() && !queue_.empty()) {
          queue_.front().error = DescribeFailure(result);
          doomed_ = queue_.size();
        }
        OnProgress();
      });
}

bool Session::IsAuthenticated() const {
  return client_.identity->sender.known.ok();
}

bool Session::Prepare(Pending& next) {
  const Command* const command = next.command;
  if (command == nullptr) return true;
  if (doomed_ == 0 && command->Has(Command::kWrite))
    settles_until_ = absl::ZeroDuration();
  if (!opened_ && doomed_ == 0 && Check(next).empty() &&
      (UsesKeys(*command) ||
       command->Has(Command::kScript | Command::kScriptBySha))) {
    if (jobs_.empty()) AwaitOpening();
    return false;
  }
  if (!unknown_writes_.empty() && doomed_ == 0 && UsesKeys(*command)) {
    if (jobs_.empty()) SettleUnknownWrite();
    return false;
  }
  if (command->Has(Command::kScript | Command::kScriptBySha)) {
    return FindScript(next);
  }
  // The commands before it may find a watched key changed.
  if (!multi_.watched.empty() && absl::string_view(command->name) == "exec") {
    return jobs_.empty();
  }
  // All others run alone, so that they see the effects of the earlier ones.
  const bool joins_batch =
      (command->on_keys != nullptr &&
       (multi_.active || !command->Has(Command::kBlocks))) ||
      (command->Has(Command::kTransaction) && !command->Has(Command::kRead));
  return joins_batch || jobs_.empty();
}

bool Session::UsesKeys(const Command& command) const {
  if (multi_.active) return absl::string_view(command.name) == "exec";
  if (command.Has(Command::kTransaction)) return command.Has(Command::kRead);
  return command.in_cluster != nullptr ||
         (command.on_keys != nullptr && command.flags != 0);
}

void Session::OnUnknown(const kv::Result& failure) {
  if (const auto write = kv::DecodeFields<kv::UnknownWrite>(failure.value)) {
    unknown_writes_.push_back(*write);
    settles_until_ = services_->backend->MonotonicTime() + kSettleTime;
  }
}

bool Session::IsSettling() const {
  return !unknown_writes_.empty() &&
         services_->backend->MonotonicTime() < settles_until_;
}

// If that fails, so do the queued commands, and the next one tries again.
void Session::SettleUnknownWrite() {
  waiting_ = true;
  services_->backend->Execute(
      {.front_end = server::FrontEnd::kRedis, .free = true, .is_server = true},
      unknown_writes_.back().Settlement(), services_->options.timeout,
      [this, self = shared_from_this()](const kv::Result& result) {
        waiting_ = false;
        const auto& map = services_->options.map;
        if (kv::UnknownWrite::IsSettledBy(result) ||
            (map && !map()->FindGroup(unknown_writes_.back().group))) {
          unknown_writes_.pop_back();
        } else {
          doomed_ = queue_.size();
        }
        OnProgress();
      });
}

std::string Session::DoomedError() const {
  if (unknown_writes_.empty()) return std::string(kEarlierCommandFailed);
  return absl::StrCat(
      "UNAVAILABLE not executed, because an earlier write of this connection "
      "may still take effect; retry when group ",
      unknown_writes_.back().group.value(),
      " responds, or use a new connection");
}

bool Session::FindScript(Pending& next) {
  if (next.script || doomed_ > 0 || !Check(next).empty()) return true;
  const bool by_sha = next.command->Has(Command::kScriptBySha);
  const absl::string_view error = CheckScriptKeyCount(next.arguments);
  // Redis first rejects a SHA-1 of the wrong length.
  if (!error.empty() &&
      (!by_sha || next.arguments[1].size() == kSha1HexBytes)) {
    next.script.emplace(absl::InvalidArgumentError(error));
    return true;
  }
  next.script = services_->scripts->FindCached(next.arguments[1], by_sha);
  if (next.script) return true;
  if (!jobs_.empty()) return false;
  waiting_ = true;
  services_->scripts->Resolve(
      client_.identity, next.arguments[1], by_sha,
      [this, self = shared_from_this()](ScriptStore::Found found) {
        waiting_ = false;
        if (queue_.empty()) return;
        if (absl::IsUnavailable(found.status())) doomed_ = queue_.size();
        queue_.front().script = std::move(found);
        OnProgress();
      });
  return false;
}

// The error if the command cannot run at all; otherwise empty.
std::string Session::Check(const Pending& next) const {
  const Command* const command = next.command;
  if (command == nullptr) return UnknownCommand(next.arguments);
  if (!next.error.empty()) return next.error;
  if (!command->TakesArguments(next.arguments.size())) {
    return WrongArity(command->name);
  }
  if (!IsAuthenticated() && !command->Has(Command::kBeforeAuth)) {
    const server::Sender& sender = client_.identity->sender;
    if (sender.requester.caller == nullptr)
      return "NOAUTH Authentication required.";
    return absl::StrCat(
        absl::IsUnauthenticated(sender.known) ? "NOAUTH " : "NOPERM ",
        sender.known.message());
  }
  if (std::string error = CheckWhileSubscribed(*command); !error.empty())
    return error;
  if (multi_.active &&
      (command->Has(Command::kNotInMulti) || command->in_cluster != nullptr)) {
    return absl::StrCat("ERR Command not allowed inside a transaction: send '",
                        command->name, "' outside MULTI");
  }
  return CheckKeyPermissions(*command, client_.database, next.arguments,
                             [this](absl::string_view key, bool writes) {
                               return CheckPermission(*services_->backend,
                                                      *client_.identity, key,
                                                      writes);
                             });
}

void Session::Run(Pending next, bool doomed) {
  ++services_->total_commands;
  const Command* const command = next.command;
  if (command == nullptr && IsAuthenticated()) {
    services_->count_unknown(next.arguments[0]);
  }
  if (const std::string error = Check(next); !error.empty()) {
    return Reject(command, error);
  }
  client_.last_command = command->name;
  if (command->Has(Command::kTransaction)) {
    return RunTransactionCommand(next, doomed);
  }
  if (multi_.active && !command->Has(Command::kBeforeAuth)) {
    if (doomed) return Reject(command, DoomedError());
    return Queue(std::move(next));
  }
  const absl::string_view name = command->name;
  if (command->Has(Command::kSubscription) ||
      (client_.subscriptions() > 0 && client_.protocol == Protocol::kResp2 &&
       name == "ping")) {
    RunSubscription(std::move(next));
  } else if (command->local != nullptr) {
    if (name == "reset") {
      multi_ = {};
      UnsubscribeFromAll();
    }
    Answer(RunLocally(*command, next.arguments));
    if (client_.closing) {
      queue_.clear();
      queued_bytes_ = doomed_ = 0;
    }
  } else if (next.script && !next.script->ok()) {
    Answer(EncodeError(next.script->status().message()));
  } else if (doomed && (command->flags != 0 || command->on_keys == nullptr)) {
    Answer(EncodeError(DoomedError()));
  } else if (command->Has(Command::kBlocks)) {
    StartBlocking(std::move(next));
  } else if (command->on_keys != nullptr) {
    RunOnKeys(std::move(next));
  } else {
    RunInCluster(std::move(next));
  }
}

void Session::Reject(const Command* command, const std::string& error) {
  const absl::string_view name = command == nullptr ? "" : command->name;
  if (name == "exec") {
    multi_ = {};
    return Answer(
        EncodeError(absl::StrCat("EXECABORT Transaction discarded because of: ",
                                 absl::StripPrefix(error, "ERR "))));
  }
  multi_.Reject();
  Answer(EncodeError(error));
}

Call Session::CallOf(Pending next) {
  Call call =
      next.command->CallWith(std::move(next.arguments), client_.database,
                             NextRandom(&services_->random));
  call.account = next.account;
  if (!next.script) return call;
  if (next.script->ok()) {
    call.script = **std::move(next.script);
  } else {
    call.handler = nullptr;
    call.reply = EncodeError(next.script->status().message());
  }
  return call;
}

void Session::RunOnKeys(Pending next) {
  started_bytes_ += next.bytes;
  Job job;
  job.calls.push_back(CallOf(std::move(next)));
  job.calls[0].is_lone = true;
  AddJob(std::move(job));
}

std::string Session::RunLocally(const Command& command,
                                const Arguments& arguments) {
  Reply reply(client_.protocol);
  command.local({arguments, client_, *services_, reply});
  return reply.Take();
}

void Session::RunInCluster(Pending next) {
  waiting_ = true;
  next.command->in_cluster({std::move(next.arguments), &client_, services_,
                            [self = shared_from_this()](std::string reply) {
                              self->Resume(std::move(reply));
                            },
                            this});
}

void Session::Resume(std::string reply) {
  waiting_ = false;
  if (output_ == nullptr) return;
  ReportLimit(reply);
  if (absl::StartsWith(reply, "-UNAVAILABLE") ||
      absl::StartsWith(reply, "-UNKNOWN")) {
    doomed_ = queue_.size();
  }
  output_->Add(std::move(reply));
  if (!advancing_) OnProgress();
}

void Session::ReportLimit(absl::string_view reply) const {
  if (!NamesLimit(reply) || !IsAuthenticated()) return;
  services_->report_limit(
      Limit::kSize, multi_.active ? "a Redis transaction" : "a Redis command",
      Excerpt(absl::StripPrefix(reply, "-ERR ")));
}

// Behind jobs, a reply has to wait for theirs.
void Session::Answer(std::string reply) {
  ReportLimit(reply);
  if (jobs_.empty()) return output_->Add(std::move(reply));
  AddJob({.reply = std::move(reply)});
}

void Session::AnswerStatus(absl::string_view status) {
  Reply reply(client_.protocol);
  reply.Status(status);
  Answer(reply.Take());
}

void Session::AddJob(Job job) {
  job.protocol = client_.protocol;
  job.identity = client_.identity;
  if (!multi_.watched.empty() && !job.calls.empty()) {
    job.watched = WatchedKeysOf(job.calls[0]);
  }
  if (jobs_.empty()) jobs_.reserve(std::min(queue_.size() + 1, kMaxBatchJobs));
  jobs_.push_back(std::move(job));
}

void Session::OnReply(const Job& job, std::string reply, bool gave_up) {
  --submitted_;
  const auto payer = absl::c_find_if(
      job.calls, [](const Call& call) { return call.account != nullptr; });
  if (payer != job.calls.end()) payer->account->Spend({.bytes = reply.size()});
  if (!job.watched.empty() && job.kind == Job::Kind::kCommand &&
      reply[0] == '*') {
    // The connection may have stopped watching since it sent the command.
    multi_.saw_change |=
        !multi_.watched.empty() && absl::StartsWith(reply, Job::kSawChanged);
    reply.erase(0, Job::kSawChanged.size());
  }
  if (blocking_) {
    std::optional<std::string> last = OnAttempt(std::move(reply), gave_up);
    if (!last) return;
    reply = *std::move(last);
  }
  if (output_ == nullptr) return;
  if (gave_up && !KV739_PLANTED(A3_redis_pipeline_passes_a_failure)) {
    doomed_ = queue_.size();
  }
  if (submitted_ == 0 && jobs_.empty()) {
    started_bytes_ = 0;
    const bool committed = reply[0] == '*' && !absl::StartsWith(reply, "*-");
    if (before_exec_ && !committed) {
      std::tie(client_.database, client_.name) = *before_exec_;
    }
    before_exec_.reset();
  }
  if (reply[0] == '-' && job.kind == Job::Kind::kExec) {
    reply = FailedExec(job.calls.size(), std::move(reply));
  }
  output_->Add(std::move(reply));
}

bool Session::IsFull() const { return output_ == nullptr || output_->IsFull(); }

void Session::TakeBack(Job job) {
  --submitted_;
  job.owner.reset();
  if (output_ != nullptr) jobs_.push_back(std::move(job));
}

void Session::OnProgress() {
  if (output_ == nullptr) return;
  Advance();
  output_->OnProgress();
}

}  // namespace kv739::redis
