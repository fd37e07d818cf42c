#include "client/coordination/lease.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/lib739kv.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// Before a renewal that has failed is sent again.
constexpr Instant kRenewalPause = 20 * kMillisecond;

std::string NameOfLeasedKey(const std::string& key) {
  return absl::StrCat("the key \"", absl::Utf8SafeCHexEscape(key), "\"");
}

std::string DescribeChange(const std::string& key, bool overwritten) {
  return absl::StrCat(
      NameOfLeasedKey(key),
      overwritten ? " was overwritten" : " was deleted or has expired");
}

}  // namespace

Outcome CheckLeaseTtl(int64_t ttl_ms) {
  if (ttl_ms >= KV739_MIN_LEASE_MS &&
      ttl_ms <= static_cast<int64_t>(kv::kMaxTtl)) {
    return {};
  }
  return {KV739_E_INVALID, absl::StrCat("the time to live is ", ttl_ms,
                                        " ms; for a lease or lock it must be ",
                                        KV739_MIN_LEASE_MS, " ms to 10 years")};
}

kv::Request RenewalOf(std::string key, kv::Version version, int64_t ttl_ms) {
  kv::Request request = ReleaseOf(std::move(key), version);
  request.action = kv::Action::kTouch;
  request.options.Set(kv::Option::kTtl, ttl_ms);
  request.options.Set(kv::Option::kLease);
  return request;
}

kv::Request ReleaseOf(std::string key, kv::Version version) {
  kv::Request request;
  request.action = kv::Action::kDelete;
  request.key = std::move(key);
  request.options.Set(kv::Option::kIfVersion, version);
  return request;
}

// Collects the outcomes of the deletes of Close().
struct Lease::Deletions {
  void Add(Outcome one) {
    {
      const std::lock_guard lock(mutex);
      if (all.code >= 0 && one.code != 0) all = std::move(one);
      if (--left > 0) return;
    }
    done(std::move(all));
  }

  std::mutex mutex;
  size_t left = 0;
  Outcome all;
  OnClosed done;
};

std::shared_ptr<Lease> Lease::Open(std::shared_ptr<Runtime> client,
                                   int64_t ttl_ms, OnLost on_lost) {
  std::shared_ptr<Lease> lease(
      new Lease(std::move(client), ttl_ms, std::move(on_lost)));
  const std::lock_guard lock(lease->mutex_);
  const bool open = lease->client_closes_.Start(lease->client_.get(), kNever,
                                                [lease] { lease->IsLost(); });
  return open ? lease : nullptr;
}

Instant Lease::RenewAt(const Key& key) const {
  return key.sent + ttl_ms_ * kMillisecond / 3;
}

Instant Lease::LoseAt(const Key& key) const {
  return key.sent + ttl_ms_ * kMillisecond * 4 / 5;
}

bool Lease::Renews(const Key& key) const {
  return !closed_ && !lost_ && !key.detached;
}

// ---- keys ----

Outcome Lease::Put(kv::Request put, int timeout_ms,
                   BackgroundOperation::Done done) {
  if (client_->closed()) return ClientClosed();
  {
    const std::lock_guard lock(mutex_);
    if (lost_) {
      return {KV739_E_REFUSED, absl::StrCat("the lease is lost: ", *lost_,
                                            "; open a new lease")};
    }
    if (!putting_.insert(put.key).second) {
      return {
          KV739_E_INVALID,
          "an earlier put of this key with this lease is still in progress"};
    }
  }
  put.options.Set(kv::Option::kTtl, ttl_ms_);
  put.options.Set(kv::Option::kLease);
  const auto operation = std::make_shared<BackgroundOperation>(
      std::move(put), client_->DeadlineIn(timeout_ms),
      [self = shared_from_this(), sent = client_->Time(),
       done = std::move(done)](Operation& ended) mutable {
        self->OnPut(ended, sent);
        done(ended);
      });
  operation->background = false;  // the program has asked for it
  SubmitOrFinish(client_.get(), operation);
  return {};
}

void Lease::OnPut(const Operation& put, Instant sent) {
  const std::string name = put.CallersKey();
  {
    const std::lock_guard lock(mutex_);
    putting_.erase(name);
    if (!put.result.ok()) return;
    if (!closed_) return Keep(name, put.result.version, sent);
  }
  SendInBackground(client_.get(), ReleaseOf(name, put.result.version),
                   client_->DeadlineIn(0), [](Operation&) {});
}

void Lease::Adopt(const std::string& key, kv::Version version, Instant sent) {
  const std::lock_guard lock(mutex_);
  Keep(key, version, sent);
}

void Lease::Keep(const std::string& name, kv::Version version, Instant sent) {
  KeyPtr& key = keys_[name];
  const bool is_new = key == nullptr;
  if (is_new) key = std::make_shared<Key>(Key{.name = name});
  if (is_new || !KV739_PLANTED(J2_lease_keeps_the_first_version)) {
    key->version = version;
  }
  key->sent = sent;
  if (is_new && Renews(*key)) Schedule(key, RenewAt(*key));
}

bool Lease::Detach(const std::string& key) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end()) return false;
  found->second->detached = true;
  found->second->timer.Cancel(client_.get());
  keys_.erase(found);
  return true;
}

// ---- renewals ----

void Lease::Schedule(const KeyPtr& key, Instant when) {
  key->timer.Start(client_.get(), std::min(when, LoseAt(*key)),
                   [self = shared_from_this(), key] {
                     self->OnTimer(key);
                     self->ReportLoss();
                   });
}

void Lease::OnTimer(const KeyPtr& key) {
  std::unique_lock lock(mutex_);
  if (Renews(*key)) LoseIfLate(*key);
  if (!Renews(*key)) return;
  const Instant now = client_->Time();
  if (now < RenewAt(*key)) return Schedule(key, RenewAt(*key));
  // The renewal ends in time to report the loss.
  const Instant deadline = std::min(LoseAt(*key), client_->DeadlineIn(0));
  kv::Request request = RenewalOf(key->name, key->version, ttl_ms_);
  lock.unlock();
  SendInBackground(client_.get(), std::move(request), deadline,
                   [self = shared_from_this(), key, now](Operation& renewal) {
                     self->OnRenewal(key, renewal, now);
                     self->ReportLoss();
                   });
}

void Lease::OnRenewal(const KeyPtr& key, const Operation& renewal,
                      Instant sent) {
  const std::lock_guard lock(mutex_);
  if (!Renews(*key)) return;
  const kv::Result& result = renewal.result;
  last_error_ = result.message;
  if (KV739_PLANTED(J1_failed_renewal_counts) && !result.ok()) {
    key->sent = client_->Time();
  }
  LoseIfLate(*key);
  // The lease's own puts change the version, too.
  const bool is_current =
      renewal.request.options.Get(kv::Option::kIfVersion) == key->version;

  if (result.ok() && is_current) {
    if (result.swapped) {
      key->sent = KV739_PLANTED(J1_lease_counts_from_the_answer)
                      ? client_->Time()
                      : sent;
    } else if (!putting_.contains(key->name)) {
      Lose(DescribeChange(key->name, result.version != 0));
    }
  }
  if (!lost_)
    Schedule(key, std::max(RenewAt(*key), client_->Time() + kRenewalPause));
}

// ---- the end ----

void Lease::LoseIfLate(const Key& key) {
  if (client_->Time() < LoseAt(key)) return;
  KV739_PROBE(client_lease_is_not_renewed_in_time);
  Lose(absl::StrCat(NameOfLeasedKey(key.name), " was not renewed within ",
                    ttl_ms_ * 4 / 5, " ms", last_error_.empty() ? "" : ": ",
                    last_error_));
}

void Lease::Lose(std::string reason) {
  if (lost_) return;
  lost_ = std::move(reason);
  for (const auto& [name, key] : keys_) key->timer.Cancel(client_.get());
}

void Lease::LoseKey(const std::string& key, bool overwritten) {
  {
    const std::lock_guard lock(mutex_);
    Lose(DescribeChange(key, overwritten));
  }
  ReportLoss();
}

void Lease::ReportLoss() {
  Task report;
  {
    const std::lock_guard lock(mutex_);
    if (!lost_ || !on_lost_) return;
    report = [call = std::exchange(on_lost_, nullptr),
              reason = *lost_]() mutable { call(reason); };
  }
  RunAsCallback(client_.get(), [self = shared_from_this(),
                                report = std::move(report)]() mutable {
    self->gate_.Call(report);
  });
}

bool Lease::IsLost() {
  {
    const std::lock_guard lock(mutex_);
    if (client_->closed()) Lose(ClientClosed().message);
    for (const auto& [name, key] : keys_) {
      if (!lost_) LoseIfLate(*key);
    }
    if (!lost_) return false;
  }
  ReportLoss();
  return true;
}

void Lease::Close(Instant deadline, OnClosed done) {
  gate_.Close();
  std::map<std::string, KeyPtr> keys;
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    client_closes_.Cancel(client_.get());
    for (const auto& [name, key] : keys_) key->timer.Cancel(client_.get());
    keys.swap(keys_);
  }
  if (keys.empty()) return done({1});
  const auto deletions = std::make_shared<Deletions>();
  deletions->left = keys.size();
  deletions->done = std::move(done);
  for (const auto& [name, key] : keys) {
    SendInBackground(
        client_.get(), ReleaseOf(name, key->version), deadline,
        [deletions](Operation& ended) { deletions->Add(OutcomeOf(ended)); });
  }
}

}  // namespace kv739::client
