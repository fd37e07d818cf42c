#include "server/request/namespace_accounts.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"
#include "kv/read/range_read.h"
#include "kv/request/feed.h"
#include "kv/request/pacer.h"
#include "kv/request/request_keys.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

constexpr double kAccountSecondsPerNano = 1e-9;
constexpr size_t kAccountSamples = 10;  // one for each second

double SecondsBetween(uint64_t from_nanos, uint64_t to_nanos) {
  return static_cast<double>(to_nanos - std::min(from_nanos, to_nanos)) *
         kAccountSecondsPerNano;
}

// Backups, restores and the servers' own requests are no tenant's load. A
// question for terms is a part of a get.
bool IsOfTenant(const kv::Request& request) {
  return request.row().role < Role::kAdmin && request.restore == 0 &&
         request.action != kv::Action::kTerms;
}

// Locks, leases, reservations and watches must outlast any limit.
bool KeepsSomethingAlive(const kv::Request& request) {
  if (KV739_PLANTED(V7_renewal_is_rejected)) return false;
  return request.action == kv::Action::kWatch ||
         request.action == kv::Action::kQueue ||
         request.action == kv::Action::kView ||
         request.turn >= kv::Extension::Reserve::kRenew ||
         kv::Pacer::ShareOf(request).lane == kv::Pacer::kUrgent;
}

uint32_t KeyCountOf(const kv::Transaction& transaction) {
  uint32_t keys = 0;
  kv::ForEachCountedKey(transaction,
                        [&keys](absl::string_view, bool, size_t) { ++keys; });
  return std::max(keys, 1U);
}

// A tenant may be allowed to read the keys of others, who must not pay for its
// writes.
absl::string_view PayingKeyOf(const kv::Request& request,
                              const kv::Transaction& transaction) {
  for (const std::vector<kv::Step>& steps : transaction.branches) {
    const auto write = std::ranges::find_if(steps, &kv::Step::IsWrite);
    if (write != steps.end()) return write->key;
  }
  return request.key;
}

bool HasFeedEvents(const kv::Result& poll) {
  kv::Reader in(poll.value);
  kv::FeedAnswer answer;
  return poll.ok() && kv::ReadFeedAnswer(&in, &answer) && !in.done();
}

}  // namespace

void NamespaceAccount::Settle(const Charge& charge, const kv::Result& result) {
  const kv::Usage own{charge.keys, charge.bytes};
  const bool has_paid = charge.kind == Charge::Kind::kPaid;
  if (result.code == kv::Code::kNotLeader ||
      result.code == kv::Code::kWrongGroup) [[unlikely]] {
    if (has_paid && has_limit()) AddToBalances(1, own);
    return;
  }
  kv::Usage returned{.bytes = result.data_bytes()};
  if (KV739_PLANTED(V7_result_is_free)) returned.bytes = 0;
  if (const kv::ScanPage* const page = result.page.get()) {
    returned.keys = page->entries.size() + page->seeks +
                    page->count.value_or(0) / kv::kCountedKeysOfWork;
  }
  if (has_paid) [[likely]] {
    Count(own + returned);
    Debit(returned);
  } else if (charge.kind == Charge::Kind::kExempt || HasFeedEvents(result)) {
    SpendWithoutDebt(own + returned);
  }
}

void NamespaceAccount::SpendWithoutDebt(kv::Usage cost) {
  Count(cost);
  if (!has_limit()) return;
  const std::lock_guard lock(mutex_);
  for (const auto& [bucket, amount] : {std::pair(&key_bucket_, cost.keys),
                                       std::pair(&byte_bucket_, cost.bytes)}) {
    bucket->balance -=
        std::clamp(bucket->balance, 0.0, static_cast<double>(amount));
  }
}

void NamespaceAccount::AddToBalances(double sign, kv::Usage amount) {
  const std::lock_guard lock(mutex_);
  key_bucket_.balance += sign * static_cast<double>(amount.keys);
  byte_bucket_.balance += sign * static_cast<double>(amount.bytes);
}

bool NamespaceAccount::Refill(uint64_t now_nanos) {
  const std::lock_guard lock(mutex_);
  const double seconds = SecondsBetween(refilled_at_, now_nanos);
  refilled_at_ = std::max(refilled_at_, now_nanos);
  for (Bucket* const bucket : {&key_bucket_, &byte_bucket_}) {
    const auto limit = static_cast<double>(bucket->limit);
    bucket->balance = std::min(bucket->balance + seconds * limit, limit);
  }
  return !key_bucket_.IsSpent() && !byte_bucket_.IsSpent();
}

kv::Result NamespaceAccount::Reject(const Operation& request) const {
  const std::lock_guard lock(mutex_);
  const bool by_keys = key_bucket_.IsSpent() || byte_bucket_.limit == 0;
  const char* const unit = by_keys ? "key" : "byte";
  kv::Result rejection = request.Rejection(
      kv::Code::kOverloaded,
      absl::StrCat(
          "namespace ", name_, " is over its limit of ",
          kv::Counted((by_keys ? key_bucket_ : byte_bucket_).limit, unit),
          " per second; send less, or run `kv739 namespace set ", name_,
          " --max-", unit, "s-per-second N`"));
  rejection.subcode = kv::Subcode::kOverLimit;
  double seconds = 0;
  for (const Bucket& bucket : {key_bucket_, byte_bucket_}) {
    if (!bucket.IsSpent()) continue;
    seconds =
        std::max(seconds, -bucket.balance / static_cast<double>(bucket.limit));
  }
  rejection.ttl_ms = static_cast<kv::Millis>(std::ceil(seconds * 1000));
  return rejection;
}

// To one second of the limits, so that the page's debt does not outlast the
// timeout of the next page. Ranges promise full pages, and so cannot be cut.
void NamespaceAccount::CutPage(kv::Request* scan) const {
  const auto cut = [](uint32_t most, uint64_t limit) {
    return limit != 0 && limit < most ? static_cast<uint32_t>(limit) : most;
  };
  auto page = std::make_shared<kv::ScanRequest>(*scan->scan);
  const std::lock_guard lock(mutex_);
  page->max_keys = cut(page->key_limit(), key_bucket_.limit);
  page->max_bytes = cut(page->byte_limit(), byte_bucket_.limit);
  scan->scan = std::move(page);
}

void NamespaceAccount::Open(std::string name) {
  const std::lock_guard lock(mutex_);
  name_ = std::move(name);
  keys_ = bytes_ = limited_ = 0;
  key_bucket_ = byte_bucket_ = {};
  samples_.clear();
}

void NamespaceAccount::SetLimits(kv::Usage limits) {
  const std::lock_guard lock(mutex_);
  for (const auto& [bucket, limit] : {std::pair(&key_bucket_, limits.keys),
                                      std::pair(&byte_bucket_, limits.bytes)}) {
    if (bucket->limit != limit) *bucket = {limit, static_cast<double>(limit)};
  }
  has_limit_ = limits != kv::Usage();
}

void NamespaceAccount::TakeSample(uint64_t now_nanos) {
  const std::lock_guard lock(mutex_);
  if (!samples_.empty() &&
      SecondsBetween(samples_.back().nanos, now_nanos) < 1) {
    return;
  }
  if (samples_.size() == kAccountSamples) samples_.erase(samples_.begin());
  // A new account's first requests belong to its first rates.
  samples_.push_back(
      {now_nanos, samples_.empty() ? Figures<uint64_t>() : Total()});
}

NamespaceAccount::Report NamespaceAccount::Read(uint64_t now_nanos) const {
  const std::lock_guard lock(mutex_);
  const Figures<uint64_t> total = Total();
  const Sample first = samples_.empty() ? Sample{now_nanos} : samples_.front();
  const double seconds = std::max(SecondsBetween(first.nanos, now_nanos), 1.0);
  return {name_,
          total,
          {static_cast<double>(total.keys - first.total.keys) / seconds,
           static_cast<double>(total.bytes - first.total.bytes) / seconds,
           static_cast<double>(total.limited - first.total.limited) / seconds}};
}

void NamespaceAccounts::Follow(const kv::ClusterMap& map) {
  const std::lock_guard lock(mutex_);
  if (map.epoch < epoch_) return;
  epoch_ = map.epoch;
  const auto is_same = [](const auto* found, const auto& other) {
    return found != nullptr && found->prefix == other.prefix &&
           found->name == other.name;
  };
  auto table = std::make_shared<Table>();
  for (const kv::Namespace& one : map.namespaces) {
    Entry& entry = table->emplace_back(one.prefix, one.name);
    if (const Entry* old = kv::FindByPrefix(*table_, one.prefix);
        is_same(old, one)) {
      entry.account = old->account;
    } else {
      if (unused_.empty()) unused_.push_back(&accounts_.emplace_back());
      entry.account = unused_.front();
      unused_.pop_front();
      entry.account->Open(one.name);
    }
    entry.account->SetLimits(one.max_per_second);
  }
  for (const Entry& old : *table_) {
    if (is_same(kv::FindByPrefix(*table, old.prefix), old)) continue;
    old.account->SetLimits({});  // Redis connections may be waiting for it
    unused_.push_back(old.account);
  }
  current_ = table->empty() ? nullptr : table.get();
  table_ = std::move(table);
}

std::shared_ptr<const NamespaceAccounts::Table> NamespaceAccounts::table()
    const {
  const std::lock_guard lock(mutex_);
  return table_;
}

void NamespaceAccounts::Tick(uint64_t now_nanos) {
  const std::shared_ptr<const Table> entries = table();
  for (const Entry& entry : *entries) entry.account->TakeSample(now_nanos);
  others_.TakeSample(now_nanos);
}

NamespaceAccount* NamespaceAccounts::Find(absl::string_view key, Hint* hint) {
  if (hint->table_ == nullptr ||
      hint->table_.get() != current_.load(std::memory_order_relaxed))
      [[unlikely]] {
    hint->table_ = table();
    hint->last_ = nullptr;
  }
  if (hint->last_ == nullptr || !absl::StartsWith(key, hint->last_->prefix)) {
    hint->last_ = kv::FindByPrefix(*hint->table_, key);
  }
  return hint->last_ != nullptr ? hint->last_->account : &others_;
}

std::optional<kv::Result> NamespaceAccounts::Admit(Operation* request,
                                                   bool may_reject,
                                                   uint64_t now_nanos,
                                                   Hint* hint) {
  if (!IsOfTenant(*request)) return std::nullopt;
  const auto* const transaction =
      request->body != nullptr ? request->As<kv::Transaction>() : nullptr;
  NamespaceAccount* const account =
      Find(transaction != nullptr ? PayingKeyOf(*request, *transaction)
                                  : kv::FirstKeyOf(*request),
           hint);
  Charge charge{.account = account,
                .keys = transaction != nullptr ? KeyCountOf(*transaction) : 1,
                .bytes = static_cast<uint32_t>(request->bytes())};
  if (account->has_limit()) [[unlikely]] {
    const bool has_balance = account->Refill(now_nanos);
    if (KeepsSomethingAlive(*request)) {
      charge.kind = Charge::Kind::kExempt;
    } else if (may_reject && !has_balance) {
      account->CountLimited();
      return account->Reject(*request);
    } else {
      if (may_reject && request->IsScan()) account->CutPage(request);
      account->Debit({charge.keys, charge.bytes});
    }
  }
  if (request->action == kv::Action::kWatch) charge.kind = Charge::Kind::kPoll;
  request->charge = charge;
  return std::nullopt;
}

std::vector<NamespaceAccount::Report> NamespaceAccounts::Used(
    uint64_t now_nanos) const {
  const std::shared_ptr<const Table> entries = table();
  std::vector<NamespaceAccount::Report> used;
  if (entries->empty()) return used;
  used.push_back(others_.Read(now_nanos));
  for (const Entry& entry : *entries) {
    used.push_back(entry.account->Read(now_nanos));
  }
  std::erase_if(used, [](const NamespaceAccount::Report& report) {
    return report.total.keys == 0 && report.total.limited == 0;
  });
  return used;
}

}  // namespace kv739::server
