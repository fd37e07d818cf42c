// Certificates for servers and users of a cluster, signed by a CA of its own.
// Texts in PEM; files are the caller's.
#ifndef KV739_KV_NET_CERTIFICATES_H_
#define KV739_KV_NET_CERTIFICATES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/net/principal.h"

namespace kv739::pki {

struct KeyPair {
  std::string certificate;
  std::string key;
};

struct CertificateWish {
  std::string name;
  // By which a server is reached: names and addresses. None: a user's.
  std::vector<std::string> hosts;
  std::vector<Grant> grants;
  int days = 0;
  int days_before = 0;  // it is valid that long before its issue, too
};

struct CertificateInfo {
  std::string pem;
  std::string public_key;  // DER
  bool is_ca = false;
  int days = 0;  // the length of its validity period, at least 1
  int64_t expires_unix = 0;
};

// Every certificate of a PEM text, in order.
std::vector<CertificateInfo> ParseCertificates(const std::string& pem);
// The CA certificates of `bundle` that lead from the first certificate of
// `certificate` to its root, its issuer first. Empty if none of them signed it.
std::vector<CertificateInfo> IssuersOf(const std::string& certificate,
                                       const std::string& bundle);

// A name of at most 64 characters, the limit of a common name. A longer one is
// cut and gets a hash of the whole, so that different names stay different.
std::string CommonNameOf(const std::string& name);

// Whether a certificate can name it: a host name or an IP address.
bool IsHost(const std::string& host);

absl::StatusOr<KeyPair> MakeCa(const std::string& name, int days);

// In what follows, `ca.certificate` may be a bundle: the certificate that
// matches `ca.key` signs. INVALID_ARGUMENT if there is none.

// That certificate and its issuers.
absl::StatusOr<std::vector<CertificateInfo>> SigningChain(const KeyPair& ca);
// A certificate is followed by the intermediate CAs that peers need to verify
// it. INVALID_ARGUMENT: a host is neither a name nor an address.
absl::StatusOr<KeyPair> MakeCertificate(const KeyPair& ca,
                                        const CertificateWish& wish);
// A new certificate with the subject, key, names and roles of `certificate`.
// That of another CA is thereby cross-signed.
// The caller must have checked that it trusts `certificate`.
absl::StatusOr<std::string> Renew(const KeyPair& ca,
                                  const std::string& certificate, int days);

// `lists` holds the revocation lists of any number of CAs, or none. Returns
// them with `certificate`, unless it is empty, added to the list of `ca`.
// That list is created if it is missing, and its nextUpdate is the CA's expiry.
// FAILED_PRECONDITION: `ca` has not signed the certificate.
absl::StatusOr<std::string> Revoke(const KeyPair& ca, const std::string& lists,
                                   const std::string& certificate);
// Whether one of `lists` names the first certificate of `certificate`.
absl::StatusOr<bool> IsRevoked(const std::string& certificate,
                               const std::string& lists);
// Those of `lists` that a CA of `bundle` has signed.
absl::StatusOr<std::string> ListsSignedBy(const std::string& bundle,
                                          const std::string& lists);

}  // namespace kv739::pki

#endif  // KV739_KV_NET_CERTIFICATES_H_
