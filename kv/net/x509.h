// Certificates, keys and revocation lists in memory: parsing and verification
// with OpenSSL. Nothing here reads a file or a terminal.
//
// Threads: any; the objects do not change after they are parsed.
#ifndef KV739_KV_NET_X509_H_
#define KV739_KV_NET_X509_H_

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/net/principal.h"

namespace kv739::x509 {

using Certificate = std::shared_ptr<X509>;
// In a chain, each certificate is followed by its issuer.
using Certificates = std::vector<Certificate>;
using Crl = std::shared_ptr<X509_CRL>;
using Key = std::shared_ptr<EVP_PKEY>;
using Store = std::shared_ptr<X509_STORE>;

template <typename T>
struct Parsed {
  std::vector<T> items;
  bool truncated = false;  // a malformed or incomplete block follows them
};

// PEM blocks of other types are skipped.
Parsed<Certificate> ParseCertificates(absl::string_view pem,
                                      size_t limit = SIZE_MAX);
Parsed<Crl> ParseCrls(absl::string_view pem);
// Whether it has a private key, intact or not.
bool HasKey(absl::string_view pem);
// INVALID_ARGUMENT: there is no key, or it needs a pass phrase.
absl::StatusOr<Key> ParseKey(absl::string_view pem);

std::string ToPem(const Certificates& certificates);
std::string ToPem(const Key& key);

// The common name, or else the whole distinguished name.
std::string NameOf(const X509_NAME* name);
// Never empty, because callers are told apart by it: without a subject it is
// the first alternative name, or the serial number.
std::string NameOf(const Certificate& certificate);
// False if `previous` names hosts, and `next` is valid for none of them.
bool KeepsAHost(const Certificate& next, const Certificate& previous);
int64_t NotBefore(const Certificate& certificate);  // in Unix seconds
int64_t NotAfter(const Certificate& certificate);
// The certificate that expires first. `chain` is not empty.
const Certificate& FirstToExpire(const Certificates& chain);
Principal WithoutRoles(const Certificate& certificate);
// UNAUTHENTICATED: a role is malformed.
absl::StatusOr<Principal> PrincipalOf(const Certificate& certificate);

Store MakeStore(const Certificates& authorities);

enum class Purpose : uint8_t { kAny, kClient, kServer };
enum class Dates : uint8_t { kCheck, kIgnore };

// The chain from the first of `presented` to a root in `store`; the others may
// be intermediate CAs. UNAUTHENTICATED has OpenSSL's reason.
absl::StatusOr<Certificates> BuildChain(const Store& store,
                                        const Certificates& presented,
                                        Purpose purpose, Dates dates);

bool IsSignedBy(const Crl& crl, const Certificate& issuer);
// Of two lists of one CA: `next` has all entries of `previous`, or is newer.
bool Supersedes(const Crl& next, const Crl& previous);
// The first certificate of `chain` that its issuer has revoked, or null.
Certificate FindRevoked(const Certificates& chain,
                        const std::vector<Crl>& crls);
// The entries of `crl`, in the form of Principal::certificate.
std::vector<std::string> EntriesOf(const Crl& crl);

// How a cluster stores a revocation: a hash of the issuer's public key and the
// serial number. The issuer's name would not do, as a successor may share it.
inline constexpr size_t kRevocationIdBytes = 16;
std::string RevocationId(const Certificate& certificate,
                         const Certificate& issuer);
// Another one, of the certificate's own key alone. It covers all renewals.
std::string KeyRevocationId(const Certificate& certificate);
// Those of the entries of `crl`, which `issuer` has signed.
std::vector<std::string> RevocationIds(const Crl& crl,
                                       const Certificate& issuer);

}  // namespace kv739::x509

#endif  // KV739_KV_NET_X509_H_
