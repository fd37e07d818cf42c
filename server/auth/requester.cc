#include "server/auth/requester.h"

#include <cstdint>
#include <utility>

#include "kv/base/coding.h"

namespace kv739::server {

std::string EncodeRequester(const Requester& requester) {
  std::string out;
  kv::AppendBytes(&out, requester.from);
  if (requester.caller == nullptr) return out;
  kv::AppendBytes(&out, requester.caller->name);
  kv::AppendBytes(&out, requester.caller->certificate);
  kv::AppendBytes(&out, requester.caller->token);
  kv::AppendVarint(&out, static_cast<uint64_t>(requester.caller->expires_unix));
  for (const Grant& grant : requester.caller->grants) {
    out.push_back(static_cast<char>(grant.role));
    kv::AppendBytes(&out, grant.prefix);
  }
  return out;
}

std::optional<Requester> DecodeRequester(absl::string_view bytes) {
  kv::Reader in(bytes);
  const auto text = [&in](std::string* out) {
    absl::string_view view;
    if (!in.Bytes(&view)) return false;
    *out = std::string(view);
    return true;
  };
  Requester requester;
  if (!text(&requester.from)) return std::nullopt;
  if (in.done()) return requester;
  Principal principal;
  uint64_t expires = 0;
  if (!text(&principal.name) || !text(&principal.certificate) ||
      !text(&principal.token) || !in.Varint(&expires)) {
    return std::nullopt;
  }
  principal.expires_unix = static_cast<int64_t>(expires);
  for (uint8_t role = 0; in.Byte(&role);) {
    Grant& grant = principal.grants.emplace_back();
    grant.role = static_cast<Role>(role);
    if (grant.role > Role::kNode || !text(&grant.prefix)) return std::nullopt;
  }
  requester.caller = std::make_shared<const Principal>(std::move(principal));
  return requester;
}

}  // namespace kv739::server
