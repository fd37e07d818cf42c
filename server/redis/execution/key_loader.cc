#include "server/redis/execution/key_loader.h"

#include "server/base/notification.h"
#include "server/redis/execution/direct_reads.h"
#include "server/redis/script/script_batch.h"

namespace kv739::redis {

// A pool's thread reads this much from the replica before the budget knows.
constexpr size_t kMostUnbudgetedBytes = 2 << 20;

// The sources are the replica, the leader's loop on this server, and requests.
// The listener's thread has the attempt during a request, which must not wait
// for a batch that needs a thread.
bool KeyLoader::Load(std::vector<std::string> keys, ScriptRunner& runner) {
  if (NeedsPlace()) return false;  // now its first key is known
  std::erase_if(keys, [this](const std::string& key) {
    return IsPage(key) ? ReadPage(key, /*on_pool=*/true) != nullptr
                       : ReadUndeclaredKey(key);
  });
  if (keys.empty()) return true;
  Backend* const backend = attempt_.backend;
  if (attempt_.terms.led_here && reservation_ && !ExceedsBudget()) {
    const absl::Duration ran = backend->MonotonicTime() - attempt_.counted_at;
    const KeyFetch fetch = MakeFetch(keys, Deadlines::Earliest(batch_) + ran);
    if (auto fetched = FetchKeysHere(backend, fetch, runner)) {
      for (const auto& [key, state] : fetched->states) {
        if (state.value) bytes_ += state.value->bytes();
      }
      return Keep(*std::move(fetched));
    }
  }
  const auto done = std::make_shared<server::Notification>();
  backend->Post([this, keys = std::move(keys), done]() mutable {
    Deadlines::OnScriptTime(&batch_, attempt_.TakeTime());
    Fetch(std::move(keys), false, [done](bool) { done->Notify(); });
    if (reservation_) reservation_->KeepAlive();
  });
  if (!runner.Await(*done)) {
    failed_read_ = {kv::Failure(kv::Code::kClosed, "stopping")};
  }
  return !failed_read_;
}

const KeyState* KeyLoader::ReadPage(const std::string& key, bool on_pool) {
  if (on_pool ? ExceedsBudget() : !MayHold(bytes_)) return nullptr;
  DirectRead read = ReadPageDirectly(attempt_.options, states_, key, on_pool);
  needs_disk_ |= read.needs_disk && attempt_.shared.readers != nullptr;
  if (!read.state) return nullptr;
  bytes_ += read.state->value->bytes();
  states_.reserve(2 * batch_.count);  // growing would hash the long keys again
  return &(states_[key] = *std::move(read.state));
}

// At the leader, a script's first attempt does not reserve the keys that it
// finds on its way.
bool KeyLoader::ReadUndeclaredKey(const std::string& key) {
  if (!reservation_ || reservation_->GroupOf(key) != attempt_.terms.led_here ||
      batch_.conflicts > 0 || ExceedsBudget()) {
    return false;
  }
  DirectRead read = ReadKeyDirectly(attempt_.options, *batch_.identity(), key);
  if (!read.state) return false;
  if (read.state->value) bytes_ += read.state->value->bytes();
  atomic_ = false;
  unconfirmed_.push_back(
      {kv::Comparison::Kind::kVersion, key, read.state->version});
  states_[key] = *std::move(read.state);
  return true;
}

KeyFetch KeyLoader::MakeFetch(std::vector<std::string> keys,
                              absl::Duration deadline) {
  return {.identity = batch_.identity(),
          .keys = std::move(keys),
          .deadline = deadline,
          .roots = &states_,
          .reservation = reservation_,
          .led_here = attempt_.terms.led_here};
}

void KeyLoader::Fetch(std::vector<std::string> keys, bool may_wait,
                      absl::AnyInvocable<void(bool)> done) {
  if (batch_.conflicts > 0 || batch_.MayWrite()) Reserve();
  KeyFetch fetch = MakeFetch(std::move(keys), attempt_.deadline());
  if (may_wait && reservation_ && reservation_->empty()) {
    // At first, the groups are asked at the same time.
    const raft::GroupId group = reservation_->GroupOf(fetch.keys.front());
    const bool is_one_group = absl::c_all_of(fetch.keys, [&](const auto& key) {
      return reservation_->GroupOf(key) == group;
    });
    fetch.waits_at = is_one_group ? fetch.keys.front() : batch_.contended_key;
  }
  if (AnyCall(batch_.current(), [](const Call& c) { return c.needs_values; })) {
    fetch.may_hold = [this, had = bytes_](size_t n) {
      return MayHold(had + n);
    };
  }
  FetchKeys(attempt_.backend, std::move(fetch),
            [this, done = std::move(done)](FetchedKeys fetched) mutable {
              done(Keep(std::move(fetched)));
            });
}

bool KeyLoader::Keep(FetchedKeys fetched) {
  if (!fetched.failure.ok() || fetched.stopped || !fetched.conflict.empty()) {
    failed_read_ = std::move(fetched);
    return false;
  }
  // Pages are of the instant at which their root was read.
  const bool only_pages = absl::c_all_of(
      fetched.states, [](const auto& one) { return IsPage(one.first); });
  atomic_ = atomic_ &&
            (!reservation_ || KV739_PLANTED(Y4_reserved_read_is_trusted)) &&
            (only_pages || (fetched.atomic && states_.empty()));
  if (!states_.empty() || !fetched.atomic)
    attempt_.deadlines.OnProgress(&batch_);
  states_.merge(fetched.states);
  return true;
}

std::vector<std::string> KeyLoader::WithKnown(
    std::vector<std::string> keys) const {
  for (const auto& [known, state] : states_) keys.push_back(known);
  std::erase_if(keys, IsPage);
  absl::c_sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  if (keys.size() > attempt_.options.max_keys()) keys.clear();
  return keys;
}

Reservation& KeyLoader::Reserve() {
  if (reservation_) return *reservation_;
  if (batch_.since_unix_ms == 0) {
    batch_.since_unix_ms = absl::ToUnixMillis(attempt_.backend->WallTime());
  }
  reservation_ = std::make_shared<Reservation>(
      attempt_.backend, attempt_.options, batch_.identity(),
      kv::Extension{.holder = ++attempt_.shared.last_holder,
                    .since_unix_ms = batch_.since_unix_ms});
  return *reservation_;
}

void KeyLoader::SetIdle(bool idle) {
  if (reservation_) reservation_->set_idle(idle);
  if (reservation_ && idle) reservation_->KeepAlive();
}

void KeyLoader::Release() {
  if (reservation_) std::exchange(reservation_, nullptr)->Release();
}

size_t KeyLoader::max_bytes() const {
  return std::max(attempt_.options.max_command_bytes,
                  may_be_large_ ? attempt_.options.transaction_bytes : 0);
}

// For a pool's thread, since the budget belongs to the listener's.
bool KeyLoader::ExceedsBudget() const {
  const ReadBudget::Reservation& memory = batch_.memory;
  return bytes_ >
         kMostUnbudgetedBytes + (memory.exclusive ? max_bytes() : memory.bytes);
}

bool KeyLoader::ReserveMemory(size_t bytes) {
  ReadBudget& budget = *attempt_.shared.services->budget;
  return budget.TryReserve(&batch_.memory, held_bytes() + bytes);
}

bool KeyLoader::MayHold(size_t bytes) {
  bytes_ = bytes;
  return !has_too_much() && ReserveMemory(0);
}

}  // namespace kv739::redis
