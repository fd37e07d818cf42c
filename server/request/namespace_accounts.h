// What each namespace costs this server in keys and bytes, and its rate limits
// (docs/internals/overload.md#namespaces). The accounts follow the cluster map.
// Servers do not exchange them.
//
// A pure computation: the time is an input. Threads: any.
#ifndef KV739_SERVER_REQUEST_NAMESPACE_ACCOUNTS_H_
#define KV739_SERVER_REQUEST_NAMESPACE_ACCOUNTS_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "server/base/operation.h"

namespace kv739::server {

// Each limit is a token bucket that holds one second, and may go into debt.
class NamespaceAccount {
 public:
  template <typename Number>
  struct Figures {
    Number keys = 0;
    Number bytes = 0;
    Number limited = 0;  // requests that were rejected or delayed
  };
  struct Report {
    std::string name;  // empty for the requests outside all namespaces
    Figures<uint64_t> total;
    Figures<double> per_second;  // over the last ten seconds
  };

  bool has_limit() const { return has_limit_.load(std::memory_order_relaxed); }
  // Whether both balances are positive.
  bool HasBalance(uint64_t now_nanos) {
    return !has_limit() || Refill(now_nanos);
  }
  // Counts the cost, and takes it from the balances.
  void Spend(kv::Usage cost) {
    Count(cost);
    Debit(cost);
  }
  // The same for what no limit may reject. It takes no balance below zero,
  // because nothing would bound that debt.
  void SpendWithoutDebt(kv::Usage cost);
  void CountLimited() { limited_.fetch_add(1, std::memory_order_relaxed); }
  // Counts an admitted request and its result. A redirect is refunded instead.
  void Settle(const Charge& charge, const kv::Result& result);

 private:
  friend class NamespaceAccounts;

  struct Bucket {
    uint64_t limit = 0;  // per second; 0: none
    double balance = 0;

    bool IsSpent() const { return limit != 0 && balance <= 0; }
  };
  struct Sample {
    uint64_t nanos = 0;
    Figures<uint64_t> total;
  };

  void Count(kv::Usage cost) {
    keys_.fetch_add(cost.keys, std::memory_order_relaxed);
    bytes_.fetch_add(cost.bytes, std::memory_order_relaxed);
  }
  void Debit(kv::Usage cost) {
    if (has_limit()) AddToBalances(-1, cost);
  }
  void AddToBalances(double sign, kv::Usage amount);
  bool Refill(uint64_t now_nanos);
  kv::Result Reject(const Operation& request) const;
  void CutPage(kv::Request* scan) const;
  void Open(std::string name);
  void SetLimits(kv::Usage limits);
  void TakeSample(uint64_t now_nanos);
  Figures<uint64_t> Total() const { return {keys_, bytes_, limited_}; }
  Report Read(uint64_t now_nanos) const;

  std::atomic<bool> has_limit_ = false;
  std::atomic<uint64_t> keys_ = 0;
  std::atomic<uint64_t> bytes_ = 0;
  std::atomic<uint64_t> limited_ = 0;

  mutable std::mutex mutex_;  // guards what follows
  std::string name_;
  Bucket key_bucket_;
  Bucket byte_bucket_;
  uint64_t refilled_at_ = 0;
  std::vector<Sample> samples_;  // oldest first
};

class NamespaceAccounts {
  struct Entry {
    std::string prefix;
    std::string name;
    NamespaceAccount* account = nullptr;
  };
  using Table = std::vector<Entry>;  // sorted by prefix

 public:
  // Lets one thread find accounts without a lock, and mostly without a search.
  class Hint {
    friend class NamespaceAccounts;
    std::shared_ptr<const Table> table_;
    const Entry* last_ = nullptr;
  };

  // Ignores a map that is older than the last one. A changed limit starts with
  // a full bucket.
  void Follow(const kv::ClusterMap& map);
  // About once per second, for Report::per_second.
  void Tick(uint64_t now_nanos);

  // False while the cluster has no namespace. Nothing is counted then.
  bool any() const {
    return current_.load(std::memory_order_relaxed) != nullptr;
  }
  // The account lives as long as this object, even if its namespace is removed.
  NamespaceAccount* Find(absl::string_view key, Hint* hint);

  // Returns the rejection if the request's namespace is over a limit, with the
  // time until the debt is paid as its `ttl_ms`. Otherwise the request pays,
  // a scan's page may be cut, and whoever answers it calls SettleCharge().
  // Without `may_reject` it only pays.
  std::optional<kv::Result> Admit(Operation* request, bool may_reject,
                                  uint64_t now_nanos, Hint* hint);

  // Of the accounts that have counted anything.
  std::vector<NamespaceAccount::Report> Used(uint64_t now_nanos) const;

 private:
  std::shared_ptr<const Table> table() const;

  NamespaceAccount others_;
  std::atomic<const Table*> current_ = nullptr;  // only compared

  mutable std::mutex mutex_;  // guards what follows
  uint64_t epoch_ = 0;
  std::shared_ptr<const Table> table_ = std::make_shared<Table>();
  // Requests in flight point to accounts, so these are reused instead of freed.
  std::deque<NamespaceAccount> accounts_;
  std::deque<NamespaceAccount*> unused_;
};

// With the result of a request, before it is sent.
inline void SettleCharge(const Charge& charge, const kv::Result& result) {
  if (charge.account == nullptr) return;
  charge.account->Settle(charge, result);
}

}  // namespace kv739::server

#endif  // KV739_SERVER_REQUEST_NAMESPACE_ACCOUNTS_H_
