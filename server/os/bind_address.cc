#include "server/os/bind_address.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/log/logging.h"
#include "server/os/exit_code.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

// What the user has said, with the server's port where that is missing. "::" is
// more than an address of IPv6, which some hosts do not have.
std::string AsSaid(absl::string_view bind, uint16_t port) {
  if (const auto whole = kv::Address::Parse(bind); whole.ok()) {
    return whole->host == "::" ? absl::StrCat(kEveryAddress, ":", whole->port)
                               : whole->ToString();
  }
  if (bind == "::" || bind == "[::]") bind = kEveryAddress;
  const bool bare =
      absl::StrContains(bind, ':') && !absl::StartsWith(bind, "[");
  return bare ? absl::StrCat("[", bind, "]:", port)
              : absl::StrCat(bind, ":", port);
}

// "localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback", ...
bool IsWordForLoopback(absl::string_view host) {
  const std::string name = absl::AsciiStrToLower(host);
  return absl::StrContains(name, "localhost") || name == "ip6-loopback";
}

bool AllLoopback(const std::vector<SocketAddress>& addresses) {
  return std::all_of(
      addresses.begin(), addresses.end(), [](const SocketAddress& address) {
        return IsLoopback(reinterpret_cast<const sockaddr*>(&address.storage));
      });
}

}  // namespace

bool MeansLoopback(const kv::Address& address) {
  if (IsWordForLoopback(address.host)) return true;
  const auto numeric =
      ResolveHostPort(address.ToString(), /*numeric_only=*/true);
  return numeric.ok() && AllLoopback(*numeric);
}

bool IsHostNameOnLoopback(const kv::Address& address) {
  if (MeansLoopback(address)) return false;
  const auto addresses = ResolveHostPort(address.ToString());
  return addresses.ok() && AllLoopback(*addresses);
}

absl::StatusOr<std::string> ChooseBindAddress(
    const std::string& bind, const kv::Address& self,
    const std::vector<kv::Address>& others) {
  if (bind != kBindByName) return AsSaid(bind, self.port);
  const std::string own = self.ToString();
  const auto addresses = ResolveHostPort(own);
  if (!addresses.ok()) return AsPassing(addresses.status());
  if (!AllLoopback(*addresses)) return own;
  const auto far = std::find_if(
      others.begin(), others.end(), [&self](const kv::Address& other) {
        return other.host != self.host && !IsLocalHost(other.host);
      });
  if (far == others.end()) return own;
  if (MeansLoopback(self)) {
    LogWarn(
        EventType::kServer, "only this host can reach ", own, ", but server ",
        far->ToString(),
        " is on another host; use an address that the other hosts can reach");
    return own;
  }
  LogInfo(EventType::kServer, self.host,
          " resolves to a loopback address, but server ", far->ToString(),
          " is on another host; listening on all addresses (use --bind to "
          "choose one)");
  return absl::StrCat(kEveryAddress, ":", self.port);
}

}  // namespace kv739::server
