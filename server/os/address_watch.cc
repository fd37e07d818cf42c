#include "server/os/address_watch.h"

#include <netinet/in.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "kv/base/thread.h"
#include "kv/net/socket.h"
#include "server/os/listen_address.h"

namespace kv739::server {
namespace {

// The addresses of a name that could be listened on now. An IPv6 address that
// is still tentative belongs to an interface, but cannot be bound.
std::vector<std::string> UsableAddressesOf(
    const std::string& host_port, const std::vector<std::string>& listening) {
  std::vector<std::string> usable;
  for (const SocketAddress& address :
       ResolveHostPort(host_port).value_or(std::vector<SocketAddress>())) {
    Socket socket;
    sockaddr_storage bound = {};
    SocketAddress any_port = address;
    // IPv6 has its port at the same place.
    reinterpret_cast<sockaddr_in*>(&any_port.storage)->sin_port = 0;
    std::string text = FormatAddress(address.storage);
    if (std::ranges::contains(listening, text) ||
        TryListen(any_port, /*alone=*/false, &socket, &bound) == 0) {
      usable.push_back(std::move(text));
    }
  }
  return usable;
}

}  // namespace

AddressWatch::AddressWatch(std::string bind, std::vector<std::string> listening)
    : bind_(std::move(bind)),
      listening_(std::move(listening)),
      next_lookup_(ResolveHostPort(bind_, /*numeric_only=*/true).ok()
                       ? absl::InfiniteFuture()
                       : absl::InfinitePast()) {}

const AddressWatch::Change& AddressWatch::Look(absl::Time now) {
  if (!lookup_.valid()) {
    if (now < next_lookup_) return change_;
    next_lookup_ = now + kInterval;
    std::packaged_task<std::vector<std::string>()> lookup(
        [bind = bind_, listening = listening_] {
          return UsableAddressesOf(bind, listening);
        });
    lookup_ = lookup.get_future();
    StartThread(std::move(lookup)).detach();
  }
  if (lookup_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return change_;
  }
  std::vector<std::string> gained = lookup_.get();
  const size_t kept = std::erase_if(gained, [this](const std::string& address) {
    return std::ranges::contains(listening_, address);
  });
  if (change_.gained.empty()) change_.since = now;
  change_.gained = gained.empty() ? "" : gained.front();
  change_.replaces = kept == 0;
  return change_;
}

}  // namespace kv739::server
