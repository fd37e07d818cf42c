#include "server/redis/queues/limited_clients.h"

#include <utility>

namespace kv739::redis {
namespace {

// Other front ends and the operator change the balance too, so it is polled.
constexpr absl::Duration kBalancePeriod = absl::Milliseconds(5);

}  // namespace

bool LimitedClients::HasBalance(Account* account) const {
  return !account->has_limit() || account->HasBalance(absl::ToInt64Nanoseconds(
                                      backend_->MonotonicTime()));
}

bool LimitedClients::MayRun(Account* account) const {
  return HasBalance(account) &&
         (account == serving_ || !lines_.contains(account));
}

LimitedClients::Ticket LimitedClients::Wait(Account* account,
                                            Backend::Task wake) {
  const auto [line, is_new] = lines_.try_emplace(account);
  line->second.emplace(++last_number_, std::move(wake));
  if (is_new) ServeLater(account);
  return {account, last_number_};
}

void LimitedClients::Leave(Ticket ticket) {
  const auto line = lines_.find(ticket.account);
  if (line != lines_.end()) line->second.erase(ticket.number);
}

void LimitedClients::ServeLater(Account* account) {
  backend_->After(kBalancePeriod, [this, account] { Serve(account); });
}

void LimitedClients::Serve(Account* account) {
  std::map<uint64_t, Backend::Task>& line = lines_.at(account);
  serving_ = account;
  const uint64_t last = last_number_;  // later ones wait for the next round
  while (!line.empty() && line.begin()->first <= last && HasBalance(account)) {
    line.extract(line.begin()).mapped()();
  }
  serving_ = nullptr;
  if (!line.empty()) return ServeLater(account);
  lines_.erase(account);
}

}  // namespace kv739::redis
