#include "server/request/operation_intake.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/auth/session_caller.h"
#include "server/frontend/grpc/operation_codec.h"

namespace kv739::server {

OperationIntake::OperationIntake(const Access* access, const Asker* sender,
                                 const StreamLimits* limits, uint32_t room)
    : access_(access),
      sender_(sender),
      limits_(limits),
      sender_known_(access->CheckKnown(sender->caller)),
      sender_in_sessions_(SessionCallerOf(sender->caller)),
      room_(room) {}

bool OperationIntake::Takes(Operation& operation, absl::string_view asker,
                            bool askers_session) {
  if (room_ == 0) {
    Refuse(operation, ReplyCode::kOverloaded,
           absl::StrCat("more than ", limits_->max_operations,
                        " operations in flight on one stream"));
    return false;
  }
  if (!access_->IsFree(sender_->caller)) {
    if (const absl::Status may = Check(operation, asker, askers_session);
        !may.ok()) {
      Refuse(operation, ReplyCode::kDenied, std::string(may.message()));
      return false;
    }
  }
  --room_;
  return true;
}

absl::Status OperationIntake::Check(Operation& operation,
                                    absl::string_view asker,
                                    bool askers_session) const {
  const auto noted = [&](const Asker& who, absl::Status may) {
    if (!may.ok()) {
      access_->Note(who.caller, who.from, OpName(operation.kind), operation.key,
                    may);
    }
    return may;
  };
  if (!sender_known_.ok()) return noted(*sender_, sender_known_);
  operation.session_caller = sender_in_sessions_;
  if (asker.empty()) {
    return noted(*sender_, CheckRoles(*sender_->caller, operation));
  }
  const absl::StatusOr<Asker> who = access_->PassedOn(*sender_, asker);
  if (!who.ok()) return noted(*sender_, who.status());
  if (askers_session) operation.session_caller = SessionCallerOf(who->caller);
  return noted(*who, access_->Check(who->caller, operation));
}

void OperationIntake::Refuse(const Operation& operation, ReplyCode code,
                             std::string why) {
  (room_ > 0 ? admitted_ : beyond_)
      .push_back(RefusedReply(operation, code, std::move(why)));
  if (room_ > 0) --room_;
}

void OperationIntake::AnswerRefused(ResultQueue* results) {
  for (Reply& reply : admitted_) results->Answer(&reply);
  for (Reply& reply : beyond_) results->Refuse(&reply);
}

}  // namespace kv739::server
