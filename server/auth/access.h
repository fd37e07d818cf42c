// Who may do what at this server, and with whom it speaks TLS.
//
// A caller who has not said who he is, on a connection without TLS or without a
// certificate, may do as before unless `require` is set: then he may do
// nothing.
//
// Threads: any.
#ifndef KV739_SERVER_ACCESS_H_
#define KV739_SERVER_ACCESS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/cluster/cluster_map.h"
#include "kv/net/principal.h"
#include "kv/net/stream.h"
#include "kv/net/tls.h"
#include "kv/request/request.h"
#include "server/auth/audit_log.h"
#include "server/auth/requester.h"

namespace kv739::server {

enum class TlsMode : uint8_t {
  kOff,      // no TLS at all
  kAllow,    // both; to others TLS first
  kRequire,  // nothing else
};

// By his roles alone, whether he is still known or not. PERMISSION_DENIED names
// the one that is missing. `by_front_end`: a server has made the request for
// this caller.
absl::Status CheckRoles(const Principal& principal, const kv::Request& request,
                        bool by_front_end = false);
// A step of a backup or a restore. The rules of admin calls apply to it.
inline bool IsAdminRequest(const kv::Request& request) {
  return request.action == kv::Action::kBackup || request.restore != 0;
}

class Access {
 public:
  using GetMap = std::function<std::shared_ptr<const kv::ClusterMap>()>;

  // Everybody may do everything, and there is no TLS.
  Access() = default;
  // `map` has the tokens.
  Access(TlsMode mode, std::shared_ptr<TlsContext> tls, GetMap map = {},
         Encrypter encrypter = Encrypter::kOpenSsl)
      : mode_(mode),
        tls_(std::move(tls)),
        map_(std::move(map)),
        encrypter_(encrypter) {}

  TlsMode mode() const { return mode_; }
  // Null when it is off.
  const std::shared_ptr<TlsContext>& tls() const { return tls_; }
  // Of frames, to servers and to lib739kv.
  Encrypter encrypter() const { return encrypter_; }

  // Nothing is looked at for this caller.
  bool IsFree(const Caller& caller) const {
    return caller == nullptr && mode_ != TlsMode::kRequire;
  }
  // The caller's connection should be closed: see TlsContext::IsStale().
  bool IsStale(const Caller& caller) const {
    return caller != nullptr && tls_ != nullptr && tls_->IsStale(*caller);
  }
  // The caller's token was removed, or its certificate revoked. Its open
  // connections are closed.
  bool IsWithdrawn(const Caller& caller) const;
  // The owner of this token, for every protocol; white space around it is
  // ignored. UNAUTHENTICATED: it is unknown, or there is no TLS.
  absl::StatusOr<Caller> OfToken(absl::string_view text) const;
  // The same, of a header `Authorization`: "Bearer TOKEN", or as browsers ask
  // for it "Basic " and NAME:TOKEN in Base64, where the name does not count.
  absl::StatusOr<Caller> OfHeader(absl::string_view authorization) const;
  // For all keys that begin with `prefix`, a whole key among them.
  // PERMISSION_DENIED names the role that is missing; UNAUTHENTICATED: he has
  // not said who he is, or his certificate has ended.
  absl::Status Check(const Caller& caller, Role role,
                     absl::string_view prefix = "") const;
  // Any role is enough; PERMISSION_DENIED for a caller that has none.
  absl::Status CheckKnown(const Caller& caller) const;

  // What goes with a call that is forwarded for him. Null while there is no
  // TLS.
  std::shared_ptr<const std::string> PassOn(const Requester& requester) const;
  // Who has asked for a call that came with that. Only servers are believed: a
  // sender who may do everything anyway stands for himself, others are refused.
  absl::StatusOr<Requester> PassedOn(const Requester& sender,
                                     absl::string_view bytes) const;

  // From now on; it outlives this.
  void SetLog(AuditLog* log) { log_.store(log); }
  // What an operator has done, or who was refused what.
  void Note(const Caller& caller, absl::string_view from,
            absl::string_view what, absl::string_view detail,
            const absl::Status& outcome) const;

 private:
  const TlsMode mode_ = TlsMode::kOff;
  const std::shared_ptr<TlsContext> tls_;
  const GetMap map_;
  const Encrypter encrypter_ = Encrypter::kOpenSsl;
  std::atomic<AuditLog*> log_{nullptr};
};

}  // namespace kv739::server

#endif  // KV739_SERVER_ACCESS_H_
