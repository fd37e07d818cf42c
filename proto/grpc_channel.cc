#include "proto/grpc_channel.h"

#include <grpcpp/create_channel.h>

#include <algorithm>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "kv/net/dialer.h"
#include "kv/net/socket.h"

namespace kv739 {
namespace {

// A target has one address family, so IPv4 beside IPv6 is written as mapped.
std::string NumericTarget(const std::vector<SocketAddress>& addresses) {
  const auto is_ipv6 = [](const SocketAddress& address) {
    return address.storage.ss_family == AF_INET6;
  };
  const bool ipv6 = std::any_of(addresses.begin(), addresses.end(), is_ipv6);
  std::vector<std::string> texts;
  for (const SocketAddress& address : addresses) {
    const std::string text = FormatAddress(address.storage);
    texts.push_back(
        ipv6 && !is_ipv6(address)
            ? absl::StrCat("[::ffff:", absl::StrReplaceAll(text, {{":", "]:"}}))
            : absl::StrReplaceAll(text, {{"%", "%25"}}));
  }
  return absl::StrCat(ipv6 ? "ipv6:" : "ipv4:", absl::StrJoin(texts, ","));
}

std::string TargetOf(const std::string& address) {
  if (const auto detour = DetourTo(address); !detour.empty()) {
    return NumericTarget(detour);
  }
  auto found = ResolveHostPort(address, /*numeric_only=*/true);
  if (!found.ok() &&
      !NamesInHostsFile(address.substr(0, address.rfind(':'))).empty()) {
    found = ResolveHostPort(address);
  }
  if (found.ok() && !found->empty()) return NumericTarget(*found);
  return absl::StrCat("dns:///", address);
}

}  // namespace

std::shared_ptr<grpc::Channel> OpenChannel(
    const std::string& address,
    const std::shared_ptr<grpc::ChannelCredentials>& credentials,
    grpc::ChannelArguments arguments) {
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  // `kv739 bench --endpoint` also accepts gRPC's own URIs.
  if (absl::StrContains(address, '/')) {
    return grpc::CreateCustomChannel(address, credentials, arguments);
  }
  arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, address);
  return grpc::CreateCustomChannel(TargetOf(address), credentials, arguments);
}

}  // namespace kv739
