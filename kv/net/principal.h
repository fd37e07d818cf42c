// Who somebody is, as a certificate or a token says it, and what he may do.
// Values, no threads.
#ifndef KV739_KV_NET_PRINCIPAL_H_
#define KV739_KV_NET_PRINCIPAL_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace kv739 {

// Each may do what those before it may.
enum class Role : uint8_t {  // the numbers are stored
  kReader = 0,               // reads keys
  kWriter = 1,               // and writes them
  kAdmin = 2,                // and does what operators do
  kNode = 3,                 // a server of the cluster
};
const char* RoleName(Role role);  // "reader", ...
// INVALID_ARGUMENT names the roles that there are.
absl::StatusOr<Role> ParseRole(absl::string_view name);

// A role, for keys that begin with `prefix`. Only readers and writers may have
// one that is not empty.
struct Grant {
  Role role = Role::kReader;
  std::string prefix;
  bool operator==(const Grant&) const = default;
};

// As certificates have it, among the names of their subject: "kv739:admin",
// "kv739:writer?prefix=orders%2F".
std::string GrantUri(const Grant& grant);
// INVALID_ARGUMENT for a URI of ours that is none; NOT_FOUND for others'.
absl::StatusOr<Grant> ParseGrantUri(absl::string_view uri);

// Warnings begin this long before a certificate or a token expires.
inline constexpr absl::Duration kWarnBeforeExpiry = absl::Hours(14 * 24);

// A token is known by this; the text is its owner's alone.
inline constexpr size_t kTokenHashBytes = 32;

struct VerifiedChain;  // opaque outside kv/net/tls.cc

struct Principal {
  std::string name;
  std::vector<Grant> grants;
  // Of a certificate: issuer and serial number, as revocation lists have them.
  std::string certificate;
  int64_t expires_unix = 0;  // 0: never
  std::string token;         // the hash, of who has shown one
  // Of a certificate that this process has verified. `expires_unix` is then the
  // earliest expiry in the chain.
  std::shared_ptr<const VerifiedChain> chain = nullptr;

  // For all keys.
  bool May(Role role) const { return May(role, ""); }
  // For all keys that begin with `prefix`, a whole key among them.
  bool May(Role role, absl::string_view prefix) const;
};

}  // namespace kv739

#endif  // KV739_KV_NET_PRINCIPAL_H_
