#include "server/auth/requester.h"

#include <cstdint>
#include <utility>

#include "kv/base/layout.h"

namespace kv739::server {
namespace {

// It follows the address, unless the caller has no credentials.
auto PrincipalLayout(auto& p) {
  const auto grant = [](auto& g) {
    return kv::Seq(kv::AtMost(g.role, Role::kNode), g.prefix);
  };
  return kv::Seq(p.name, p.certificate, p.token,
                 kv::AtMost(p.expires_unix, UINT64_MAX),
                 kv::UntilEnd(p.grants, grant));
}

}  // namespace

std::string EncodeRequester(const Requester& requester) {
  std::string out;
  kv::Append(&out, requester.from);
  if (requester.caller) kv::Append(&out, PrincipalLayout(*requester.caller));
  return out;
}

std::optional<Requester> DecodeRequester(absl::string_view bytes) {
  kv::Reader in(bytes);
  Requester requester;
  if (!kv::Read(&in, requester.from)) return std::nullopt;
  if (in.done()) return requester;
  Principal principal;
  if (!kv::Read(&in, PrincipalLayout(principal))) return std::nullopt;
  requester.caller = std::make_shared<const Principal>(std::move(principal));
  return requester;
}

}  // namespace kv739::server
