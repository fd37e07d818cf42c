// Connects to whichever address of a name accepts first, as in RFC 8305. The
// next attempt begins when the last one has failed or after kAttemptDelay, and
// the earlier ones continue. So a dead address costs only that delay.
//
// A Dialer never blocks and has no timeout; destroying it ends all attempts.
// One thread at a time may use it. The functions are thread-safe.
#ifndef KV739_KV_NET_DIALER_H_
#define KV739_KV_NET_DIALER_H_

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/net/socket.h"

namespace kv739 {

class Dialer {
 public:
  static constexpr std::chrono::milliseconds kAttemptDelay{150};

  Dialer() = default;  // has ended
  // Begins the first attempt. `host_port` is the name that has the addresses.
  // The address `last`, as FormatAddress() writes it, is tried after the
  // others.
  Dialer(std::string host_port, std::vector<SocketAddress> addresses,
         absl::string_view last = "");

  // False after Finish(), or if all attempts have failed at once.
  bool pending() const { return fd() >= 0; }
  // While it is pending, call Poll() whenever this descriptor is readable or
  // writable. Stop watching it before Finish().
  int fd() const { return events_ ? events_.fd() : attempts_[0].fd(); }
  // Returns true when an attempt has succeeded, or all have failed.
  bool Poll();
  // Returns the connection. If there is none, error() is the last errno.
  Socket Finish();
  // Poll() and Finish() for a caller that may block.
  Socket Wait(std::chrono::milliseconds timeout);

  int error() const { return error_; }
  // After Finish(), the addresses that are left if the connection is useless.
  const std::vector<SocketAddress>& others() const { return addresses_; }

 private:
  void StartNext();

  std::string host_port_;
  std::vector<SocketAddress> addresses_;
  std::string usual_;  // the address that the resolver has put first
  std::vector<Socket> attempts_ = std::vector<Socket>(1);  // by address
  size_t next_ = 0;
  size_t open_ = 0;  // attempts that have not failed
  size_t winner_ = SIZE_MAX;
  int error_ = EHOSTUNREACH;
  Socket events_;  // with several addresses, an epoll of the attempts and timer
  Socket timer_;
};

// If a Dialer has found in the last minute that the name's first address is
// silent, returns its addresses with the working one first. Otherwise none.
std::vector<SocketAddress> DetourTo(const std::string& host_port);

// Resolves and dials the names concurrently, so that DetourTo() knows them.
// Blocks for up to kDetourSearch.
inline constexpr auto kDetourSearch = 4 * Dialer::kAttemptDelay;
void FindDetours(const std::vector<std::string>& names);

}  // namespace kv739

#endif  // KV739_KV_NET_DIALER_H_
