#include "proto/grpc_tls.h"

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpcpp/security/tls_certificate_provider.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>

#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kv739 {
namespace {

using grpc::experimental::ExternalCertificateVerifier;
using grpc::experimental::IdentityKeyCertPair;
using grpc::experimental::StaticDataCertificateProvider;
using grpc::experimental::TlsCustomVerificationCheckRequest;

// Checks the role of a server and looks up its chain in the revocation lists.
class Verifier final : public ExternalCertificateVerifier {
 public:
  explicit Verifier(std::shared_ptr<const TlsContext> tls)
      : tls_(std::move(tls)) {}

  bool Verify(TlsCustomVerificationCheckRequest* request,
              std::function<void(grpc::Status)> /*callback*/,
              grpc::Status* sync_status) override {
    // At the client's end the chain begins with the peer's own certificate.
    const grpc::string_ref chain = request->peer_cert_full_chain();
    const absl::Status known =
        tls_->CheckServer(absl::string_view(chain.data(), chain.size()));
    *sync_status = known.ok() ? grpc::Status::OK
                              : grpc::Status(grpc::StatusCode::UNAUTHENTICATED,
                                             std::string(known.message()));
    return true;
  }
  void Cancel(TlsCustomVerificationCheckRequest* /*request*/) override {}

 private:
  const std::shared_ptr<const TlsContext> tls_;
};

// gRPC's C++ API reloads certificates only from files, without validating them.
// The core API can fetch them from memory.
class ReloadingCredentials final : public grpc::ServerCredentials {
 public:
  ReloadingCredentials(std::shared_ptr<const TlsContext> tls,
                       std::function<bool()> forget_sessions)
      : tls_(std::move(tls)), forget_sessions_(std::move(forget_sessions)) {}

  // Callers are authenticated by the services.
  void SetAuthMetadataProcessor(
      const std::shared_ptr<grpc::AuthMetadataProcessor>& /*processor*/)
      override {}

 private:
  int AddPortToServer(const std::string& address,
                      grpc_server* server) override {
    // gRPC would reject an unknown CA without giving anyone the reason.
    grpc_server_credentials* const credentials =
        grpc_ssl_server_credentials_create_with_options(
            grpc_ssl_server_credentials_create_options_using_config_fetcher(
                GRPC_SSL_REQUEST_CLIENT_CERTIFICATE_BUT_DONT_VERIFY, Fetch,
                this));
    const int port =
        grpc_server_add_http2_port(server, address.c_str(), credentials);
    grpc_server_credentials_release(credentials);
    return port;
  }

  // Called under a lock of gRPC's. A new configuration has new ticket keys.
  static grpc_ssl_certificate_config_reload_status Fetch(
      void* user_data, grpc_ssl_server_certificate_config** config) {
    auto* const self = static_cast<ReloadingCredentials*>(user_data);
    const uint64_t generation = self->tls_->generation();
    const bool forget = self->forget_sessions_();
    if (std::exchange(self->generation_, generation) == generation && !forget) {
      return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
    }
    const TlsFiles texts = self->tls_->texts();
    const grpc_ssl_pem_key_cert_pair own = {texts.key.c_str(),
                                            texts.certificate.c_str()};
    *config =
        grpc_ssl_server_certificate_config_create(texts.ca.c_str(), &own, 1);
    return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
  }

  const std::shared_ptr<const TlsContext> tls_;
  const std::function<bool()> forget_sessions_;
  uint64_t generation_ = 0;  // of what gRPC has
};

std::shared_ptr<grpc::ChannelCredentials> ToServers(
    const std::shared_ptr<const TlsContext>& tls) {
  TlsFiles texts = tls->texts();
  std::vector<IdentityKeyCertPair> own;
  if (!texts.key.empty()) {
    own.push_back({std::move(texts.key), std::move(texts.certificate)});
  }
  grpc::experimental::TlsChannelCredentialsOptions options;
  options.set_certificate_provider(
      std::make_shared<StaticDataCertificateProvider>(texts.ca, own));
  options.watch_root_certs();
  if (!own.empty()) options.watch_identity_key_cert_pairs();
  // gRPC has checked by then that the CA has signed it.
  options.set_certificate_verifier(
      ExternalCertificateVerifier::Create<Verifier>(tls));
  options.set_check_call_host(false);
  return grpc::experimental::TlsCredentials(options);
}

}  // namespace

std::shared_ptr<grpc::ChannelCredentials> GrpcSecurity::For(
    const std::string& address) {
  if (tls_ == nullptr) return grpc::InsecureChannelCredentials();
  {
    const std::lock_guard lock(mutex_);
    if (plain_.contains(address)) return grpc::InsecureChannelCredentials();
  }
  tls_->RefreshIfDue();
  const auto channel = ToServers(tls_);
  return token_.empty() ? channel
                        : grpc::CompositeChannelCredentials(
                              channel, grpc::AccessTokenCredentials(token_));
}

uint64_t GrpcSecurity::Generation() {
  if (tls_ == nullptr) return 0;
  tls_->RefreshIfDue();
  return tls_->generation();
}

bool GrpcSecurity::Failed(const std::string& address) {
  if (!prefer_) return false;
  const std::lock_guard lock(mutex_);
  if (plain_.erase(address) == 0) plain_.insert(address);
  return true;
}

std::shared_ptr<grpc::ServerCredentials> OfServer(
    std::shared_ptr<const TlsContext> tls,
    std::function<bool()> forget_sessions) {
  return std::make_shared<ReloadingCredentials>(std::move(tls),
                                                std::move(forget_sessions));
}

}  // namespace kv739
