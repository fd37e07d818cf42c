#include "server/auth/access_setup.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/os/exit_code.h"

namespace kv739::server {

absl::StatusOr<std::shared_ptr<Access>> MakeAccess(absl::string_view mode,
                                                   const TlsFiles& files,
                                                   bool kernel_tls,
                                                   Access::GetMap map) {
  if (mode == "off") return std::make_shared<Access>();
  if (files.certificate.empty()) {
    return WithExit(
        absl::InvalidArgumentError(absl::StrCat(
            "tls.mode is ", mode, ", which needs tls.certificate and tls.key")),
        kExitUsage);
  }
  auto tls = TlsContext::Make(files, TlsSide::kServer);
  if (!tls.ok()) return WithExit(tls.status(), kExitUsage);
  return std::make_shared<Access>(
      mode == "allow" ? TlsMode::kAllow : TlsMode::kRequire, *std::move(tls),
      std::move(map), kernel_tls ? Encrypter::kKernel : Encrypter::kOpenSsl);
}

}  // namespace kv739::server
