#include "kv/cluster/bare_host.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "kv/net/socket.h"

namespace kv739::kv {
namespace {

bool LooksLikeFileName(absl::string_view text) {
  constexpr absl::string_view kEndings[] = {
      "cfg", "conf", "config", "ini", "json", "toml", "txt", "yaml", "yml"};
  // Without a dot this is the whole text, such as "config".
  const absl::string_view ending = text.substr(text.rfind('.') + 1);
  return absl::c_linear_search(kEndings, ending);
}

}  // namespace

absl::StatusOr<Address> ParseClientAddress(absl::string_view text, bool alone) {
  absl::StatusOr<Address> as_given = Address::Parse(text);
  if (as_given.ok() || LooksLikeFileName(text)) return as_given;
  absl::StatusOr<Address> address =
      Address::Parse(absl::StrCat(text, ":", kSinglePort));
  if (!address.ok()) return as_given;
  if (alone && !ResolveHostPort(address->ToString()).ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the host name \"", address->host, "\" does not resolve"));
  }
  return address;
}

}  // namespace kv739::kv
