#include "kv/net/address_resolver.h"

#include <algorithm>
#include <utility>

#include "kv/base/thread.h"
#include "kv/net/address_hints.h"

namespace kv739 {
namespace {

struct AddressHints {
  std::mutex mutex;
  std::map<std::string, std::string> by_name;
};

AddressHints& TheAddressHints() {
  static auto* const hints = new AddressHints;
  return *hints;
}

AddressResolver::Addresses HintedAddresses(const std::string& host_port) {
  AddressHints& hints = TheAddressHints();
  const std::lock_guard lock(hints.mutex);
  const auto hint = hints.by_name.find(host_port);
  if (hint == hints.by_name.end()) return {};
  return ResolveHostPort(hint->second, /*numeric_only=*/true)
      .value_or(AddressResolver::Addresses());
}

}  // namespace

void SetAddressHints(std::map<std::string, std::string> hints) {
  const std::lock_guard lock(TheAddressHints().mutex);
  TheAddressHints().by_name = std::move(hints);
}

AddressResolver::~AddressResolver() { Stop(); }

void AddressResolver::Stop() {
  std::deque<Question> dropped;
  std::unique_lock lock(state_->mutex);
  state_->stopping = true;
  dropped.swap(state_->questions);
  state_->changed.notify_all();
  state_->changed.wait(lock, [this] { return !state_->calling; });
}

void AddressResolver::Resolve(const std::string& host_port, Done done) {
  absl::StatusOr<Addresses> numeric =
      ResolveHostPort(host_port, /*numeric_only=*/true);
  if (numeric.ok()) {
    done(std::move(numeric));
    return;
  }
  Addresses known = HintedAddresses(host_port);
  {
    const std::lock_guard lock(state_->mutex);
    if (state_->stopping) return;
    auto it = state_->found.find(host_port);
    if (it != state_->found.end()) {
      known.insert(known.end(), it->second.begin(), it->second.end());
    }
    std::deque<Question>& questions = state_->questions;
    auto question = std::find_if(
        questions.begin(), questions.end(),
        [&](const Question& q) { return q.host_port == host_port; });
    if (question == questions.end()) {
      if (questions.size() < kMaxNames) {
        questions.push_back({host_port, {}});
        question = questions.end() - 1;
        state_->changed.notify_one();
        if (!std::exchange(state_->running, true)) {
          StartThread([state = state_] { Run(state.get()); }).detach();
        }
      } else if (known.empty()) {
        numeric = absl::ResourceExhaustedError("too many host name lookups");
      }
    }
    if (known.empty() && question != questions.end()) {
      question->askers.push_back(std::move(done));
      return;
    }
  }
  if (known.empty()) {
    done(std::move(numeric));
  } else {
    done(std::move(known));
  }
}

absl::StatusOr<AddressResolver::Addresses> AddressResolver::LookUp(
    const std::string& host_port, State* state) {
  using Clock = std::chrono::steady_clock;
  constexpr Clock::duration kLongestPause = std::chrono::seconds(5);
  const auto known = state->failures.find(host_port);
  const Clock::time_point now = Clock::now();
  const bool has_failed = known != state->failures.end();
  if (has_failed && now < known->second.retry_at) return known->second.status;
  absl::StatusOr<Addresses> answer = ResolveHostPort(host_port);
  if (answer.ok()) {
    state->failures.erase(host_port);
  } else if (has_failed || state->failures.size() < kMaxNames) {
    const Clock::time_point since = has_failed ? known->second.since : now;
    state->failures[host_port] = {
        answer.status(), since,
        now + std::min((now - since) / 4, kLongestPause)};
  }
  return answer;
}

void AddressResolver::Run(State* state) {
  std::unique_lock lock(state->mutex);
  for (;;) {
    state->changed.wait(
        lock, [&] { return state->stopping || !state->questions.empty(); });
    if (state->stopping) return;
    // Others may join its askers meanwhile.
    const std::string host_port = state->questions.front().host_port;
    lock.unlock();
    absl::StatusOr<Addresses> answer = LookUp(host_port, state);
    lock.lock();
    if (state->stopping) return;
    std::vector<Done> askers = std::move(state->questions.front().askers);
    state->questions.pop_front();
    if (answer.ok() &&
        (state->found.contains(host_port) || state->found.size() < kMaxNames)) {
      state->found[host_port] = *answer;
    }
    state->calling = true;
    lock.unlock();
    for (Done& asker : askers) asker(answer);
    askers.clear();
    lock.lock();
    state->calling = false;
    state->changed.notify_all();
  }
}

}  // namespace kv739
