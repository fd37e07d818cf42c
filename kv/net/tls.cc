#include "kv/net/tls.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <fstream>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace kv739 {
namespace {

// Frees what OpenSSL has made.
struct Freer {
  void operator()(BIO* bio) const { BIO_free_all(bio); }
  void operator()(X509* certificate) const { X509_free(certificate); }
  void operator()(X509_CRL* list) const { X509_CRL_free(list); }
  void operator()(GENERAL_NAMES* names) const { GENERAL_NAMES_free(names); }
  void operator()(X509_STORE_CTX* check) const { X509_STORE_CTX_free(check); }
  void operator()(STACK_OF(X509) * all) const {
    sk_X509_pop_free(all, X509_free);
  }
};
template <typename T>
using Owned = std::unique_ptr<T, Freer>;

struct FileStamp {
  int64_t modified = 0;
  uint64_t inode = 0;
  uint64_t size = 0;
  bool operator==(const FileStamp&) const = default;
};
using Stamps = std::array<FileStamp, 4>;

Stamps StampsOf(const TlsFiles& files) {
  Stamps stamps;
  size_t i = 0;
  for (const std::string* path :
       {&files.ca, &files.certificate, &files.key, &files.revoked}) {
    struct stat found = {};
    if (!path->empty() && stat(path->c_str(), &found) == 0) {
      stamps[i] = {found.st_mtim.tv_sec * 1'000'000'000 + found.st_mtim.tv_nsec,
                   found.st_ino, static_cast<uint64_t>(found.st_size)};
    }
    ++i;
  }
  return stamps;
}

absl::StatusOr<Owned<BIO>> Open(const std::string& path) {
  Owned<BIO> file(BIO_new_file(path.c_str(), "r"));
  if (file != nullptr) return file;
  const int error = errno;
  ERR_clear_error();
  const std::string what = absl::StrCat(path, ": ", strerror(error));
  return error == EACCES ? absl::PermissionDeniedError(what)
                         : absl::NotFoundError(what);
}

// "" when it cannot be read, which whoever parses it finds out as well.
std::string TextOf(const std::string& path) {
  std::ifstream file(path);
  return {std::istreambuf_iterator<char>(file), {}};
}

absl::Status NoPem(const std::string& path, absl::string_view what) {
  return absl::InvalidArgumentError(
      absl::StrCat(path, ": no ", what, " in PEM: ", TlsError()));
}

Owned<BIO> Memory(absl::string_view text) {
  return Owned<BIO>(
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// The next one, or null.
Owned<X509> ReadPem(BIO* bytes) {
  return Owned<X509>(PEM_read_bio_X509(bytes, nullptr, nullptr, nullptr));
}

int64_t UnixOf(const ASN1_TIME* time) {
  tm parts = {};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return 0;
  return timegm(&parts);
}

// Issuer and serial number.
std::string KeyOf(const X509_NAME* issuer, const ASN1_INTEGER* serial) {
  unsigned char* der = nullptr;
  const int size = i2d_X509_NAME(issuer, &der);
  std::string key;
  if (size > 0) {
    key.assign(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
  }
  OPENSSL_free(der);
  key += '#';
  key.append(reinterpret_cast<const char*>(ASN1_STRING_get0_data(serial)),
             static_cast<size_t>(ASN1_STRING_length(serial)));
  return key;
}

// The whole file: one certificate at least.
absl::StatusOr<std::vector<Owned<X509>>> ReadCertificates(
    const std::string& path) {
  absl::StatusOr<Owned<BIO>> file = Open(path);
  if (!file.ok()) return file.status();
  std::vector<Owned<X509>> all;
  while (Owned<X509> next = ReadPem(file->get())) {
    all.push_back(std::move(next));
  }
  if (all.empty()) return NoPem(path, "certificate");
  ERR_clear_error();  // the end of the file
  return all;
}

absl::StatusOr<std::set<std::string>> ReadRevoked(
    const std::string& path, const std::vector<Owned<X509>>& trusted) {
  std::set<std::string> revoked;
  if (path.empty()) return revoked;
  absl::StatusOr<Owned<BIO>> file = Open(path);
  if (!file.ok()) return file.status();
  int lists = 0;
  while (true) {
    const Owned<X509_CRL> list(
        PEM_read_bio_X509_CRL(file->get(), nullptr, nullptr, nullptr));
    if (list == nullptr) break;
    ++lists;
    const X509_NAME* const issuer = X509_CRL_get_issuer(list.get());
    bool signed_by_ours = false;
    for (const Owned<X509>& ca : trusted) {
      signed_by_ours |=
          X509_NAME_cmp(X509_get_subject_name(ca.get()), issuer) == 0 &&
          X509_CRL_verify(list.get(), X509_get0_pubkey(ca.get())) == 1;
    }
    if (!signed_by_ours) {
      ERR_clear_error();
      return absl::InvalidArgumentError(
          absl::StrCat(path, ": a list that the CA has not signed"));
    }
    STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list.get());
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
      revoked.insert(KeyOf(issuer, X509_REVOKED_get0_serialNumber(
                                       sk_X509_REVOKED_value(entries, i))));
    }
  }
  if (lists == 0) return NoPem(path, "list of revoked certificates");
  ERR_clear_error();
  return revoked;
}

absl::Status LoadOwn(const TlsFiles& files, SSL_CTX* ssl) {
  struct stat key = {};
  if (stat(files.key.c_str(), &key) != 0) {
    return absl::NotFoundError(absl::StrCat(files.key, ": ", strerror(errno)));
  }
  if ((key.st_mode & S_IRWXO) != 0) {
    return absl::PermissionDeniedError(absl::StrCat(
        files.key, ": everybody on this host may read the key; chmod o= it"));
  }
  const absl::StatusOr<Owned<BIO>> certificate = Open(files.certificate);
  if (!certificate.ok()) return certificate.status();
  if (SSL_CTX_use_certificate_chain_file(ssl, files.certificate.c_str()) != 1) {
    return NoPem(files.certificate, "certificate");
  }
  // Which also compares it with the certificate.
  if (SSL_CTX_use_PrivateKey_file(ssl, files.key.c_str(), SSL_FILETYPE_PEM) !=
      1) {
    const std::string why = TlsError();
    return absl::InvalidArgumentError(absl::StrCat(
        files.key, ": not the key of ", files.certificate, ": ", why));
  }
  return absl::OkStatus();
}

absl::StatusOr<Principal> ReadPrincipal(X509* certificate) {
  Principal principal;
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (at >= 0) {
    unsigned char* name = nullptr;
    const int size = ASN1_STRING_to_UTF8(
        &name, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (size > 0) {
      principal.name.assign(reinterpret_cast<const char*>(name),
                            static_cast<size_t>(size));
    }
    OPENSSL_free(name);
  }
  principal.certificate = KeyOf(X509_get_issuer_name(certificate),
                                X509_get0_serialNumber(certificate));
  principal.expires_unix = UnixOf(X509_get0_notAfter(certificate));
  const Owned<GENERAL_NAMES> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; names != nullptr && i < sk_GENERAL_NAME_num(names.get());
       ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_URI) continue;
    const ASN1_IA5STRING* const uri = name->d.uniformResourceIdentifier;
    absl::StatusOr<Grant> grant = ParseGrantUri(absl::string_view(
        reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)),
        static_cast<size_t>(ASN1_STRING_length(uri))));
    if (grant.ok()) {
      principal.grants.push_back(*std::move(grant));
    } else if (!absl::IsNotFound(grant.status())) {
      return absl::UnauthenticatedError(grant.status().message());
    }
  }
  return principal;
}

}  // namespace

struct TlsContext::Loaded {
  Stamps stamps;
  std::shared_ptr<SSL_CTX> ssl;
  std::set<std::string> revoked;
  int64_t expires_unix = 0;
  TlsFiles texts;

  static absl::StatusOr<std::shared_ptr<const Loaded>> Load(
      const TlsFiles& files);
};

absl::StatusOr<std::shared_ptr<const TlsContext::Loaded>>
TlsContext::Loaded::Load(const TlsFiles& files) {
  auto loaded = std::make_shared<Loaded>();
  // Before they are read: what changes meanwhile is found at the next look.
  loaded->stamps = StampsOf(files);
  loaded->texts = {TextOf(files.ca), TextOf(files.certificate),
                   TextOf(files.key), ""};
  const auto trusted = ReadCertificates(files.ca);
  if (!trusted.ok()) return trusted.status();
  auto revoked = ReadRevoked(files.revoked, *trusted);
  if (!revoked.ok()) return revoked.status();
  loaded->revoked = *std::move(revoked);

  loaded->ssl =
      std::shared_ptr<SSL_CTX>(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX* const ssl = loaded->ssl.get();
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
  SSL_CTX_set_read_ahead(ssl, 1);
  // Connections last, so none is worth remembering.
  SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(ssl, 0);
  // A client without a certificate may have a token.
  SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, nullptr);
  X509_STORE* const store = SSL_CTX_get_cert_store(ssl);
  for (const Owned<X509>& ca : *trusted) {
    X509_STORE_add_cert(store, ca.get());
    SSL_CTX_add_client_CA(ssl, ca.get());
  }
  if (!files.certificate.empty()) {
    const absl::Status own = LoadOwn(files, ssl);
    if (!own.ok()) return own;
    loaded->expires_unix =
        UnixOf(X509_get0_notAfter(SSL_CTX_get0_certificate(ssl)));
  }
  return loaded;
}

absl::StatusOr<std::shared_ptr<TlsContext>> TlsContext::Make(TlsFiles files) {
  if (files.certificate.empty() != files.key.empty()) {
    return absl::InvalidArgumentError(
        "a certificate and its key are given together");
  }
  if (files.ca.empty()) {
    return absl::InvalidArgumentError(
        "TLS needs the file of the CA that is trusted");
  }
  auto loaded = Loaded::Load(files);
  if (!loaded.ok()) return loaded.status();
  std::shared_ptr<TlsContext> context(new TlsContext(std::move(files)));
  context->loaded_ = *std::move(loaded);
  return context;
}

absl::Status TlsContext::Refresh() {
  const Stamps stamps = StampsOf(files_);
  {
    const std::lock_guard lock(mutex_);
    if (stamps == loaded_->stamps) return absl::OkStatus();
  }
  auto loaded = Loaded::Load(files_);
  if (!loaded.ok()) return loaded.status();
  const std::lock_guard lock(mutex_);
  loaded_ = *std::move(loaded);
  return absl::OkStatus();
}

std::shared_ptr<SSL_CTX> TlsContext::ssl() const {
  const std::lock_guard lock(mutex_);
  return loaded_->ssl;
}

int64_t TlsContext::expires_unix() const {
  const std::lock_guard lock(mutex_);
  return loaded_->expires_unix;
}

TlsFiles TlsContext::texts() const {
  const std::lock_guard lock(mutex_);
  return loaded_->texts;
}

absl::Status TlsContext::CheckServer(absl::string_view pem) const {
  const absl::StatusOr<Principal> principal = kv739::ReadPrincipal(pem);
  return principal.ok() ? CheckServer(&*principal) : principal.status();
}

absl::Status TlsContext::CheckServer(const Principal* principal) const {
  if (principal == nullptr || !principal->May(Role::kNode)) {
    return absl::UnauthenticatedError(
        absl::StrCat("\"", principal == nullptr ? "" : principal->name,
                     "\" is no server: its certificate has not the role node"));
  }
  return StillGood(*principal);
}

absl::Status TlsContext::CheckClient(absl::string_view pem,
                                     absl::string_view chain) const {
  const Owned<X509> certificate = ReadPem(Memory(pem).get());
  const absl::StatusOr<Principal> principal = kv739::ReadPrincipal(pem);
  if (!principal.ok()) return principal.status();
  const Owned<STACK_OF(X509)> between(sk_X509_new_null());
  const Owned<BIO> rest = Memory(chain);
  while (Owned<X509> next = ReadPem(rest.get())) {
    if (sk_X509_push(between.get(), next.get()) > 0) (void)next.release();
  }
  ERR_clear_error();  // the end of the text
  const std::shared_ptr<SSL_CTX> trusted = ssl();
  const Owned<X509_STORE_CTX> check(X509_STORE_CTX_new());
  X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(trusted.get()),
                      certificate.get(), between.get());
  X509_STORE_CTX_set_default(check.get(), "ssl_client");
  if (X509_verify_cert(check.get()) != 1) {
    ERR_clear_error();
    return absl::UnauthenticatedError(absl::StrCat(
        "the certificate of \"", principal->name, "\" is refused: ",
        X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get()))));
  }
  return absl::OkStatus();
}

absl::Status TlsContext::StillGood(const Principal& principal) const {
  if (principal.expires_unix != 0 && principal.expires_unix <= time(nullptr)) {
    return absl::UnauthenticatedError(
        absl::StrCat("what \"", principal.name, "\" has shown has expired"));
  }
  return CheckNotRevoked(principal);
}

absl::Status TlsContext::CheckNotRevoked(const Principal& principal) const {
  const std::lock_guard lock(mutex_);
  if (loaded_->revoked.contains(principal.certificate)) {
    return absl::UnauthenticatedError(absl::StrCat(
        "the certificate of \"", principal.name, "\" was revoked"));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<const Principal>> PrincipalOf(const SSL* ssl) {
  const Owned<X509> certificate(SSL_get1_peer_certificate(ssl));
  if (certificate == nullptr) return std::shared_ptr<const Principal>();
  absl::StatusOr<Principal> principal = ReadPrincipal(certificate.get());
  if (!principal.ok()) return principal.status();
  return std::make_shared<const Principal>(*std::move(principal));
}

absl::StatusOr<Principal> ReadPrincipal(absl::string_view pem) {
  const Owned<X509> certificate = ReadPem(Memory(pem).get());
  if (certificate == nullptr) {
    return absl::UnauthenticatedError(
        absl::StrCat("no certificate in PEM: ", TlsError()));
  }
  return ReadPrincipal(certificate.get());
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
