#include "server/net/tcp_options.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace kv739::server {

namespace {

// Fails only for what is no TCP socket.
void Set(int fd, int level, int option, int64_t value) {
  const int number = static_cast<int>(value);
  (void)setsockopt(fd, level, option, &number, sizeof number);
}

}  // namespace

void SetTcpOptions(int fd) {
  Set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  // With few packets in flight, the first retransmissions do not back off, so a
  // connection resumes soon after a short partition. No effect with BBR.
  Set(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1);
  Set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT,
      absl::ToInt64Milliseconds(kMaxUntaken));
  Set(fd, IPPROTO_TCP, TCP_KEEPIDLE, absl::ToInt64Seconds(kAskAfter));
  Set(fd, IPPROTO_TCP, TCP_KEEPINTVL, absl::ToInt64Seconds(kAskAgainAfter));
  Set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

bool AnswerWatch::Gone(int fd, uint64_t now_nanos) {
  constexpr uint64_t kMilli = 1'000'000;
  tcp_info info = {};
  socklen_t size = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;
  return Gone({.under_way = info.tcpi_unacked > 0,
               .last_nanos = info.tcpi_last_data_sent * kMilli,
               .answer_nanos = info.tcpi_last_ack_recv * kMilli},
              now_nanos);
}

bool AnswerWatch::Gone(const Sent& sent, uint64_t now_nanos) {
  if (!sent.under_way || sent.answer_nanos <= sent.last_nanos) {
    waits_since_ = 0;
    return false;
  }
  if (waits_since_ == 0 || now_nanos - sent.answer_nanos > waits_since_) {
    waits_since_ = now_nanos;
  }
  return now_nanos - waits_since_ >=
         static_cast<uint64_t>(absl::ToInt64Nanoseconds(kPatience));
}

}  // namespace kv739::server
