#include "server/net/shared_pool.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

// Where credentials are required, all members without them have one holder, so
// that many addresses weigh no more than one.
constexpr char kUnauthenticatedHolder[] = "(unauthenticated)";
// Only so many of a holder's oldest members are compared, because each may cost
// a system call.
constexpr size_t kMaxComparedMembers = 1024;

bool HaveSameCredentials(const Caller& a, const Caller& b) {
  return a == b || (a != nullptr && b != nullptr && a->token == b->token &&
                    a->certificate == b->certificate && a->name == b->name);
}

}  // namespace

absl::Status SharedPool::Place::Claim(const Caller& caller,
                                      bool is_admin_call) {
  if (pool_ == nullptr || (claimed_ && HaveSameCredentials(*claimed_, caller)))
    return absl::OkStatus();
  absl::Status status =
      pool_->Claim(pool_.get_deleter().id, caller, is_admin_call);
  if (status.ok()) claimed_ = caller;
  return status;
}

SharedPool::Place SharedPool::Add(Member member, bool has_room) {
  Poller* const poller = member.poller;
  std::string holder = options_.access->IsFree(nullptr)
                           ? member.address
                           : kUnauthenticatedHolder;
  std::unique_lock lock(mutex_);
  const Close close = !has_room && trials_.size() >= kMaxTrials
                          ? Erase(WeakestTrial())
                          : nullptr;
  const uint64_t id = ++last_id_;
  entries_.emplace(id, Entry{std::move(member)});
  trials_.insert(id);
  ++on_trial_;
  if (has_room) Seat(id, std::move(holder));
  lock.unlock();

  if (close) close();
  if (!has_room) LogFull();
  if (!has_room && poller != nullptr) {
    poller->After(options_.trial_time, [weak = weak_from_this(), id] {
      if (const auto self = weak.lock()) self->EndTrial(id);
    });
  }
  Place place;
  place.pool_ = {this, Place::Leave{shared_from_this(), id}};
  return place;
}

absl::Status SharedPool::Claim(uint64_t id, const Caller& caller,
                               bool is_admin_call) {
  const bool is_known = options_.access->CheckKnown(caller).ok();
  std::unique_lock lock(mutex_);
  const auto found = entries_.find(id);
  if (found == entries_.end()) return absl::OkStatus();  // it is being closed
  Entry& entry = found->second;
  if (caller != nullptr) {
    entry.caller = caller;
    entry.withdrawn_at = absl::InfiniteFuture();
  }
  if (!is_known) return absl::OkStatus();
  std::string holder = caller != nullptr ? caller->name : entry.member.address;
  Close close;
  if (entry.state != State::kSeated && !has_room()) {
    if (caller == nullptr && is_admin_call) holder += " (admin calls)";
    const size_t own = PlacesOf(holder);
    const std::set<uint64_t>* const largest = LargestHolding();
    if (largest == nullptr || largest->size() <= 2 * own ||
        KV739_PLANTED(O9_full_pool_rejects_everybody)) {
      entry.state = State::kRejected;
      return absl::ResourceExhaustedError(
          absl::StrCat("this server is at its limit of ", options_.members,
                       ", and \"", holder, "\" has ", own,
                       " of them; close unused ones, or ", options_.remedy));
    }
    close = Erase(LongestIdle(*largest).second);
  }
  Seat(id, std::move(holder));
  lock.unlock();
  if (close) close();
  return absl::OkStatus();
}

void SharedPool::Remove(uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (entries_.contains(id)) Erase(id);
}

void SharedPool::EndTrial(uint64_t id) {
  std::unique_lock lock(mutex_);
  if (!trials_.contains(id)) return;
  const Close close = Erase(id);
  lock.unlock();
  close();
}

bool SharedPool::CloseIdle() {
  std::unique_lock lock(mutex_);
  const std::set<uint64_t>* const largest = LargestHolding();
  if (largest == nullptr) return false;
  const auto [idleness, id] = LongestIdle(*largest);
  if (idleness.first == Activity::kAwaitsServer) return false;
  const Close close = Erase(id);
  lock.unlock();
  close();
  return true;
}

void SharedPool::CloseWithdrawn(absl::Time now) {
  if (options_.access->tls() == nullptr) return;
  std::vector<std::pair<uint64_t, Caller>> callers;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, entry] : entries_) {
      callers.emplace_back(id, entry.caller);
    }
  }
  for (const auto& [id, caller] : callers) {
    if (!options_.access->IsWithdrawn(caller)) continue;
    std::unique_lock lock(mutex_);
    const auto found = entries_.find(id);
    if (found == entries_.end() || found->second.caller != caller) continue;
    absl::Time& since = found->second.withdrawn_at;
    since = std::min(since, now);
    if (now - since < options_.withdrawn_time) continue;
    const Close close = Erase(id);
    lock.unlock();
    close();
  }
}

std::vector<SharedPool::Share> SharedPool::Largest(size_t count) const {
  std::vector<Share> shares;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [holder, ids] : holdings_) {
      shares.push_back({holder, ids.size()});
    }
  }
  std::ranges::sort(shares, std::greater(), &Share::places);
  if (shares.size() > count) shares.resize(count);
  return shares;
}

void SharedPool::LogFull() {
  uint64_t left_out = 0;
  if (!LogEnabled(LogLevel::kWarn) || !full_log_.Admit(&left_out)) return;
  LogRecord record;
  record.Add(EventType::kServer, "too many ", options_.members);
  for (const Share& share : Largest(1)) {
    record.Add(": \"", share.holder, "\" has the most, ", share.places, " of ",
               seated_.load());
  }
  record.Add("; ", options_.remedy).Write(LogLevel::kWarn, left_out);
}

void SharedPool::Seat(uint64_t id, std::string holder) {
  Unlink(id);
  Entry& entry = entries_.at(id);
  entry.state = State::kSeated;
  entry.holder = std::move(holder);
  holdings_[entry.holder].insert(id);
  ++seated_;
  if (entry.member.overflows) ++overflowing_;
}

void SharedPool::Unlink(uint64_t id) {
  const Entry& entry = entries_.at(id);
  if (entry.state != State::kSeated) {
    trials_.erase(id);
    --on_trial_;
    return;
  }
  const auto holding = holdings_.find(entry.holder);
  holding->second.erase(id);
  if (holding->second.empty()) holdings_.erase(holding);
  --seated_;
  if (entry.member.overflows) --overflowing_;
}

SharedPool::Close SharedPool::Erase(uint64_t id) {
  if (trials_.contains(id)) ++rejected_;
  Unlink(id);
  return std::move(entries_.extract(id).mapped().member.close);
}

size_t SharedPool::PlacesOf(const std::string& holder) const {
  const auto found = holdings_.find(holder);
  return found == holdings_.end() ? 0 : found->second.size();
}

const std::set<uint64_t>* SharedPool::LargestHolding() const {
  const auto largest = std::ranges::max_element(
      holdings_, {}, [](const auto& one) { return one.second.size(); });
  return largest == holdings_.end() ? nullptr : &largest->second;
}

std::pair<SharedPool::Idleness, uint64_t> SharedPool::LongestIdle(
    const std::set<uint64_t>& ids) const {
  std::pair<Idleness, uint64_t> longest;
  size_t compared = 0;
  for (const uint64_t id : ids) {
    const Idleness idleness = entries_.at(id).member.idle();
    if (compared == 0 || idleness > longest.first) longest = {idleness, id};
    if (++compared == kMaxComparedMembers) break;
  }
  return longest;
}

// A flood of connections must not end the trials of other callers. So this is
// one that is rejected already, or else the oldest of the busiest address.
uint64_t SharedPool::WeakestTrial() const {
  return *std::ranges::max_element(trials_, {}, [this](uint64_t id) {
    const Entry& entry = entries_.at(id);
    return std::pair(entry.state == State::kRejected,
                     std::ranges::count_if(trials_, [&](uint64_t other) {
                       return entries_.at(other).member.address ==
                              entry.member.address;
                     }));
  });
}

}  // namespace kv739::server
