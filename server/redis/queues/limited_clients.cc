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

void LimitedClients::Wait(Account* account, Backend::Task wake) {
  const auto [line, is_new] = lines_.try_emplace(account);
  line->second.push_back(std::move(wake));
  if (is_new) ServeLater(account);
}

void LimitedClients::ServeLater(Account* account) {
  backend_->After(kBalancePeriod, [this, account] { Serve(account); });
}

void LimitedClients::Serve(Account* account) {
  std::deque<Backend::Task>& line = lines_.at(account);
  serving_ = account;
  for (size_t left = line.size(); left > 0 && HasBalance(account); --left) {
    Backend::Task wake = std::move(line.front());
    line.pop_front();
    wake();
  }
  serving_ = nullptr;
  if (!line.empty()) return ServeLater(account);
  lines_.erase(account);
}

}  // namespace kv739::redis
