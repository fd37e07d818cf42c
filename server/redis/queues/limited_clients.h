// The connections that wait because a namespace is over a rate limit. They take
// turns in order of arrival, so that a busy one cannot starve the others.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_QUEUES_LIMITED_CLIENTS_H_
#define KV739_SERVER_REDIS_QUEUES_LIMITED_CLIENTS_H_

#include <cstdint>
#include <map>

#include "absl/container/node_hash_map.h"
#include "absl/strings/string_view.h"
#include "server/redis/workspace/backend.h"
#include "server/request/namespace_accounts.h"

namespace kv739::redis {

class LimitedClients {
 public:
  using Account = server::NamespaceAccount;
  // A place in a line. No number is used twice.
  struct Ticket {
    Account* account = nullptr;
    uint64_t number = 0;
    bool operator==(const Ticket&) const = default;
  };

  explicit LimitedClients(Backend* backend) : backend_(backend) {}

  // False while the cluster has no namespace.
  bool counts() const { return accounts().any(); }
  Account* AccountOf(absl::string_view stored_key) {
    return accounts().Find(stored_key, &hint_);
  }
  bool MayRun(Account* account) const;
  // Calls `wake` when it is the connection's turn. Each has at most one entry.
  Ticket Wait(Account* account, Backend::Task wake);
  // Its `wake` is not called. This does nothing if it has been.
  void Leave(Ticket ticket);

 private:
  server::NamespaceAccounts& accounts() const {
    return backend_->dispatcher().accounts();
  }
  bool HasBalance(Account* account) const;
  void ServeLater(Account* account);
  void Serve(Account* account);

  Backend* const backend_;
  server::NamespaceAccounts::Hint hint_;
  // Each has a timer.
  absl::node_hash_map<Account*, std::map<uint64_t, Backend::Task>> lines_;
  uint64_t last_number_ = 0;
  const Account* serving_ = nullptr;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_QUEUES_LIMITED_CLIENTS_H_
