#include "server/request/dispatcher.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/log_privacy.h"
#include "kv/request/backup.h"
#include "kv/request/request_keys.h"
#include "raft/planted.h"
#include "server/auth/session_caller.h"
#include "server/base/clock.h"

namespace kv739::server {
namespace {

void NoteBackupRequest(const Access& access, const Sender& sender,
                       const kv::Request& request) {
  const auto* body = request.As<kv::BackupRequest>();
  const std::string what = body != nullptr ? kv::DescribeForAudit(*body) : "";
  if (what.empty()) return;
  access.Note(sender.requester.caller, sender.requester.from,
              request.row().name,
              absl::StrCat("group ", request.group.value(), ": ", what),
              absl::OkStatus());
}

// A reservation holds up writers, so it is only for one of them.
bool MayReserve(const Sender& sender, const kv::Request& request) {
  bool may = true;
  kv::ForEachKey(request, [&](absl::string_view key, Role, const kv::Step*) {
    may = may &&
          (sender.free || sender.requester.caller->May(Role::kWriter, key));
  });
  return may;
}

}  // namespace

void Dispatcher::Start(SubmitLocally submit) {
  submit_ = std::move(submit);
  if (forwarder_ != nullptr) forwarder_->Start(submit_);
}

void Dispatcher::Authenticate(Sender* sender) const {
  const Caller& caller = sender->requester.caller;
  sender->free = access_->IsFree(caller);
  sender->known = access_->CheckKnown(caller);
  sender->in_sessions = SessionCallerOf(caller);
}

Sender Dispatcher::OriginalSender(const Sender& server,
                                  absl::string_view requester,
                                  bool requester_session) const {
  Sender sender = server;
  absl::StatusOr<Requester> original =
      access_->PassedOn(server.requester, requester);
  if (!original.ok()) {
    sender.known = original.status();
    return sender;
  }
  if (KV739_PLANTED(A1_forwarder_lends_its_role)) return sender;
  sender.requester = *std::move(original);
  sender.forwarded = true;
  Authenticate(&sender);
  if (!requester_session) sender.in_sessions = server.in_sessions;
  return sender;
}

std::optional<kv::Result> Dispatcher::Authorize(
    const Sender& sender, const kv::Request& request) const {
  if (sender.free) return std::nullopt;
  const absl::Status may =
      sender.known.ok()
          ? CheckRoles(*sender.requester.caller, request,
                       sender.forwarded || sender.front_end == FrontEnd::kRedis)
          : sender.known;
  if (may.ok()) return std::nullopt;
  const kv::Label label = kv::Label::Of(request);
  access_->Note(
      sender.requester.caller, sender.requester.from,
      sender.route.empty() ? absl::string_view(label.name()) : sender.route,
      kv::keys_hidden_from_logs ? ""
      : request.IsRange()       ? request.scan->range_prefix()
                                : absl::string_view(request.key),
      may);
  kv::Result rejection =
      kv::Failure(absl::IsUnauthenticated(may) ? kv::Code::kUnauthenticated
                                               : kv::Code::kDenied,
                  std::string(may.message()));
  rejection.label = label;
  return rejection;
}

std::optional<kv::Result> Dispatcher::Bill(
    const Sender& sender, Operation* operation, uint64_t now_nanos,
    NamespaceAccounts::Hint* hint) const {
  if ((sender.billing == Billing::kNone || sender.forwarded ||
       sender.is_server) &&
      !KV739_PLANTED(V7_forwarded_request_pays_twice)) {
    return std::nullopt;
  }
  // A Redis session pays for its commands, but cannot know what a listing
  // costs.
  const bool of_redis = sender.front_end == FrontEnd::kRedis;
  if (of_redis && !operation->IsPaged()) return std::nullopt;
  return accounts().Admit(
      operation,
      /*may_reject=*/sender.billing == Billing::kLimited && !of_redis,
      now_nanos, hint);
}

std::optional<kv::Result> Dispatcher::Add(const Sender& sender,
                                          Operation&& operation,
                                          Batch* batch) const {
  std::optional<kv::Result> rejection = Authorize(sender, operation);
  if (KV739_PLANTED(A1_local_request_not_authorized)) rejection.reset();
  if (accounts().any() && !rejection) {
    rejection = Bill(sender, &operation, operation.start_nanos, &batch->hint_);
  }
  if (rejection) {
    rejection->tag = operation.tag;
  } else {
    if (operation.action == kv::Action::kBackup) [[unlikely]] {
      NoteBackupRequest(*access_, sender, operation);
    }
    if (operation.TakesTurn() && !MayReserve(sender, operation)) {
      operation.turn = kv::Extension::Reserve::kNo;
    }
    operation.session_caller = sender.in_sessions;
    batch->operations_.push_back(std::move(operation));
  }
  return rejection;
}

void Dispatcher::Submit(Batch* batch) const {
  if (batch->size() > 0) submit_(std::exchange(batch->operations_, {}));
}

void Dispatcher::Execute(const Sender& sender, Operation operation,
                         std::shared_ptr<ForwardedCaller> caller,
                         absl::Duration time_left) const {
  std::optional<kv::Result> rejection = Authorize(sender, operation);
  if (KV739_PLANTED(A1_forwarded_request_not_authorized)) rejection.reset();
  // The leader checks again, with its settings. A gRPC call has already been
  // checked, by its decoder or by the local replica that did not take it.
  if (!rejection && sender.front_end != FrontEnd::kGrpc) {
    if (const absl::Status valid = kv::Validate(operation); !valid.ok()) {
      rejection = operation.Rejection(kv::Code::kInvalidArgument,
                                      std::string(valid.message()));
    }
  }
  if (accounts().any() && !rejection) {
    NamespaceAccounts::Hint hint;
    rejection =
        Bill(sender, &operation, Clock::Real()->MonotonicNanos(), &hint);
  }
  if (rejection) {
    caller->Deliver(*std::move(rejection));
    caller->Flush();
    return;
  }
  operation.session_caller = sender.in_sessions;
  forwarder_->Forward(
      {sender.front_end, std::move(operation),
       sender.is_server ? nullptr : access_->PassOn(sender.requester),
       std::move(caller), time_left, sender.watches});
}

}  // namespace kv739::server
