#include "server/join/inquiries.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <thread>

#include "server/base/clock.h"

namespace kv739::server {
namespace {

// Servers of one host start together, and share its cores.
constexpr size_t kUsualConcurrency = 4;
// For servers that probably do not respond, which costs only time.
constexpr size_t kMaxConcurrency = 32;
// Pods begin with it: they often have little CPU, and a TLS handshake that
// times out is wasted.
constexpr absl::Duration kMaxInquireTimeout = absl::Seconds(5);
constexpr absl::Duration kReplyLifetimePerServer = absl::Milliseconds(500);

}  // namespace

Inquiries::Inquiries(const MembershipConfig& config,
                     const ServerQuestions& questions)
    : config_(config), questions_(questions) {
  for (const kv::ServerLine& line : config.cluster.servers) {
    if (line.address == config.listen) {
      first_ = asked_.size();
    } else {
      asked_.push_back({line.address, absl::UnavailableError("not asked")});
    }
  }
  attempts_.resize(
      asked_.size(),
      {.timeout = config.discovery ? kMaxInquireTimeout : kInquireTimeout});
}

void Inquiries::AskSome() {
  const size_t count = asked_.size();
  const absl::Time expired =
      MonotonicTime() -
      (count - std::min(count, kUsualConcurrency)) * kReplyLifetimePerServer;
  due_.clear();
  for (size_t n = 0; n < count; ++n) {
    const size_t i = (first_ + n) % count;
    if (!asked_[i].reply.ok() || attempts_[i].at <= expired) due_.push_back(i);
  }
  std::ranges::stable_sort(due_, {},
                           [this](size_t i) { return attempts_[i].at; });
  Ask(kUsualConcurrency, kFailuresPerRound);
}

bool Inquiries::AskSkipped() {
  if (due_.empty()) return false;
  Ask(kMaxConcurrency, SIZE_MAX);
  return true;
}

void Inquiries::Ask(size_t concurrency, size_t max_failures) {
  std::atomic<size_t> next = 0;
  std::atomic<size_t> failures = 0;
  const auto work = [&] {
    while (failures < max_failures && !IsCancelled(config_)) {
      const size_t n = next++;
      if (n >= due_.size()) return;
      Asked& other = asked_[due_[n]];
      Attempt& attempt = attempts_[due_[n]];
      other.reply =
          questions_.inquire(other.server, config_.listen, attempt.timeout);
      attempt.at = MonotonicTime();
      if (!other.reply.ok()) ++failures;
      if (absl::IsDeadlineExceeded(other.reply.status())) {
        attempt.timeout = std::min(2 * attempt.timeout, kMaxInquireTimeout);
      }
    }
  };
  std::vector<std::thread> threads(std::min(due_.size(), concurrency));
  for (std::thread& thread : threads) thread = std::thread(work);
  for (std::thread& thread : threads) thread.join();
  const auto done = static_cast<ptrdiff_t>(std::min(next.load(), due_.size()));
  due_.erase(due_.begin(), due_.begin() + done);
}

}  // namespace kv739::server
