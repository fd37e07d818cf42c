// Who is gone, and who merely does not read.
#include "server/net/tcp_options.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "gtest/gtest.h"
#include "server/os/listen_address.h"
#include "server/peer/connect_timeouts.h"

namespace kv739::server {
namespace {

using Sent = AnswerWatch::Sent;

constexpr uint64_t kMilli = 1'000'000;
// Of a clock that has run for a day.
constexpr uint64_t kStart = 86'400'000 * kMilli;

// Looks every half a second for ten, at what `sent` says of each millisecond;
// the millisecond at which the host was given up, or -1.
template <typename F>
int GoneAfter(F sent) {
  AnswerWatch watch;
  for (int at = 0; at <= 10'000; at += 500) {
    if (watch.Gone(sent(at), kStart + static_cast<uint64_t>(at) * kMilli)) {
      return at;
    }
  }
  return -1;
}

Sent At(bool under_way, int last, int answer) {
  return {under_way, static_cast<uint64_t>(last) * kMilli,
          static_cast<uint64_t>(answer) * kMilli};
}

TEST(TcpOptionsTest, KernelsAskWhetherTheOtherHostIsThere) {
  const Socket socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  SetTcpOptions(socket.fd());
  const auto get = [&socket](int level, int option) {
    int value = -1;
    socklen_t size = sizeof value;
    EXPECT_EQ(getsockopt(socket.fd(), level, option, &value, &size), 0);
    return value;
  };
  EXPECT_EQ(get(SOL_SOCKET, SO_KEEPALIVE), 1);
  EXPECT_EQ(get(IPPROTO_TCP, TCP_NODELAY), 1);
  // It is asked twice before it is given up.
  EXPECT_LE(get(IPPROTO_TCP, TCP_KEEPIDLE) + get(IPPROTO_TCP, TCP_KEEPINTVL),
            get(IPPROTO_TCP, TCP_USER_TIMEOUT) / 1000);
}

TEST(ConnectTimeoutsTest, FollowTheRoundTripAndSurviveASlowerPath) {
  ConnectTimeouts timeouts;
  EXPECT_EQ(timeouts.Next(), ConnectTimeouts::kLongest);
  timeouts.Connected(absl::Milliseconds(150));
  EXPECT_EQ(timeouts.Next(), absl::Milliseconds(600));
  timeouts.Connected(absl::Microseconds(100));
  for (uint64_t i = 1; i < ConnectTimeouts::kLongestEvery; ++i) {
    EXPECT_EQ(timeouts.Next(), ConnectTimeouts::kShortest);
  }
  EXPECT_EQ(timeouts.Next(), ConnectTimeouts::kLongest);
}

TEST(AnswerWatchTest, AHostThatIsGoneIsNoticedWithinThreeSeconds) {
  // Sent at 0 and again after 200, 600, 1400, 3000, 6200 ms; the last answer
  // came 4 s before.
  const int gone = GoneAfter([](int at) {
    int last = 0;
    for (const int again : {200, 600, 1400, 3000, 6200}) {
      if (again <= at) last = again;
    }
    return At(true, at - last, at + 4000);
  });
  EXPECT_EQ(gone, 2500);
}

TEST(AnswerWatchTest, WhoHasNoRoomStillAnswers) {
  // Each time that it is sent again there is an answer a millisecond later.
  EXPECT_EQ(GoneAfter([](int at) {
              int last = 0;
              for (const int again : {200, 600, 1400, 3000, 6200}) {
                if (again < at) last = again;
              }
              return At(true, at - last, at - last - (last > 0 ? 1 : 0));
            }),
            -1);
  // Or nothing is sent at all, until there is room.
  EXPECT_EQ(GoneAfter([](int at) { return At(false, at, at); }), -1);
}

TEST(AnswerWatchTest, ABusyConnectionHasSomethingUnderWayAtEachLook) {
  EXPECT_EQ(GoneAfter([](int) { return At(true, 0, 1); }), -1);
  // Of a far host.
  EXPECT_EQ(GoneAfter([](int) { return At(true, 0, 300); }), -1);
}

TEST(AnswerWatchTest, AfterAnOutageItBeginsAnew) {
  // No answer for 2 s, one, and none again.
  EXPECT_EQ(GoneAfter([](int at) {
              return at < 2200 ? At(true, 0, at + 100) : At(true, 0, at - 2200);
            }),
            5000);
}

}  // namespace
}  // namespace kv739::server
