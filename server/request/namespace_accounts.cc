#include "server/request/namespace_accounts.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"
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

uint32_t KeysOf(const kv::Request& request) {
  const auto* const transaction =
      request.body != nullptr ? request.As<kv::Transaction>() : nullptr;
  if (transaction == nullptr) return 1;
  uint32_t keys = 0;
  kv::ForEachCountedKey(*transaction,
                        [&keys](absl::string_view, bool, size_t) { ++keys; });
  return std::max(keys, 1U);
}

}  // namespace

void NamespaceAccount::Settle(kv::Usage paid, const kv::Result& result) {
  if (result.code == kv::Code::kNotLeader ||
      result.code == kv::Code::kWrongGroup) [[unlikely]] {
    if (has_limit()) AddToBalances(1, paid);
    return;
  }
  kv::Usage returned{.bytes = result.data_bytes()};
  if (KV739_PLANTED(V7_result_is_free)) returned.bytes = 0;
  if (result.page != nullptr) {
    returned.keys = result.page->entries.size() + result.page->seeks;
  }
  Count(paid + returned);
  Debit(returned);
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

std::string NamespaceAccount::DescribeLimit() const {
  const std::lock_guard lock(mutex_);
  const bool by_keys = key_bucket_.IsSpent() || byte_bucket_.limit == 0;
  const char* const unit = by_keys ? "key" : "byte";
  return absl::StrCat(
      "namespace ", name_, " is over its limit of ",
      kv::Counted((by_keys ? key_bucket_ : byte_bucket_).limit, unit),
      " per second; send less, or run `kv739 namespace set ", name_, " --max-",
      unit, "s-per-second N`");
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
  NamespaceAccount* const account = Find(kv::FirstKeyOf(*request), hint);
  if (!account->HasBalance(now_nanos) && may_reject &&
      !KeepsSomethingAlive(*request)) [[unlikely]] {
    account->CountLimited();
    kv::Result rejection =
        request->Rejection(kv::Code::kOverloaded, account->DescribeLimit());
    rejection.subcode = kv::Subcode::kOverLimit;
    return rejection;
  }
  request->charge = {account, KeysOf(*request),
                     static_cast<uint32_t>(request->bytes())};
  account->Debit({request->charge.keys, request->charge.bytes});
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
