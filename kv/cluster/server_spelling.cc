#include "kv/cluster/server_spelling.h"

#include <set>
#include <string>

#include "absl/algorithm/container.h"
#include "kv/net/socket.h"

namespace kv739::kv {
namespace {

std::set<std::string> NumericSpellings(const Address& name) {
  std::set<std::string> spellings;
  if (const auto addresses = ResolveHostPort(name.ToString()); addresses.ok()) {
    for (const SocketAddress& address : *addresses) {
      spellings.insert(FormatAddress(address.storage));
    }
  }
  return spellings;
}

}  // namespace

std::optional<Address> FindSpelling(const Address& name,
                                    absl::Span<const Address> known) {
  if (absl::c_linear_search(known, name)) return name;
  const std::set<std::string> wanted = NumericSpellings(name);
  std::optional<Address> found;
  for (const Address& other : known) {
    if (wanted.empty() || other.port != name.port || other == found ||
        absl::c_none_of(NumericSpellings(other), [&](const std::string& one) {
          return wanted.contains(one);
        })) {
      continue;
    }
    if (found) return std::nullopt;
    found = other;
  }
  return found;
}

}  // namespace kv739::kv
