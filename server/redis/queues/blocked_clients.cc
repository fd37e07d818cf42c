#include "server/redis/queues/blocked_clients.h"

#include <algorithm>

#include "kv/collection/root.h"
#include "kv/request/feed.h"

namespace kv739::redis {
namespace {

constexpr absl::Duration kPauseAfterFailedWait = absl::Milliseconds(200);

// How many clients a key in this state may satisfy.
uint64_t ClientsToWake(const kv::Result& state) {
  const std::optional<kv::RootHeader> root = kv::ReadRootHeader(state.value);
  const bool is_popped = root && (root->type == kv::ValueType::kList ||
                                  root->type == kv::ValueType::kSortedSet);
  return is_popped ? root->size : UINT64_MAX;
}

}  // namespace

void BlockedClients::SetTrying(Wait& client, bool trying) {
  for (const Attempt::Key& one : client.keys) {
    keys_[one.key].trying += trying ? 1 : -1;
  }
}

void BlockedClients::Park(Ticket ticket, Wait wait) {
  const auto [client, is_new] = clients_.try_emplace(ticket);
  if (!is_new) SetTrying(client->second, false);
  const std::vector<Attempt::Key> keys = wait.keys;
  deadlines_.emplace(wait.deadline, ticket);
  client->second = std::move(wait);
  for (const auto& [key, version] : keys) {
    keys_[key].clients[ticket] = version;
    // The request may wait for the change after the one that this client needs.
    const auto request = requests_.find(key);
    if (request != requests_.end() && request->second.version > version) {
      requests_.erase(request);
    }
  }
  for (const Attempt::Key& one : keys) Await(one.key);
  ScheduleTimeouts();
}

void BlockedClients::Leave(Ticket ticket) {
  auto client = clients_.extract(ticket);
  if (!client) return;
  Wait& wait = client.mapped();
  if (!wait.wake) SetTrying(wait, false);
  deadlines_.erase({wait.deadline, ticket});
  for (const Attempt::Key& one : wait.keys) {
    const auto queue = keys_.find(one.key);
    if (queue == keys_.end()) continue;  // it is named twice
    queue->second.clients.erase(ticket);
    queue->second.clients.empty() ? keys_.erase(queue) : Await(one.key);
  }
}

void BlockedClients::Wake(Ticket ticket, bool timed_out) {
  const auto client = clients_.find(ticket);
  if (client == clients_.end() || !client->second.wake) return;
  deadlines_.erase({client->second.deadline, ticket});
  SetTrying(client->second, true);
  std::exchange(client->second.wake, nullptr)(timed_out);
}

// While clients try, their attempts show what the key holds.
void BlockedClients::Await(const std::string& key) {
  const auto queue = keys_.find(key);
  if (queue == keys_.end() || queue->second.trying > 0 ||
      requests_.contains(key)) {
    return;
  }
  kv::Version version = UINT64_MAX;
  for (const auto& [ticket, seen] : queue->second.clients) {
    version = std::min(version, seen);
    if (version == 0) break;
  }
  const Request started{++last_request_, version};
  requests_[key] = started;
  kv::Request request{{kv::Action::kAwait, key}};
  request.SetBody(kv::AwaitedVersion{version});
  request.wait_ms = kv::kMaxFeedWaitMs;
  request.extension = kv::Extend();
  server::Sender sender =
      clients_.at(queue->second.clients.begin()->first).identity->sender;
  sender.watches = true;
  const auto done = [this, key, id = started.id](const kv::Result& result) {
    const auto current = requests_.find(key);
    if (current == requests_.end() || current->second.id != id) return;
    requests_.erase(current);
    OnChange(key, result);
  };
  backend_->Execute(
      sender, std::move(request), absl::Milliseconds(2 * kv::kMaxFeedWaitMs),
      [this, done](const kv::Result& result) {
        if (result.ok()) return done(result);
        backend_->After(kPauseAfterFailedWait, [done] { done({}); });
      });
}

// Without a change the first client tries, for errors and for held elements.
void BlockedClients::OnChange(const std::string& key,
                              const kv::Result& result) {
  const auto queue = keys_.find(key);
  if (queue == keys_.end() || queue->second.trying > 0) return;
  std::vector<Ticket> woken;
  const uint64_t most = ClientsToWake(result);
  for (const auto& [ticket, seen] : queue->second.clients) {
    if (woken.size() == most) break;
    if (seen != result.version) woken.push_back(ticket);
  }
  if (woken.empty()) woken = {queue->second.clients.begin()->first};
  for (const Ticket ticket : woken) Wake(ticket, /*timed_out=*/false);
}

void BlockedClients::ScheduleTimeouts() {
  if (deadlines_.empty() || deadlines_.begin()->first >= timer_at_) return;
  // Timers cannot be cancelled, so none is far away.
  const absl::Duration now = backend_->MonotonicTime();
  timer_at_ = std::min(deadlines_.begin()->first, now + absl::Seconds(1));
  backend_->After(timer_at_ - now, [this, at = timer_at_] {
    if (at != timer_at_) return;
    timer_at_ = absl::InfiniteDuration();
    while (!deadlines_.empty() && deadlines_.begin()->first <= at) {
      Wake(deadlines_.begin()->second, /*timed_out=*/true);
    }
    ScheduleTimeouts();
  });
}

}  // namespace kv739::redis
