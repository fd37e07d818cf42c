// TLS: what one end of a connection presents, and whom it trusts.
#ifndef KV739_KV_NET_TLS_H_
#define KV739_KV_NET_TLS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/net/principal.h"

using SSL = struct ssl_st;
using SSL_CTX = struct ssl_ctx_st;

namespace kv739 {

class TlsLoader;
struct TlsState;

// Paths of PEM files.
struct TlsFiles {
  std::string ca;           // whom to trust, one or several
  std::string certificate;  // ours, and what leads from it to the CA
  std::string key;          // of that
  std::string revoked;      // lists of revoked certificates; "": none
  bool operator==(const TlsFiles&) const = default;
};

// Who a program says it is if it has no certificate, and its CA file has the
// CA's key, as cluster.pem does. It then issues itself a certificate in memory,
// with the role node for a server and admin for a client.
struct TlsHolder {
  std::string name;                // "": it issues none
  std::vector<std::string> hosts;  // of a server
};

// A server's certificate needs the role node and is used at both ends of
// connections.
enum class TlsSide : uint8_t { kClient, kServer };

// The outcome of the last load.
struct TlsStatus {
  // The earliest expiry in the chain of our certificate; 0 without one.
  int64_t expires_unix = 0;
  std::string expiry;  // the same as a sentence that names the certificate
  // Not OK: the certificate in use is expired, revoked or not valid yet.
  absl::Status validity;
  // Why files were not accepted; their previous contents stay in use.
  std::vector<absl::Status> rejected;
  // Defects of what is in use.
  std::vector<std::string> warnings;
};

// The only reader of the TLS files. Every listener and client gets what it has
// accepted, from memory. The rules are in kv/net/tls_loader.h.
//
// Threads: any.
class TlsContext {
 public:
  // Clients may do without a certificate; `key` is then empty, too. Errors name
  // the file: NOT_FOUND, INVALID_ARGUMENT (not PEM; the key of another
  // certificate), PERMISSION_DENIED (unreadable; others may read the key).
  static absl::StatusOr<std::shared_ptr<TlsContext>> Make(
      TlsFiles files, TlsSide side = TlsSide::kClient, TlsHolder holder = {});
  ~TlsContext();

  // Reloads the files that have changed, or all of them with `force`. Returns
  // the first of status().rejected. Does nothing while another thread reloads.
  absl::Status Refresh(bool force = false);
  // For clients: Refresh(), at most twice a second. Does nothing on a server,
  // whose SecurityMonitor reloads the files.
  void RefreshIfDue();
  // Changes whenever different contents are accepted.
  uint64_t generation() const { return generation_.load(); }
  TlsStatus status() const;

  // For a new connection.
  std::shared_ptr<SSL_CTX> ssl() const;
  const TlsFiles& files() const { return files_; }
  // The accepted CAs, certificate and key in PEM.
  TlsFiles texts() const;

  // The x509::RevocationId() of each entry in the lists that a known CA has
  // signed, sorted.
  std::vector<std::string> ListedRevocations() const;
  // These certificates count as revoked from now on, whatever the lists say.
  void AddRevocations(const std::vector<std::string>& sorted_ids);

  // OK, or UNAUTHENTICATED: a certificate of the chain has expired or was
  // revoked, or its CA is no longer trusted.
  absl::Status StillGood(const Principal& principal) const;
  // The same without expiry. Connections between servers outlast the
  // certificates of their handshake, so a renewal causes no election.
  absl::Status CheckNotRevoked(const Principal& principal) const;
  // Whether the certificate that was presented at a handshake has expired or
  // lost its CA since. Its connection should be closed, so that the peer
  // reconnects with its current certificate.
  bool IsStale(const Principal& principal) const;

  // Of a peer that has completed a handshake as a server.
  absl::Status CheckServer(const Principal* principal) const;
  // The same for a certificate in PEM, followed by its intermediate CAs.
  absl::Status CheckServer(absl::string_view pem) const;
  // What a handshake checks of a client's certificate, which intermediate CAs
  // may follow in `pem`. Revocation is left to StillGood(). A `resumed` session
  // lacks them, so those of earlier calls are tried.
  absl::StatusOr<Principal> VerifyClient(absl::string_view pem, bool resumed);

 private:
  struct Intermediates;
  enum class Standing : uint8_t { kGood, kUntrusted, kRevoked, kIssuerRevoked };

  TlsContext(TlsFiles files, TlsSide side, TlsHolder holder);
  std::shared_ptr<const TlsState> state() const;
  Standing StandingOf(const Principal& principal) const;
  Standing Examine(const VerifiedChain& presented) const;

  const TlsFiles files_;
  const TlsSide side_;
  std::atomic<bool> loading_{false};  // the thread that set it owns loader_
  const std::unique_ptr<TlsLoader> loader_;
  std::atomic<int64_t> refresh_due_ms_{0};
  std::atomic<uint64_t> generation_{0};  // of state_
  // Changes with state_ and with revocations_.
  std::atomic<uint64_t> standing_epoch_{0};
  mutable std::mutex mutex_;  // guards what follows
  std::shared_ptr<const TlsState> state_;
  std::vector<std::string> revocations_;
  const std::unique_ptr<Intermediates> intermediates_;
};

// Who the other end is, once the handshake is over: OK and null when it has
// shown nothing.
absl::StatusOr<std::shared_ptr<const Principal>> PrincipalOf(const SSL* ssl);
// Of a certificate in PEM that somebody else has checked.
absl::StatusOr<Principal> ReadPrincipal(absl::string_view pem);
// SHA-256: tokens are random, so nothing slower is needed.
std::string HashToken(absl::string_view text);
// Why the last call of OpenSSL on this thread failed, in a few words.
std::string TlsError();

}  // namespace kv739

#endif  // KV739_KV_NET_TLS_H_
