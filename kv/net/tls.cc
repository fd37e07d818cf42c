#include "kv/net/tls.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <deque>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/net/tls_loader.h"
#include "kv/net/x509.h"

namespace kv739 {

struct VerifiedChain {
  explicit VerifiedChain(x509::Certificates chain)
      : certificates(std::move(chain)) {}

  const x509::Certificates certificates;
  // An epoch in the upper bits and the standing under it in the lowest
  // byte, so that a chain is verified once per reload and not per request.
  mutable std::atomic<uint64_t> standing{0};
};

// The intermediate CAs of the most recently verified clients.
struct TlsContext::Intermediates {
  static constexpr size_t kMax = 64;

  void Add(const x509::Certificate& certificate) {
    std::erase_if(all, [&](const x509::Certificate& known) {
      return X509_cmp(known.get(), certificate.get()) == 0;
    });
    all.push_front(certificate);
    if (all.size() > kMax) all.pop_back();
  }

  std::deque<x509::Certificate> all;
};

namespace {

constexpr int64_t kClientRefreshMs = 500;
// Bounds the work that an unauthenticated peer can cause.
constexpr size_t kMaxPresentedCertificates = 16;

absl::StatusOr<Principal> PrincipalOfChain(x509::Certificates chain) {
  absl::StatusOr<Principal> principal = x509::PrincipalOf(chain.front());
  // Such a caller may do nothing, and is told why after the handshake.
  if (!principal.ok()) principal = x509::WithoutRoles(chain.front());
  principal->expires_unix = x509::NotAfter(x509::FirstToExpire(chain));
  principal->chain = std::make_shared<const VerifiedChain>(std::move(chain));
  return principal;
}

absl::StatusOr<x509::Certificates> ParsePresented(absl::string_view pem,
                                                  size_t limit) {
  x509::Certificates presented = x509::ParseCertificates(pem, limit).items;
  if (presented.empty()) {
    return absl::UnauthenticatedError("no certificate in PEM format");
  }
  return presented;
}

absl::StatusOr<Principal> VerifyPresented(const x509::Certificates& presented,
                                          const TlsState& state,
                                          x509::Purpose purpose) {
  auto chain = x509::BuildChain(state.trust.store, presented, purpose,
                                x509::Dates::kCheck);
  if (chain.ok()) return PrincipalOfChain(*std::move(chain));
  return absl::UnauthenticatedError(
      absl::StrCat("the certificate of \"", x509::NameOf(presented.front()),
                   "\" was rejected: ", chain.status().message()));
}

// Unique in the process, because a chain may be shown to several contexts.
uint64_t NewStandingEpoch() {
  static std::atomic<uint64_t> epochs{0};
  return ++epochs;
}

bool HasExpired(const Principal& principal) {
  return principal.expires_unix != 0 && principal.expires_unix <= time(nullptr);
}

}  // namespace

TlsContext::TlsContext(TlsFiles files, TlsSide side, TlsHolder holder)
    : files_(std::move(files)),
      side_(side),
      loader_(std::make_unique<TlsLoader>(files_, side, std::move(holder))),
      intermediates_(std::make_unique<Intermediates>()) {}

TlsContext::~TlsContext() = default;

absl::StatusOr<std::shared_ptr<TlsContext>> TlsContext::Make(TlsFiles files,
                                                             TlsSide side,
                                                             TlsHolder holder) {
  if (files.certificate.empty() != files.key.empty()) {
    return absl::InvalidArgumentError(
        "a certificate and its key must be given together");
  }
  if (files.ca.empty()) {
    return absl::InvalidArgumentError("TLS needs a CA certificate file");
  }
  // Threads of gRPC and of lib739kv may still use OpenSSL during exit(). The
  // option takes effect only in the first initialization of the process.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  std::shared_ptr<TlsContext> context(
      new TlsContext(std::move(files), side, std::move(holder)));
  const absl::Status loaded = context->Refresh();
  if (!loaded.ok()) return loaded;
  return context;
}

absl::Status TlsContext::Refresh(bool force) {
  if (loading_.exchange(true)) return absl::OkStatus();
  const auto loaded = loader_->Load(force);
  if (loaded.ok()) {
    const std::lock_guard lock(mutex_);
    state_ = *loaded;
    if (generation_.exchange(state_->generation) != state_->generation) {
      standing_epoch_.store(NewStandingEpoch());
    }
  }
  loading_.store(false);
  if (!loaded.ok()) return loaded.status();
  const std::vector<absl::Status>& rejected = (*loaded)->status.rejected;
  return rejected.empty() ? absl::OkStatus() : rejected.front();
}

void TlsContext::RefreshIfDue() {
  if (side_ == TlsSide::kServer) return;
  const int64_t now = std::chrono::duration_cast<std::chrono::milliseconds>(
                          std::chrono::steady_clock::now().time_since_epoch())
                          .count();
  if (now < refresh_due_ms_.load()) return;
  refresh_due_ms_.store(now + kClientRefreshMs);
  Refresh().IgnoreError();  // the previous contents stay in use
}

std::shared_ptr<const TlsState> TlsContext::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

TlsStatus TlsContext::status() const { return state()->status; }

std::shared_ptr<SSL_CTX> TlsContext::ssl() const { return state()->ssl; }

TlsFiles TlsContext::texts() const {
  const std::shared_ptr<const TlsState> now = state();
  return {now->trust.pem, now->identity.certificate_pem, now->identity.key_pem,
          ""};
}

std::vector<std::string> TlsContext::ListedRevocations() const {
  return state()->revocation_ids;
}

void TlsContext::AddRevocations(const std::vector<std::string>& sorted_ids) {
  const std::lock_guard lock(mutex_);
  if (std::ranges::includes(revocations_, sorted_ids)) return;
  std::vector<std::string> all;
  std::ranges::set_union(revocations_, sorted_ids, std::back_inserter(all));
  revocations_ = std::move(all);
  standing_epoch_.store(NewStandingEpoch());
}

absl::Status TlsContext::CheckServer(absl::string_view pem) const {
  const auto presented = ParsePresented(pem, kMaxPresentedCertificates);
  if (!presented.ok()) return presented.status();
  // The handshake has checked the key usage.
  const absl::StatusOr<Principal> principal =
      VerifyPresented(*presented, *state(), x509::Purpose::kAny);
  return principal.ok() ? CheckServer(&*principal) : principal.status();
}

absl::Status TlsContext::CheckServer(const Principal* principal) const {
  if (principal == nullptr || !principal->May(Role::kNode)) {
    return absl::UnauthenticatedError(absl::StrCat(
        "\"", principal == nullptr ? "" : principal->name,
        "\" is not a server: its certificate lacks the role node"));
  }
  return StillGood(*principal);
}

absl::StatusOr<Principal> TlsContext::VerifyClient(absl::string_view pem,
                                                   bool resumed) {
  auto presented = ParsePresented(pem, kMaxPresentedCertificates);
  if (!presented.ok()) return presented.status();
  const std::shared_ptr<const TlsState> now = state();
  if (resumed) {
    const x509::Certificates& own = now->identity.certificates;
    presented->insert(presented->end(), own.begin(), own.end());
    const std::lock_guard lock(mutex_);
    presented->insert(presented->end(), intermediates_->all.begin(),
                      intermediates_->all.end());
  }
  absl::StatusOr<Principal> principal =
      VerifyPresented(*presented, *now, x509::Purpose::kClient);
  if (!principal.ok()) return principal;
  const x509::Certificates& chain = principal->chain->certificates;
  const std::lock_guard lock(mutex_);
  for (size_t i = 1; i + 1 < chain.size(); ++i) intermediates_->Add(chain[i]);
  return principal;
}

TlsContext::Standing TlsContext::StandingOf(const Principal& principal) const {
  if (principal.chain == nullptr) {
    const std::lock_guard lock(mutex_);
    return state_->revoked.contains(principal.certificate) ? Standing::kRevoked
                                                           : Standing::kGood;
  }
  const uint64_t epoch = standing_epoch_.load();
  const uint64_t cached = principal.chain->standing.load();
  if (cached >> 8 == epoch) return static_cast<Standing>(cached & 0xff);
  const Standing standing = Examine(*principal.chain);
  principal.chain->standing.store(epoch << 8 | static_cast<uint64_t>(standing));
  return standing;
}

TlsContext::Standing TlsContext::Examine(const VerifiedChain& presented) const {
  const std::shared_ptr<const TlsState> now = state();
  const auto chain =
      x509::BuildChain(now->trust.store, presented.certificates,
                       x509::Purpose::kAny, x509::Dates::kIgnore);
  if (!chain.ok()) return Standing::kUntrusted;
  x509::Certificate revoked = x509::FindRevoked(*chain, now->crls);
  for (size_t i = 0; revoked == nullptr && i + 1 < chain->size(); ++i) {
    const std::string id = x509::RevocationId((*chain)[i], (*chain)[i + 1]);
    const std::string key_id = x509::KeyRevocationId((*chain)[i]);
    const std::lock_guard lock(mutex_);
    if (std::ranges::binary_search(revocations_, id) ||
        std::ranges::binary_search(revocations_, key_id)) {
      revoked = (*chain)[i];
    }
  }
  if (revoked == nullptr) return Standing::kGood;
  return revoked == chain->front() ? Standing::kRevoked
                                   : Standing::kIssuerRevoked;
}

absl::Status TlsContext::StillGood(const Principal& principal) const {
  if (!HasExpired(principal)) return CheckNotRevoked(principal);
  return absl::UnauthenticatedError(
      absl::StrCat(principal.token.empty() ? "the certificate" : "the token",
                   " of \"", principal.name, "\" has expired"));
}

absl::Status TlsContext::CheckNotRevoked(const Principal& principal) const {
  const auto rejected = [&](absl::string_view why) {
    return absl::UnauthenticatedError(
        absl::StrCat("the certificate of \"", principal.name, "\" ", why));
  };
  switch (StandingOf(principal)) {
    case Standing::kUntrusted:
      return rejected("is from a CA that is no longer trusted");
    case Standing::kRevoked:
      return rejected("was revoked");
    case Standing::kIssuerRevoked:
      return rejected("is from an intermediate CA that was revoked");
    case Standing::kGood:
      break;
  }
  return absl::OkStatus();
}

bool TlsContext::IsStale(const Principal& principal) const {
  return principal.chain != nullptr &&
         (HasExpired(principal) ||
          StandingOf(principal) == Standing::kUntrusted);
}

absl::StatusOr<std::shared_ptr<const Principal>> PrincipalOf(const SSL* ssl) {
  // Sessions are never resumed, so a peer with a certificate has a chain.
  STACK_OF(X509)* const verified = SSL_get0_verified_chain(ssl);
  x509::Certificates chain;
  for (int i = 0; i < sk_X509_num(verified); ++i) {
    X509_up_ref(sk_X509_value(verified, i));
    chain.emplace_back(sk_X509_value(verified, i), X509_free);
  }
  if (chain.empty()) return std::shared_ptr<const Principal>();
  absl::StatusOr<Principal> principal = PrincipalOfChain(std::move(chain));
  if (!principal.ok()) return principal.status();
  return std::make_shared<const Principal>(*std::move(principal));
}

absl::StatusOr<Principal> ReadPrincipal(absl::string_view pem) {
  const auto presented = ParsePresented(pem, 1);
  if (!presented.ok()) return presented.status();
  return x509::PrincipalOf(presented->front());
}

std::string HashToken(absl::string_view text) {
  std::string hash(kTokenHashBytes, '\0');
  EVP_Digest(text.data(), text.size(),
             reinterpret_cast<unsigned char*>(hash.data()), nullptr,
             EVP_sha256(), nullptr);
  return hash;
}

std::string TlsError() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown";
}

}  // namespace kv739
