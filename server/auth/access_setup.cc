#include "server/auth/access_setup.h"

#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/net/certificates.h"
#include "server/os/exit_code.h"
#include "server/os/local_address.h"

namespace kv739::server {

absl::StatusOr<std::shared_ptr<Access>> MakeAccess(
    absl::string_view mode, const TlsFiles& files, bool kernel_tls,
    Access::GetMap map, std::vector<std::string> hosts) {
  if (mode == "off") return std::make_shared<Access>();
  absl::c_move(NamesAndAddressesOfThisHost(), std::back_inserter(hosts));
  std::erase_if(hosts, [](const auto& host) { return !pki::IsHost(host); });
  auto tls = TlsContext::Make(files, TlsSide::kServer, {hosts.front(), hosts});
  if (!tls.ok()) return WithExit(tls.status(), kExitUsage);
  return std::make_shared<Access>(
      mode == "allow" ? TlsMode::kAllow : TlsMode::kRequire, *std::move(tls),
      std::move(map), kernel_tls ? Encrypter::kKernel : Encrypter::kOpenSsl);
}

}  // namespace kv739::server
