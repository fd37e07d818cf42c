// The part of a session that charges its commands to their namespaces, and
// waits for rate limits (docs/internals/overload.md#namespaces).
#include <algorithm>
#include <utility>

#include "raft/planted.h"
#include "server/frontend/redis/session.h"
#include "server/redis/commands/command_cost.h"

namespace kv739::redis {

// The wait precedes the job, so it does not count towards the job's timeout.
bool Session::Pay(Pending& next) {
  LimitedClients& limited = *services_->limited;
  const Command* const command = next.command;
  const bool was_limited = std::exchange(is_limited_, false);
  if (!limited.counts() || command == nullptr || doomed_ > 0 ||
      !command->Has(Command::kRead | Command::kWrite) ||
      (KV739_PLANTED(V7_direct_read_is_free) &&
       !command->Has(Command::kWrite))) {
    return true;
  }
  const CommandCost cost =
      CostOf(*command, next.arguments, *client_.identity, client_.database);
  server::NamespaceAccount* const account = limited.AccountOf(cost.key);
  if (limited.MayRun(account) || command->Has(Command::kRenews) ||
      next.is_overdue) {
    if (command->Has(Command::kRenews)) {
      account->SpendWithoutDebt(cost.usage);
    } else {
      account->Spend(cost.usage);
    }
    next.account = account;
    return true;
  }
  if (!was_limited) account->CountLimited();
  is_limited_ = true;
  if (!jobs_.empty()) return false;
  waiting_ = true;
  limit_wait_ = LimitWait{limited.Wait(account, [this] {
    const std::shared_ptr<Session> self = shared_from_this();
    EndLimitWait();
    OnProgress();
  })};
  ShortenWaitForLock();
  return false;
}

bool Session::HoldsUpLock() const {
  for (size_t n = 0; n < std::min(queue_.size(), kLookahead); ++n) {
    const Pending& pending = queue_[n];
    if (pending.bytes > kSmallBytes) return false;
    if (pending.command != nullptr &&
        MayKeepLock(*pending.command, pending.arguments)) {
      return true;
    }
  }
  return false;
}

void Session::ShortenWaitForLock() {
  if (limit_wait_->is_brief || !HoldsUpLock()) return;
  limit_wait_->is_brief = true;
  services_->backend->After(
      kBriefWait, [weak = weak_from_this(), ticket = limit_wait_->ticket] {
        const std::shared_ptr<Session> self = weak.lock();
        if (self == nullptr || !self->limit_wait_ ||
            self->limit_wait_->ticket != ticket) {
          return;
        }
        self->queue_.front().is_overdue = true;
        self->EndLimitWait();
        self->OnProgress();
      });
}

void Session::EndLimitWait() {
  waiting_ = false;
  services_->limited->Leave(std::exchange(limit_wait_, {})->ticket);
}

}  // namespace kv739::redis
