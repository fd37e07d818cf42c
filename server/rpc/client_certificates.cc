#include "server/rpc/client_certificates.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/security/auth_context.h>

#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/clock.h"

namespace kv739::server {
namespace {

// Valid as long as the call.
absl::string_view AuthProperty(const grpc::ServerContextBase& context,
                               const char* name) {
  const std::vector<grpc::string_ref> values =
      context.auth_context()->FindPropertyValues(name);
  if (values.empty()) return "";
  return {values[0].data(), values[0].size()};
}

}  // namespace

absl::StatusOr<Caller> ClientCertificates::Of(
    const grpc::ServerContextBase& context, TlsContext* tls) {
  const absl::string_view pem =
      AuthProperty(context, GRPC_X509_PEM_CERT_PROPERTY_NAME);
  if (pem.empty()) return Caller();
  const auto found = accepted_.find(pem);
  if (found != accepted_.end()) {
    if (tls->StillGood(*found->second).ok()) return found->second;
    accepted_.erase(found);
  }
  absl::StatusOr<Caller> caller = Verify(context, pem, tls);
  if (!caller.ok()) Close(context, kCloseAfter);
  return caller;
}

void ClientCertificates::Close(const grpc::ServerContextBase& context,
                               absl::Duration min_age) {
  if (connections_ != nullptr) connections_->Close(context.peer(), min_age);
}

absl::StatusOr<Caller> ClientCertificates::Verify(
    const grpc::ServerContextBase& context, absl::string_view pem,
    TlsContext* tls) {
  const absl::Time now = MonotonicTime();
  if (now - rejected_since_ >= kKeepRejections ||
      rejected_.size() >= kMaxCached) {
    rejected_.clear();
    rejected_since_ = now;
  }
  const bool resumed =
      AuthProperty(context, GRPC_SSL_SESSION_REUSED_PROPERTY) == "true";
  const std::string presented = absl::StrCat(
      pem, AuthProperty(context, GRPC_X509_PEM_CERT_CHAIN_PROPERTY_NAME));
  const std::string hash = HashToken(presented);
  if (const auto found = rejected_.find(hash); found != rejected_.end()) {
    return found->second;
  }
  absl::StatusOr<Principal> principal = tls->VerifyClient(presented, resumed);
  if (!principal.ok()) {
    // The session holds the old certificate, without its chain. Only a full
    // handshake shows what the client has.
    if (resumed && connections_ != nullptr) {
      connections_->ForgetSessions();
      Close(context);
    }
    return rejected_[hash] = principal.status();
  }
  const auto caller = std::make_shared<const Principal>(*std::move(principal));
  if (!tls->StillGood(*caller).ok()) return rejected_[hash] = caller;
  if (accepted_.size() >= kMaxCached) accepted_.clear();
  return accepted_[pem] = caller;
}

}  // namespace kv739::server
