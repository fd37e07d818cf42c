// Compiled apart, because the C library's netinet/tcp.h defines a shorter
// tcp_info.
#include "server/net/congestion.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>

namespace kv739::server {

bool IsPathCongested(int fd, bool slightly) {
  // A delayed acknowledgement adds up to 40 ms.
  const uint64_t queueing_micros = slightly ? 10'000 : 50'000;
  tcp_info info = {};
  socklen_t size = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;
  // The kernel keeps the queue of its own interface short, so behind a slow one
  // the data waits in the socket, although the peer has room for it.
  const bool peer_has_room =
      info.tcpi_snd_wnd > (uint64_t{info.tcpi_unacked} + 2) * info.tcpi_snd_mss;
  // A long path has more jitter.
  const uint64_t usual_micros = 2 * uint64_t{info.tcpi_min_rtt};
  return (info.tcpi_notsent_bytes > 0 && peer_has_room) ||
         info.tcpi_rtt > usual_micros + queueing_micros;
}

void ResetOnClose(int fd) {
  const linger at_once = {.l_onoff = 1, .l_linger = 0};
  (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

}  // namespace kv739::server
