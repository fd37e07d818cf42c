// Reads the TLS files and decides which of their contents are used. The CAs,
// the certificate with its key, and the revocation lists are accepted or
// rejected independently; a rejected part keeps its previous value.
//
// Threads: one at a time for the loader; a TlsState is immutable.
#ifndef KV739_KV_NET_TLS_LOADER_H_
#define KV739_KV_NET_TLS_LOADER_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "kv/net/tls.h"
#include "kv/net/watched_file.h"
#include "kv/net/x509.h"

namespace kv739 {

struct TlsState {
  struct Trust {
    x509::Certificates authorities;
    x509::Store store;
    std::string pem;
  };
  // Empty for a client without a certificate.
  struct Identity {
    x509::Certificates certificates;
    x509::Key key;
    std::string certificate_pem;
    std::string key_pem;
  };

  uint64_t generation = 0;
  Trust trust;
  Identity identity;
  std::vector<x509::Crl> crls;
  // Those of `crls` that are no longer in the file.
  std::vector<x509::Crl> retained_crls;
  // The entries of `crls`, for principals that come without a chain.
  absl::flat_hash_set<std::string> revoked;
  std::vector<std::string> revocation_ids;  // see ListedRevocations()
  std::shared_ptr<SSL_CTX> ssl;
  TlsStatus status;
};

class TlsLoader {
 public:
  TlsLoader(const TlsFiles& files, TlsSide side, TlsHolder holder);

  // The first call fails only if a file cannot be read or parsed, because there
  // is nothing to fall back on. Later calls list such files in the status.
  absl::StatusOr<std::shared_ptr<const TlsState>> Load(bool force);

 private:
  using Trust = TlsState::Trust;
  using Identity = TlsState::Identity;

  // The files' contents. `notes` gets defects that a first load tolerates.
  absl::StatusOr<Trust> ParseTrust(TlsStatus* notes) const;
  absl::StatusOr<Identity> ParseIdentity();
  // From the CA's key. It stays the same for a month, or until the file
  // changes.
  absl::StatusOr<Identity> IssueIdentity();
  absl::StatusOr<std::vector<x509::Crl>> ParseCrls(TlsStatus* notes) const;
  template <typename T>
  absl::StatusOr<std::vector<T>> ItemsOf(const WatchedFile& file,
                                         x509::Parsed<T> parsed,
                                         const char* what,
                                         TlsStatus* notes) const;

  absl::Status SelectFirst(TlsState* next);
  void SelectCrls(TlsState* next) const;
  void SelectTrustAndIdentity(TlsState* next);
  // Whether `identity` may replace the current one under the CAs of `next`.
  absl::Status CheckReplacement(const Identity& identity, const TlsState& next);
  // Whether peers with these CAs accept it, apart from dates and revocation.
  absl::Status CheckUsable(const Identity& identity, const Trust& trust) const;
  // Checks the dates and the revocation lists for each certificate.
  absl::Status CheckValidNow(const x509::Certificates& chain,
                             const std::vector<x509::Crl>& crls);
  void ReviewCrls(TlsState* next) const;
  void ReviewIdentity(TlsState* next);

  const TlsSide side_;
  WatchedFile ca_;
  WatchedFile certificate_;
  WatchedFile key_;
  WatchedFile revoked_;
  const TlsHolder holder_;
  const bool issues_;  // its own certificate
  struct {
    Identity identity;
    std::string from;  // the contents of the CA file
    int64_t unix_time = 0;
  } issued_;
  std::shared_ptr<const TlsState> current_;  // null before the first load
  x509::Certificate first_certificate_;
  // When a certificate that was examined becomes valid or expires.
  int64_t recheck_unix_ = INT64_MAX;
};

}  // namespace kv739

#endif  // KV739_KV_NET_TLS_LOADER_H_
