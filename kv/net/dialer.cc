#include "kv/net/dialer.h"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <cstdint>
#include <future>
#include <map>
#include <mutex>
#include <utility>

#include "kv/base/thread.h"

namespace kv739 {
namespace {

using DialClock = std::chrono::steady_clock;

constexpr std::chrono::minutes kDetourLifetime(1);

struct Detours {
  struct Detour {
    std::vector<SocketAddress> addresses;
    DialClock::time_point end;
  };
  std::mutex mutex;
  std::map<std::string, Detour> by_name;
};

Detours& TheDetours() {
  static auto* const detours = new Detours;
  return *detours;
}

// Without addresses, it forgets the detour.
void SetDetour(const std::string& host_port,
               std::vector<SocketAddress> addresses) {
  Detours& detours = TheDetours();
  const DialClock::time_point now = DialClock::now();
  const std::lock_guard lock(detours.mutex);
  std::erase_if(detours.by_name, [&](const auto& one) {
    return one.first == host_port || one.second.end <= now;
  });
  if (addresses.empty()) return;
  detours.by_name[host_port] = {std::move(addresses), now + kDetourLifetime};
}

// A firewall often drops all addresses of one family.
void AlternateFamilies(std::vector<SocketAddress>* addresses) {
  for (auto at = addresses->begin(); addresses->end() - at > 2; ++at) {
    const auto other =
        std::find_if(at + 1, addresses->end(), [&](const SocketAddress& one) {
          return one.storage.ss_family != at->storage.ss_family;
        });
    if (other == addresses->end()) return;
    std::rotate(at + 1, other, other + 1);
  }
}

void AddEvent(const Socket& epoll, const Socket& source, uint32_t events) {
  epoll_event event = {.events = events};
  (void)epoll_ctl(epoll.fd(), EPOLL_CTL_ADD, source.fd(), &event);
}

}  // namespace

Dialer::Dialer(std::string host_port, std::vector<SocketAddress> addresses,
               absl::string_view last)
    : host_port_(std::move(host_port)), addresses_(std::move(addresses)) {
  if (addresses_.size() > 1) {
    usual_ = FormatAddress(addresses_.front().storage);
    const std::vector<SocketAddress> detour = DetourTo(host_port_);
    const std::string first =
        detour.empty() ? usual_ : FormatAddress(detour.front().storage);
    AlternateFamilies(&addresses_);
    std::ranges::stable_sort(addresses_, {}, [&](const SocketAddress& one) {
      const std::string text = FormatAddress(one.storage);
      return std::pair(text == last, text != first);
    });
    attempts_.resize(addresses_.size());
    events_ = Socket(epoll_create1(EPOLL_CLOEXEC));
    timer_ =
        Socket(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK));
    if (events_ && timer_) {
      AddEvent(events_, timer_, EPOLLIN);
    } else {
      error_ = errno;
      addresses_.clear();
    }
  }
  StartNext();
  if (open_ == 0) Finish();
}

void Dialer::StartNext() {
  for (bool started = false; !started && next_ < addresses_.size(); ++next_) {
    const Socket& attempt = attempts_[next_] =
        StartConnecting(addresses_[next_]);
    started = static_cast<bool>(attempt);
    if (!started) error_ = errno;
    if (started) ++open_;
    if (started && events_) AddEvent(events_, attempt, EPOLLOUT);
  }
  if (!timer_) return;
  itimerspec delay = {};
  if (next_ < addresses_.size()) {
    delay.it_value.tv_nsec = std::chrono::nanoseconds(kAttemptDelay).count();
  }
  (void)timerfd_settime(timer_.fd(), 0, &delay, nullptr);
}

bool Dialer::Poll() {
  std::vector<pollfd> waits;
  waits.reserve(next_ + 1);
  for (size_t i = 0; i < next_; ++i) {
    waits.push_back({attempts_[i].fd(), POLLOUT, 0});
  }
  waits.push_back({timer_.fd(), POLLIN, 0});
  if (poll(waits.data(), waits.size(), 0) <= 0) return false;
  bool is_due = waits.back().revents != 0;
  for (size_t i = 0; i < next_; ++i) {
    if (waits[i].revents == 0) continue;
    socklen_t size = sizeof error_;
    (void)getsockopt(waits[i].fd, SOL_SOCKET, SO_ERROR, &error_, &size);
    if (error_ == 0) {
      winner_ = i;
      return true;
    }
    --open_;
    is_due = true;
    if (!events_) break;
    // A forked child may have the socket too, so closing it is not enough.
    (void)epoll_ctl(events_.fd(), EPOLL_CTL_DEL, waits[i].fd, nullptr);
    attempts_[i].Close();
  }
  if (is_due) StartNext();
  return open_ == 0;
}

Socket Dialer::Finish() {
  Socket connected;
  if (winner_ < addresses_.size()) {
    connected = std::move(attempts_[winner_]);
    const auto winner = addresses_.begin() + static_cast<ptrdiff_t>(winner_);
    std::rotate(addresses_.begin(), winner, winner + 1);
    const bool is_detour = events_ &&
                           FormatAddress(addresses_[0].storage) != usual_ &&
                           (open_ > 1 || !DetourTo(host_port_).empty());
    SetDetour(host_port_,
              is_detour ? addresses_ : std::vector<SocketAddress>());
    addresses_.erase(addresses_.begin());
  } else {
    addresses_.clear();
  }
  attempts_ = std::vector<Socket>(1);
  events_.Close();
  timer_.Close();
  return connected;
}

Socket Dialer::Wait(std::chrono::milliseconds timeout) {
  const DialClock::time_point end = DialClock::now() + timeout;
  while (pending() && !Poll()) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(end - DialClock::now());
    if (left.count() <= 0) {
      error_ = ETIMEDOUT;
      break;
    }
    pollfd ready = {fd(), POLLIN | POLLOUT, 0};
    poll(&ready, 1, static_cast<int>(std::min<int64_t>(left.count(), 60'000)));
  }
  return Finish();
}

std::vector<SocketAddress> DetourTo(const std::string& host_port) {
  Detours& detours = TheDetours();
  const std::lock_guard lock(detours.mutex);
  const auto found = detours.by_name.find(host_port);
  if (found == detours.by_name.end() || found->second.end <= DialClock::now()) {
    return {};
  }
  return found->second.addresses;
}

void FindDetours(const std::vector<std::string>& names) {
  const DialClock::time_point end = DialClock::now() + kDetourSearch;
  std::vector<std::future<void>> searches;
  for (const std::string& name : names) {
    if (ResolveHostPort(name, /*numeric_only=*/true).ok()) continue;
    SetDetour(name, {});
    // Nobody waits for a lookup that takes longer.
    std::packaged_task<void()> search([name] {
      auto addresses = ResolveHostPort(name);
      if (!addresses.ok() || addresses->size() < 2) return;
      Dialer(name, *std::move(addresses)).Wait(kDetourSearch);
    });
    searches.push_back(search.get_future());
    StartThread(std::move(search)).detach();
  }
  for (const std::future<void>& search : searches) search.wait_until(end);
}

}  // namespace kv739
