#include "kv/net/x509.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace kv739::x509 {
namespace {

struct Deleter {
  void operator()(BIO* bio) const { BIO_free_all(bio); }
  void operator()(ASN1_INTEGER* number) const { ASN1_INTEGER_free(number); }
  void operator()(GENERAL_NAMES* names) const { GENERAL_NAMES_free(names); }
  void operator()(X509_STORE_CTX* check) const { X509_STORE_CTX_free(check); }
  // Its elements are borrowed.
  void operator()(STACK_OF(X509) * stack) const { sk_X509_free(stack); }
};
template <typename T>
using Owned = std::unique_ptr<T, Deleter>;

Owned<BIO> ReaderOf(absl::string_view text) {
  return Owned<BIO>(BIO_new_mem_buf(text.empty() ? "" : text.data(),
                                    static_cast<int>(text.size())));
}

std::string TextOf(const Owned<BIO>& bio) {
  char* text = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &text);
  return size > 0 ? std::string(text, static_cast<size_t>(size)) : "";
}

// OpenSSL's default would prompt on the terminal or read standard input.
int NoPassPhrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* asked) {
  if (asked != nullptr) *static_cast<bool*>(asked) = true;
  return -1;
}

// OpenSSL takes an incomplete BEGIN line for a comment.
bool EndsInBeginLine(absl::string_view pem) {
  constexpr absl::string_view kBegin = "-----BEGIN";
  pem = absl::StripTrailingAsciiWhitespace(pem);
  const absl::string_view line = pem.substr(pem.rfind('\n') + 1);
  return !line.empty() &&
         (absl::StartsWith(line, kBegin) || absl::StartsWith(kBegin, line));
}

template <typename T>
Parsed<std::shared_ptr<T>> ParseAll(absl::string_view pem, size_t limit,
                                    T* (*read)(BIO*, T**, pem_password_cb*,
                                               void*),
                                    void (*release)(T*)) {
  Parsed<std::shared_ptr<T>> parsed;
  const Owned<BIO> reader = ReaderOf(pem);
  ERR_clear_error();
  while (parsed.items.size() < limit) {
    T* const item = read(reader.get(), nullptr, NoPassPhrase, nullptr);
    if (item == nullptr) {
      parsed.truncated =
          ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE ||
          EndsInBeginLine(pem);
      break;
    }
    parsed.items.emplace_back(item, release);
  }
  ERR_clear_error();
  return parsed;
}

int64_t UnixOf(const ASN1_TIME* time) {
  tm parts = {};
  if (ASN1_TIME_to_tm(time, &parts) != 1) return 0;
  return timegm(&parts);
}

absl::string_view ViewOf(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
          static_cast<size_t>(ASN1_STRING_length(text))};
}

// Null if there are none, which OpenSSL counts as -1 elements.
Owned<GENERAL_NAMES> AlternativeNames(const Certificate& certificate) {
  return Owned<GENERAL_NAMES>(static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(
      certificate.get(), NID_subject_alt_name, nullptr, nullptr)));
}

// Servers pass this to each other, so its form is fixed.
std::string IdOf(const X509_NAME* issuer, const ASN1_INTEGER* serial) {
  unsigned char* der = nullptr;
  const int size = i2d_X509_NAME(issuer, &der);
  std::string id;
  if (size > 0) {
    id.assign(reinterpret_cast<const char*>(der), static_cast<size_t>(size));
  }
  OPENSSL_free(der);
  const absl::string_view number = ViewOf(serial);
  return id.append("#").append(number.data(), number.size());
}

std::string RevocationIdOf(const Certificate& holder,
                           absl::string_view serial) {
  const std::string both =
      absl::StrCat(ViewOf(X509_get0_pubkey_bitstr(holder.get())), serial);
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash = {};
  EVP_Digest(both.data(), both.size(), hash.data(), nullptr, EVP_sha256(),
             nullptr);
  return {hash.begin(), hash.begin() + kRevocationIdBytes};
}

std::vector<const ASN1_INTEGER*> SerialsOf(const Crl& crl) {
  // The first lookup sorts the entries, under a lock. After this one no other
  // thread reorders them.
  const Owned<ASN1_INTEGER> zero(ASN1_INTEGER_new());
  ASN1_INTEGER_set(zero.get(), 0);
  X509_CRL_get0_by_serial(crl.get(), nullptr, zero.get());
  std::vector<const ASN1_INTEGER*> serials;
  STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(crl.get());
  const int count = std::max(0, sk_X509_REVOKED_num(entries));  // -1 if null
  serials.reserve(count);
  for (int i = 0; i < count; ++i) {
    serials.push_back(
        X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i)));
  }
  return serials;
}

}  // namespace

Parsed<Certificate> ParseCertificates(absl::string_view pem, size_t limit) {
  // Also reads the form that `openssl x509 -trustout` writes.
  return ParseAll(pem, limit, PEM_read_bio_X509_AUX, X509_free);
}

Parsed<Crl> ParseCrls(absl::string_view pem) {
  return ParseAll(pem, SIZE_MAX, PEM_read_bio_X509_CRL, X509_CRL_free);
}

bool HasKey(absl::string_view pem) {
  return absl::StrContains(pem, "PRIVATE KEY-----");
}

absl::StatusOr<Key> ParseKey(absl::string_view pem) {
  bool encrypted = false;
  EVP_PKEY* const key = PEM_read_bio_PrivateKey(ReaderOf(pem).get(), nullptr,
                                                NoPassPhrase, &encrypted);
  ERR_clear_error();
  if (key != nullptr) return Key(key, EVP_PKEY_free);
  return absl::InvalidArgumentError(
      encrypted ? "the key is protected by a pass phrase, which is not "
                  "supported; decrypt it with `openssl pkey`"
                : "no complete private key in PEM format");
}

std::string ToPem(const Certificates& certificates) {
  const Owned<BIO> out(BIO_new(BIO_s_mem()));
  for (const Certificate& certificate : certificates) {
    PEM_write_bio_X509(out.get(), certificate.get());
  }
  return TextOf(out);
}

std::string ToPem(const Key& key) {
  const Owned<BIO> out(BIO_new(BIO_s_mem()));
  PEM_write_bio_PrivateKey(out.get(), key.get(), nullptr, nullptr, 0, nullptr,
                           nullptr);
  return TextOf(out);
}

std::string NameOf(const X509_NAME* name) {
  const int at = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
  if (at < 0) {
    const Owned<BIO> text(BIO_new(BIO_s_mem()));
    X509_NAME_print_ex(text.get(), name, 0, XN_FLAG_RFC2253);
    return TextOf(text);
  }
  unsigned char* bytes = nullptr;
  const int size = ASN1_STRING_to_UTF8(
      &bytes, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, at)));
  std::string text;
  if (size > 0) {
    text.assign(reinterpret_cast<const char*>(bytes),
                static_cast<size_t>(size));
  }
  OPENSSL_free(bytes);
  return text;
}

std::string NameOf(const Certificate& certificate) {
  std::string subject = NameOf(X509_get_subject_name(certificate.get()));
  if (!subject.empty()) return subject;
  const Owned<GENERAL_NAMES> names = AlternativeNames(certificate);
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS && name->type != GEN_EMAIL &&
        name->type != GEN_URI)
      continue;
    const absl::string_view text = ViewOf(name->d.ia5);
    if (!absl::StartsWith(text, "kv739:")) return std::string(text);
  }
  return "serial " + absl::BytesToHexString(
                         ViewOf(X509_get0_serialNumber(certificate.get())));
}

bool KeepsAHost(const Certificate& next, const Certificate& previous) {
  const Owned<GENERAL_NAMES> names = AlternativeNames(previous);
  bool had_any = false;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS && name->type != GEN_IPADD) continue;
    had_any = true;
    const absl::string_view host = ViewOf(name->d.ia5);
    const int matches =
        name->type == GEN_DNS
            ? X509_check_host(next.get(), host.data(), host.size(), 0, nullptr)
            : X509_check_ip(next.get(), ASN1_STRING_get0_data(name->d.ip),
                            host.size(), 0);
    if (matches == 1) return true;
  }
  return !had_any;
}

int64_t NotBefore(const Certificate& certificate) {
  return UnixOf(X509_get0_notBefore(certificate.get()));
}

int64_t NotAfter(const Certificate& certificate) {
  return UnixOf(X509_get0_notAfter(certificate.get()));
}

const Certificate& FirstToExpire(const Certificates& chain) {
  return *std::min_element(chain.begin(), chain.end(),
                           [](const Certificate& a, const Certificate& b) {
                             return NotAfter(a) < NotAfter(b);
                           });
}

Principal WithoutRoles(const Certificate& certificate) {
  Principal principal;
  principal.name = NameOf(certificate);
  principal.certificate = IdOf(X509_get_issuer_name(certificate.get()),
                               X509_get0_serialNumber(certificate.get()));
  principal.expires_unix = NotAfter(certificate);
  return principal;
}

absl::StatusOr<Principal> PrincipalOf(const Certificate& certificate) {
  Principal principal = WithoutRoles(certificate);
  const Owned<GENERAL_NAMES> names = AlternativeNames(certificate);
  for (int i = 0; names != nullptr && i < sk_GENERAL_NAME_num(names.get());
       ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_URI) continue;
    absl::StatusOr<Grant> grant =
        ParseGrantUri(ViewOf(name->d.uniformResourceIdentifier));
    if (grant.ok()) {
      principal.grants.push_back(*std::move(grant));
    } else if (!absl::IsNotFound(grant.status())) {
      return absl::UnauthenticatedError(grant.status().message());
    }
  }
  return principal;
}

Store MakeStore(const Certificates& authorities) {
  Store store(X509_STORE_new(), X509_STORE_free);
  for (const Certificate& authority : authorities) {
    X509_STORE_add_cert(store.get(), authority.get());
  }
  return store;
}

absl::StatusOr<Certificates> BuildChain(const Store& store,
                                        const Certificates& presented,
                                        Purpose purpose, Dates dates) {
  const Owned<STACK_OF(X509)> untrusted(sk_X509_new_null());
  for (size_t i = 1; i < presented.size(); ++i) {
    sk_X509_push(untrusted.get(), presented[i].get());
  }
  const Owned<X509_STORE_CTX> check(X509_STORE_CTX_new());
  if (check == nullptr ||
      X509_STORE_CTX_init(check.get(), store.get(), presented.front().get(),
                          untrusted.get()) != 1) {
    ERR_clear_error();
    return absl::UnauthenticatedError("out of memory");
  }
  if (purpose != Purpose::kAny) {
    X509_STORE_CTX_set_default(
        check.get(), purpose == Purpose::kClient ? "ssl_client" : "ssl_server");
  }
  if (dates == Dates::kIgnore) {
    X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME);
  }
  const bool verified = X509_verify_cert(check.get()) == 1;
  ERR_clear_error();
  if (!verified) {
    return absl::UnauthenticatedError(
        X509_verify_cert_error_string(X509_STORE_CTX_get_error(check.get())));
  }
  Certificates chain;
  STACK_OF(X509)* const built = X509_STORE_CTX_get0_chain(check.get());
  for (int i = 0; i < sk_X509_num(built); ++i) {
    X509_up_ref(sk_X509_value(built, i));
    chain.emplace_back(sk_X509_value(built, i), X509_free);
  }
  return chain;
}

bool IsSignedBy(const Crl& crl, const Certificate& issuer) {
  const bool signed_by =
      X509_NAME_cmp(X509_get_subject_name(issuer.get()),
                    X509_CRL_get_issuer(crl.get())) == 0 &&
      X509_CRL_verify(crl.get(), X509_get0_pubkey(issuer.get())) == 1;
  ERR_clear_error();
  return signed_by;
}

bool Supersedes(const Crl& next, const Crl& previous) {
  std::vector<std::string> kept = EntriesOf(next);
  std::vector<std::string> revoked = EntriesOf(previous);
  std::sort(kept.begin(), kept.end());
  std::sort(revoked.begin(), revoked.end());
  if (std::includes(kept.begin(), kept.end(), revoked.begin(), revoked.end()))
    return true;
  const auto number_of = [](const Crl& crl) {
    return Owned<ASN1_INTEGER>(static_cast<ASN1_INTEGER*>(
        X509_CRL_get_ext_d2i(crl.get(), NID_crl_number, nullptr, nullptr)));
  };
  const Owned<ASN1_INTEGER> number = number_of(next);
  const Owned<ASN1_INTEGER> before = number_of(previous);
  if (number != nullptr && before != nullptr)
    return ASN1_INTEGER_cmp(number.get(), before.get()) > 0;
  return UnixOf(X509_CRL_get0_lastUpdate(next.get())) >
         UnixOf(X509_CRL_get0_lastUpdate(previous.get()));
}

Certificate FindRevoked(const Certificates& chain,
                        const std::vector<Crl>& crls) {
  for (size_t i = 0; i + 1 < chain.size(); ++i) {
    for (const Crl& crl : crls) {
      // The signature last: checking it hashes the whole list.
      if (X509_CRL_get0_by_cert(crl.get(), nullptr, chain[i].get()) == 1 &&
          IsSignedBy(crl, chain[i + 1])) {
        return chain[i];
      }
    }
  }
  return nullptr;
}

std::vector<std::string> EntriesOf(const Crl& crl) {
  std::vector<std::string> ids;
  for (const ASN1_INTEGER* serial : SerialsOf(crl)) {
    ids.push_back(IdOf(X509_CRL_get_issuer(crl.get()), serial));
  }
  return ids;
}

std::string RevocationId(const Certificate& certificate,
                         const Certificate& issuer) {
  return RevocationIdOf(issuer,
                        ViewOf(X509_get0_serialNumber(certificate.get())));
}

std::string KeyRevocationId(const Certificate& certificate) {
  return RevocationIdOf(certificate, "");
}

std::vector<std::string> RevocationIds(const Crl& crl,
                                       const Certificate& issuer) {
  std::vector<std::string> ids;
  for (const ASN1_INTEGER* serial : SerialsOf(crl)) {
    ids.push_back(RevocationIdOf(issuer, ViewOf(serial)));
  }
  return ids;
}

}  // namespace kv739::x509
