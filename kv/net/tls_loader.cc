#include "kv/net/tls_loader.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <ctime>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/net/certificates.h"

namespace kv739 {
namespace {

// A self-issued certificate is valid for a year before and after its issue, so
// that hosts with different dates accept each other. Apple's programs reject
// one that is valid for more than 825 days.
constexpr int kSelfIssuedDays = 365;

bool IsDueForReissue(int64_t issued_unix) {
  constexpr int64_t kMonth = int64_t{30} * 24 * 60 * 60;
  return std::abs(time(nullptr) - issued_unix) >= kMonth;
}

absl::Status BadTlsFile(const WatchedFile& file, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat(file.path(), ": ", why));
}

std::string UtcText(int64_t unix_seconds) {
  const time_t time = unix_seconds;
  tm parts = {};
  gmtime_r(&time, &parts);
  std::array<char, 32> text;
  return {text.data(),
          strftime(text.data(), text.size(), "%Y-%m-%d %H:%M UTC", &parts)};
}

// As far as it can be built: the dates of an unverifiable certificate count.
x509::Certificates OwnChain(const TlsState::Identity& identity,
                            const TlsState::Trust& trust) {
  // With dates first: a renewed CA may be listed beside its expired original.
  for (const x509::Dates dates : {x509::Dates::kCheck, x509::Dates::kIgnore}) {
    auto chain = x509::BuildChain(trust.store, identity.certificates,
                                  x509::Purpose::kAny, dates);
    if (chain.ok()) return *std::move(chain);
  }
  return {identity.certificates.front()};
}

std::string NameInChain(const x509::Certificates& chain,
                        const x509::Certificate& certificate) {
  return certificate == chain.front()
             ? "the certificate"
             : absl::StrCat("the CA \"", x509::NameOf(certificate), "\"");
}

// The CAs whose revocation lists can be verified without a peer's chain.
x509::Certificates KnownIssuers(const TlsState& state) {
  x509::Certificates issuers = state.trust.authorities;
  const x509::Certificates& own = state.identity.certificates;
  if (!own.empty()) issuers.insert(issuers.end(), own.begin() + 1, own.end());
  return issuers;
}

x509::Certificate SignerOf(const x509::Crl& crl,
                           const x509::Certificates& issuers) {
  for (const x509::Certificate& issuer : issuers) {
    if (x509::IsSignedBy(crl, issuer)) return issuer;
  }
  return nullptr;
}

bool SameCrl(const x509::Crl& a, const x509::Crl& b) {
  return X509_CRL_match(a.get(), b.get()) == 0;
}

bool SameIdentity(const TlsState::Identity& a, const TlsState::Identity& b) {
  return a.certificate_pem == b.certificate_pem && a.key_pem == b.key_pem;
}

bool SameMaterial(const TlsState& a, const TlsState& b) {
  return a.trust.pem == b.trust.pem && SameIdentity(a.identity, b.identity) &&
         std::equal(a.crls.begin(), a.crls.end(), b.crls.begin(), b.crls.end(),
                    SameCrl);
}

// Fails for keys and signatures that are too weak for OpenSSL's security level.
absl::StatusOr<std::shared_ptr<SSL_CTX>> MakeSslContext(
    const TlsState::Trust& trust, const TlsState::Identity& identity) {
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX* const ssl = context.get();
  if (ssl == nullptr) return absl::InternalError(TlsError());
  SSL_CTX_set_min_proto_version(ssl, TLS1_2_VERSION);
  // The cheapest first. The keys of certificates are no stronger than it.
  SSL_CTX_set_ciphersuites(ssl,
                           "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
                           "TLS_CHACHA20_POLY1305_SHA256");
  // Frames and HTTP say how long they are, so nobody is fooled by an early end.
  SSL_CTX_set_options(ssl,
                      SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE |
                            SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                            SSL_MODE_RELEASE_BUFFERS);
  // One system call reads several records. An idle connection has no buffer.
  SSL_CTX_set_read_ahead(ssl, 1);
  SSL_CTX_set_default_read_buffer_len(ssl, 128 << 10);
  // No session resumption: connections are long-lived, and a resumed session
  // lacks the peer's chain. TLS 1.2 and 1.3 have separate switches for tickets.
  SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
  SSL_CTX_set_num_tickets(ssl, 0);
  // A client without a certificate may have a token.
  SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
  if (trust.store != nullptr) SSL_CTX_set1_cert_store(ssl, trust.store.get());
  for (const x509::Certificate& authority : trust.authorities) {
    SSL_CTX_add_client_CA(ssl, authority.get());
  }
  // OpenSSL would complete the chain at every handshake. The peer has no use
  // for a root, which is slow to parse.
  if (std::ranges::all_of(trust.authorities, [](const auto& authority) {
        return X509_self_signed(authority.get(), /*verify_signature=*/0) == 1;
      })) {
    SSL_CTX_set_mode(ssl, SSL_MODE_NO_AUTO_CHAIN);
  }
  const x509::Certificates& own = identity.certificates;
  if (own.empty()) return context;
  bool ok = SSL_CTX_use_certificate(ssl, own.front().get()) == 1 &&
            SSL_CTX_use_PrivateKey(ssl, identity.key.get()) == 1;
  for (size_t i = 1; ok && i < own.size(); ++i) {
    ok = SSL_CTX_add1_chain_cert(ssl, own[i].get()) == 1;
  }
  if (!ok) return absl::InvalidArgumentError(TlsError());
  return context;
}

}  // namespace

TlsLoader::TlsLoader(const TlsFiles& files, TlsSide side, TlsHolder holder)
    : side_(side),
      ca_(files.ca),
      certificate_(files.certificate),
      key_(files.key),
      revoked_(files.revoked),
      holder_(std::move(holder)),
      issues_(!holder_.name.empty() && files.certificate.empty() &&
              x509::HasKey(ca_.contents().value_or(""))) {}

absl::StatusOr<std::shared_ptr<const TlsState>> TlsLoader::Load(bool force) {
  auto next = std::make_shared<TlsState>();
  if (current_ == nullptr) {
    const absl::Status selected = SelectFirst(next.get());
    if (!selected.ok()) return selected;
  } else {
    bool changed = time(nullptr) >= recheck_unix_ ||
                   (issues_ && IsDueForReissue(issued_.unix_time));
    for (WatchedFile* file : {&ca_, &certificate_, &key_, &revoked_}) {
      changed |= file->Poll(force);
    }
    if (!changed && !force) return current_;
    recheck_unix_ = INT64_MAX;
    SelectCrls(next.get());
    SelectTrustAndIdentity(next.get());
  }
  ReviewCrls(next.get());
  ReviewIdentity(next.get());
  if (current_ != nullptr && SameMaterial(*next, *current_)) {
    next->generation = current_->generation;
    next->ssl = current_->ssl;
  } else {
    auto ssl = MakeSslContext(next->trust, next->identity);
    if (!ssl.ok()) {
      recheck_unix_ = 0;  // out of memory: the identity has been tried before
      return ssl.status();
    }
    static std::atomic<uint64_t> generations{0};
    next->generation = ++generations;
    next->ssl = *std::move(ssl);
  }
  current_ = std::move(next);
  return current_;
}

// ---- parsing ----

template <typename T>
absl::StatusOr<std::vector<T>> TlsLoader::ItemsOf(const WatchedFile& file,
                                                  x509::Parsed<T> parsed,
                                                  const char* what,
                                                  TlsStatus* notes) const {
  if (parsed.items.empty()) {
    return BadTlsFile(file,
                      absl::StrCat("no complete ", what, " in PEM format"));
  }
  if (parsed.truncated) {
    const absl::Status damaged =
        BadTlsFile(file, absl::StrCat("truncated or malformed after ", what,
                                      " ", parsed.items.size()));
    if (current_ != nullptr || notes == nullptr) return damaged;
    notes->warnings.emplace_back(damaged.message());
  }
  return std::move(parsed.items);
}

absl::StatusOr<TlsState::Trust> TlsLoader::ParseTrust(TlsStatus* notes) const {
  if (!ca_.contents().ok()) return ca_.contents().status();
  auto authorities = ItemsOf(ca_, x509::ParseCertificates(*ca_.contents()),
                             "certificate", notes);
  if (!authorities.ok()) return authorities.status();
  if (issues_) {
    // The key comes last, so a file without it may be half copied.
    const absl::Status key = x509::ParseKey(*ca_.contents()).status();
    if (!key.ok()) return BadTlsFile(ca_, key.message());
    // Those who lack a new CA get its cross-signed copy in the handshake.
    std::erase_if(*authorities, [](const x509::Certificate& authority) {
      return X509_self_signed(authority.get(), /*verify_signature=*/0) != 1;
    });
  }
  return Trust{*authorities, x509::MakeStore(*authorities),
               x509::ToPem(*authorities)};
}

absl::StatusOr<TlsState::Identity> TlsLoader::IssueIdentity() {
  if (!ca_.contents().ok()) return ca_.contents().status();
  const std::string& pem = *ca_.contents();
  if (pem == issued_.from && !IsDueForReissue(issued_.unix_time)) {
    return issued_.identity;
  }
  // The signer would prompt for a pass phrase.
  const absl::Status key = x509::ParseKey(pem).status();
  if (!key.ok()) return BadTlsFile(ca_, key.message());
  const Role role = side_ == TlsSide::kServer ? Role::kNode : Role::kAdmin;
  const absl::StatusOr<pki::KeyPair> pair =
      pki::MakeCertificate({pem, pem}, {.name = holder_.name,
                                        .hosts = holder_.hosts,
                                        .grants = {{role, ""}},
                                        .days = kSelfIssuedDays,
                                        .days_before = kSelfIssuedDays});
  if (!pair.ok()) return BadTlsFile(ca_, pair.status().message());
  issued_ = {{x509::ParseCertificates(pair->certificate).items,
              x509::ParseKey(pair->key).value_or(nullptr), pair->certificate,
              pair->key},
             pem,
             time(nullptr)};
  return issued_.identity;
}

absl::StatusOr<TlsState::Identity> TlsLoader::ParseIdentity() {
  if (issues_) return IssueIdentity();
  if (certificate_.path().empty()) {
    if (side_ == TlsSide::kClient) return Identity();
    return BadTlsFile(ca_,
                      "it has no CA key, so the server needs tls.certificate "
                      "and tls.key; or use a file of `kv739 cert cluster`");
  }
  if (!certificate_.contents().ok()) return certificate_.contents().status();
  if (!key_.contents().ok()) return key_.contents().status();
  const auto certificates =
      ItemsOf(certificate_, x509::ParseCertificates(*certificate_.contents()),
              "certificate", nullptr);
  if (!certificates.ok()) return certificates.status();
  const absl::StatusOr<x509::Key> key = x509::ParseKey(*key_.contents());
  if (!key.ok()) return BadTlsFile(key_, key.status().message());
  // An SSL_CTX compares a key only with a certificate of the same key type.
  if (X509_check_private_key(certificates->front().get(), key->get()) != 1) {
    return BadTlsFile(key_, absl::StrCat("not the key of ", certificate_.path(),
                                         ": ", TlsError()));
  }
  Identity identity = {*certificates, *key, x509::ToPem(*certificates),
                       x509::ToPem(*key)};
  const absl::Status accepted = MakeSslContext(Trust(), identity).status();
  if (!accepted.ok()) return BadTlsFile(certificate_, accepted.message());
  return identity;
}

absl::StatusOr<std::vector<x509::Crl>> TlsLoader::ParseCrls(
    TlsStatus* notes) const {
  if (revoked_.path().empty()) return std::vector<x509::Crl>();
  if (!revoked_.contents().ok()) return revoked_.contents().status();
  return ItemsOf(revoked_, x509::ParseCrls(*revoked_.contents()),
                 "revocation list", notes);
}

// ---- selecting ----

absl::Status TlsLoader::SelectFirst(TlsState* next) {
  auto trust = ParseTrust(&next->status);
  if (!trust.ok()) return trust.status();
  auto crls = ParseCrls(&next->status);
  if (!crls.ok()) return crls.status();
  auto identity = ParseIdentity();
  if (!identity.ok()) return identity.status();
  next->trust = *std::move(trust);
  next->crls = *std::move(crls);
  next->identity = *std::move(identity);
  return absl::OkStatus();
}

void TlsLoader::SelectCrls(TlsState* next) const {
  const auto crls = ParseCrls(&next->status);
  if (!crls.ok()) {
    next->status.rejected.push_back(crls.status());
    next->crls = current_->crls;
    next->retained_crls = current_->retained_crls;
    return;
  }
  next->crls = *crls;
  // A wrong, outdated or half-written file must not reinstate revoked
  // certificates.
  const x509::Certificates issuers = KnownIssuers(*current_);
  for (const x509::Crl& old : current_->crls) {
    const x509::Certificate signer = SignerOf(old, issuers);
    if (signer != nullptr &&
        std::none_of(crls->begin(), crls->end(), [&](const x509::Crl& crl) {
          return x509::IsSignedBy(crl, signer) && x509::Supersedes(crl, old);
        })) {
      next->crls.push_back(old);
      next->retained_crls.push_back(old);
    }
  }
}

void TlsLoader::SelectTrustAndIdentity(TlsState* next) {
  std::vector<absl::Status>& rejected = next->status.rejected;
  const absl::StatusOr<Trust> trust = ParseTrust(&next->status);
  if (!trust.ok()) rejected.push_back(trust.status());
  next->trust = trust.value_or(current_->trust);

  const absl::StatusOr<Identity> identity = ParseIdentity();
  const auto check = [&] {
    return identity.ok() ? CheckReplacement(*identity, *next)
                         : identity.status();
  };
  absl::Status accepted = check();
  next->identity = accepted.ok() ? *identity : current_->identity;
  // CAs that reject the server's own certificate would cut it off from its
  // peers and from its own embedded clients.
  if (side_ == TlsSide::kServer &&
      !CheckUsable(next->identity, next->trust).ok() &&
      CheckUsable(current_->identity, current_->trust).ok()) {
    rejected.push_back(BadTlsFile(
        ca_,
        "the CA of this server's certificate is missing; replace the "
        "certificate before removing its CA"));
    next->trust = current_->trust;
    accepted = check();
    next->identity = accepted.ok() ? *identity : current_->identity;
  }
  if (!accepted.ok() && accepted != trust.status()) {
    rejected.push_back(accepted);
  }
}

absl::Status TlsLoader::CheckReplacement(const Identity& identity,
                                         const TlsState& next) {
  const Identity& current = current_->identity;
  if (SameIdentity(identity, current)) return absl::OkStatus();
  absl::Status valid = CheckValidNow(OwnChain(identity, next.trust), next.crls);
  if (!valid.ok()) return valid;
  absl::Status usable = CheckUsable(identity, next.trust);
  // Renewal must work where the process was started with the same defect, such
  // as a client whose CA file has only the servers' CA.
  if (side_ == TlsSide::kServer) {
    return usable == CheckUsable(current, current_->trust) ? absl::OkStatus()
                                                           : usable;
  }
  // Servers may trust more CAs than this client knows of.
  const bool has_fallback =
      CheckUsable(current, next.trust).ok() &&
      CheckValidNow(OwnChain(current, next.trust), next.crls).ok();
  return has_fallback ? usable : absl::OkStatus();
}

absl::Status TlsLoader::CheckUsable(const Identity& identity,
                                    const Trust& trust) const {
  const auto verify = [&](x509::Purpose purpose) {
    return x509::BuildChain(trust.store, identity.certificates, purpose,
                            x509::Dates::kIgnore)
        .status();
  };
  if (const absl::Status chain = verify(x509::Purpose::kAny); !chain.ok()) {
    return BadTlsFile(
        certificate_,
        absl::StrCat("not issued by a CA in ", ca_.path(), " (",
                     chain.message(),
                     "); add its CA there, or append the missing intermediate "
                     "CA to the certificate"));
  }
  const auto principal = x509::PrincipalOf(identity.certificates.front());
  if (!principal.ok()) {
    return BadTlsFile(certificate_, principal.status().message());
  }
  const bool is_server = side_ == TlsSide::kServer;
  if (is_server && !principal->May(Role::kNode)) {
    return BadTlsFile(certificate_,
                      "the certificate lacks the role node; issue one with "
                      "`kv739 cert server`");
  }
  if (!verify(x509::Purpose::kClient).ok() ||
      (is_server && !verify(x509::Purpose::kServer).ok())) {
    return BadTlsFile(certificate_,
                      absl::StrCat("the key usage must allow clientAuth",
                                   is_server ? " and serverAuth" : ""));
  }
  return absl::OkStatus();
}

absl::Status TlsLoader::CheckValidNow(const x509::Certificates& chain,
                                      const std::vector<x509::Crl>& crls) {
  const auto invalid = [&](const x509::Certificate& certificate,
                           absl::string_view why) {
    return BadTlsFile(issues_ ? ca_ : certificate_,
                      absl::StrCat(NameInChain(chain, certificate), why));
  };
  const int64_t now = time(nullptr);
  for (const x509::Certificate& certificate : chain) {
    const int64_t from = x509::NotBefore(certificate);
    const int64_t until = x509::NotAfter(certificate);
    if (until <= now) {
      return invalid(certificate, " has expired (on " + UtcText(until) + ")");
    }
    recheck_unix_ = std::min(recheck_unix_, from > now ? from : until);
    if (from > now) {
      return invalid(certificate, " is not valid before " + UtcText(from));
    }
  }
  const x509::Certificate revoked = x509::FindRevoked(chain, crls);
  return revoked == nullptr ? absl::OkStatus()
                            : invalid(revoked, " was revoked");
}

// ---- reporting ----

void TlsLoader::ReviewCrls(TlsState* next) const {
  const x509::Certificates issuers = KnownIssuers(*next);
  std::vector<x509::Crl> kept;
  std::vector<std::string>& ids = next->revocation_ids;
  for (const x509::Crl& crl : next->crls) {
    const X509_NAME* const issuer = X509_CRL_get_issuer(crl.get());
    const std::string name = x509::NameOf(issuer);
    const x509::Certificate signer = SignerOf(crl, issuers);
    const bool verified = signer != nullptr;
    if (std::count(next->retained_crls.begin(), next->retained_crls.end(),
                   crl) > 0) {
      if (!verified) continue;  // its CA has been removed
      next->status.rejected.push_back(BadTlsFile(
          revoked_, absl::StrCat("the revocation list of the CA \"", name,
                                 "\" is missing or older than the one in use; "
                                 "add the current one to the file")));
    } else if (!verified) {
      // It may be of an intermediate CA that only callers present.
      next->status.warnings.push_back(absl::StrCat(
          revoked_.path(), ": the revocation list of \"", name,
          "\" is not signed by a CA in ", ca_.path(),
          "; remove the list if that CA is retired, or add the CA if it is an "
          "intermediate one"));
    }
    kept.push_back(crl);
    if (verified) {
      std::ranges::move(x509::RevocationIds(crl, signer),
                        std::back_inserter(ids));
    }
    // Entries have only the issuer's name, which a successor may share.
    const bool ambiguous =
        !verified &&
        std::any_of(issuers.begin(), issuers.end(),
                    [&](const x509::Certificate& known) {
                      return X509_NAME_cmp(X509_get_subject_name(known.get()),
                                           issuer) == 0;
                    });
    if (ambiguous) continue;
    for (std::string& id : x509::EntriesOf(crl)) {
      next->revoked.insert(std::move(id));
    }
  }
  next->crls = std::move(kept);
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
}

void TlsLoader::ReviewIdentity(TlsState* next) {
  if (next->identity.certificates.empty()) return;
  TlsStatus& status = next->status;
  const x509::Certificates chain = OwnChain(next->identity, next->trust);
  const x509::Certificate& first = x509::FirstToExpire(chain);
  status.expires_unix = x509::NotAfter(first);
  status.expiry = absl::StrCat(NameInChain(chain, first), " expires on ",
                               UtcText(status.expires_unix));
  status.validity = CheckValidNow(chain, next->crls);
  const absl::Status usable = CheckUsable(next->identity, next->trust);
  if (!usable.ok()) status.warnings.emplace_back(usable.message());
  if (first_certificate_ == nullptr) first_certificate_ = chain.front();
  if (side_ == TlsSide::kServer &&
      !x509::KeepsAHost(chain.front(), first_certificate_)) {
    status.warnings.push_back(
        absl::StrCat(certificate_.path(),
                     ": the certificate names none of the hosts of the one "
                     "that the server started with, so gRPC and HTTPS clients "
                     "may reject it; check that it is this server's"));
  }
}

}  // namespace kv739
