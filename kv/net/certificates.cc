#include "kv/net/certificates.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/net/tls.h"
#include "kv/net/x509.h"

namespace kv739::pki {
namespace {

constexpr long kDay = 24L * 60 * 60;
// Clocks differ, and a certificate is used at once.
constexpr long kBefore = -60L * 60;

struct Freer {
  void operator()(BIO* bio) const { BIO_free_all(bio); }
  void operator()(ASN1_STRING* string) const { ASN1_STRING_free(string); }
};
template <typename T>
using Owned = std::unique_ptr<T, Freer>;

Owned<BIO> Reader(const std::string& text) {
  return Owned<BIO>(
      BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

// What `write` has written.
template <typename Write>
std::string TextOf(Write write) {
  const Owned<BIO> bio(BIO_new(BIO_s_mem()));
  write(bio.get());
  char* text = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &text);
  return {text, static_cast<size_t>(size)};
}

absl::Status Failed() {
  return absl::InternalError(absl::StrCat("OpenSSL: ", TlsError()));
}

using x509::Certificates;
using RevocationLists = std::vector<x509::Crl>;

Certificates ReadCertificates(const std::string& pem) {
  return x509::ParseCertificates(pem).items;
}

// A corrupt list is an error: to skip it would drop its revocations.
absl::StatusOr<RevocationLists> ReadLists(const std::string& pem) {
  x509::Parsed<x509::Crl> lists = x509::ParseCrls(pem);
  if (lists.truncated || (lists.items.empty() && !pem.empty())) {
    return absl::InvalidArgumentError("the revocation list is not valid PEM");
  }
  return std::move(lists.items);
}

std::string PemOf(const RevocationLists& lists) {
  return TextOf([&](BIO* bio) {
    for (const auto& list : lists) PEM_write_bio_X509_CRL(bio, list.get());
  });
}

std::vector<CertificateInfo> InfosOf(const Certificates& certificates) {
  std::vector<CertificateInfo> all;
  for (const x509::Certificate& one : certificates) {
    CertificateInfo& info = all.emplace_back();
    info.pem = x509::ToPem(Certificates{one});
    info.public_key = TextOf([&](BIO* bio) {
      i2d_X509_PUBKEY_bio(bio, X509_get_X509_PUBKEY(one.get()));
    });
    info.is_ca = X509_check_ca(one.get()) != 0;
    info.expires_unix = x509::NotAfter(one);
    const int64_t seconds = info.expires_unix - x509::NotBefore(one);
    info.days =
        static_cast<int>(std::max<int64_t>(1, (seconds + kDay / 2) / kDay));
  }
  return all;
}

// Two CAs may have the same name, so the signature decides.
bool HasSigned(X509* ca, X509* certificate) {
  const bool signed_it =
      X509_NAME_cmp(X509_get_subject_name(ca),
                    X509_get_issuer_name(certificate)) == 0 &&
      X509_verify(certificate, X509_get0_pubkey(ca)) == 1;
  ERR_clear_error();
  return signed_it;
}

// Moves the issuers of `certificate` out of `bundle`, the nearest first.
Certificates TakeIssuers(X509* certificate, Certificates bundle) {
  Certificates issuers;
  while (!HasSigned(certificate, certificate)) {
    const auto issuer = std::find_if(bundle.begin(), bundle.end(),
                                     [&](const x509::Certificate& ca) {
                                       return X509_check_ca(ca.get()) != 0 &&
                                              HasSigned(ca.get(), certificate);
                                     });
    if (issuer == bundle.end()) break;
    certificate = issuer->get();
    issuers.push_back(std::move(*issuer));
    bundle.erase(issuer);
  }
  return issuers;
}

bool Contains(X509_CRL* list, X509* certificate) {
  X509_REVOKED* entry = nullptr;
  return X509_CRL_get0_by_cert(list, &entry, certificate) == 1;
}

struct Signer {
  Certificates chain;  // its own certificate first
  x509::Key key;

  X509* certificate() const { return chain.front().get(); }
  // Peers have only the root.
  std::string Intermediates() const {
    std::string pem;
    for (const x509::Certificate& ca : chain) {
      if (!HasSigned(ca.get(), ca.get())) pem += x509::ToPem(Certificates{ca});
    }
    return pem;
  }
};

absl::StatusOr<Signer> ReadSigner(const KeyPair& ca) {
  Signer signer;
  signer.key.reset(
      PEM_read_bio_PrivateKey(Reader(ca.key).get(), nullptr, nullptr, nullptr),
      EVP_PKEY_free);
  Certificates bundle = ReadCertificates(ca.certificate);
  if (signer.key == nullptr) {
    return absl::InvalidArgumentError("the CA's key is not a PEM private key");
  }
  const auto own = std::find_if(
      bundle.begin(), bundle.end(), [&](const x509::Certificate& one) {
        return X509_check_private_key(one.get(), signer.key.get()) == 1;
      });
  ERR_clear_error();
  if (own == bundle.end()) {
    return absl::InvalidArgumentError(
        "the CA's key does not match a certificate in the CA's file");
  }
  x509::Certificate certificate = std::move(*own);
  bundle.erase(own);
  signer.chain = TakeIssuers(certificate.get(), std::move(bundle));
  signer.chain.insert(signer.chain.begin(), std::move(certificate));
  return signer;
}

bool AddExtension(X509* certificate, const X509* issuer, int kind,
                  const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, const_cast<X509*>(issuer), certificate, nullptr,
                 nullptr, 0);
  X509_EXTENSION* const extension =
      X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  if (extension == nullptr) return false;
  const bool added = X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return added;
}

// A certificate without subject, extensions and signature.
absl::StatusOr<x509::Certificate> Begin(int days, EVP_PKEY* key) {
  x509::Certificate certificate(X509_new(), X509_free);
  std::array<unsigned char, 16> serial;
  if (RAND_bytes(serial.data(), serial.size()) != 1) return Failed();
  serial[0] = static_cast<unsigned char>((serial[0] & 0x7f) | 0x40);
  BIGNUM* const number = BN_bin2bn(serial.data(), serial.size(), nullptr);
  BN_to_ASN1_INTEGER(number, X509_get_serialNumber(certificate.get()));
  BN_free(number);
  X509_set_version(certificate.get(), X509_VERSION_3);
  X509_gmtime_adj(X509_getm_notBefore(certificate.get()), kBefore);
  X509_gmtime_adj(X509_getm_notAfter(certificate.get()), days * kDay);
  X509_set_pubkey(certificate.get(), key);
  return certificate;
}

absl::StatusOr<x509::Certificate> Begin(const std::string& name, int days,
                                        EVP_PKEY* key) {
  absl::StatusOr<x509::Certificate> certificate = Begin(days, key);
  if (!certificate.ok()) return certificate;
  const std::string common = CommonNameOf(name);
  if (X509_NAME_add_entry_by_txt(
          X509_get_subject_name(certificate->get()), "CN", MBSTRING_UTF8,
          reinterpret_cast<const unsigned char*>(common.data()),
          static_cast<int>(common.size()), -1, 0) != 1) {
    ERR_clear_error();
    return absl::InvalidArgumentError("a name must be UTF-8 and not empty");
  }
  return certificate;
}

absl::StatusOr<KeyPair> Finish(const x509::Certificate& certificate,
                               const x509::Key& own, const x509::Key& signer) {
  if (X509_sign(certificate.get(), signer.get(), EVP_sha256()) == 0)
    return Failed();
  return KeyPair{x509::ToPem(Certificates{certificate}), x509::ToPem(own)};
}

// "DNS:db1" or "IP:10.0.0.1"; "" when it is neither.
std::string NameOf(const std::string& host) {
  in6_addr address;
  if (inet_pton(AF_INET, host.c_str(), &address) == 1 ||
      inet_pton(AF_INET6, host.c_str(), &address) == 1) {
    return absl::StrCat("IP:", host);
  }
  for (const char c : host) {
    if (!absl::ascii_isalnum(static_cast<unsigned char>(c)) && c != '-' &&
        c != '.' && c != '_' && c != '*') {
      return "";
    }
  }
  return host.empty() ? "" : absl::StrCat("DNS:", host);
}

// Dates the list, gives it the next CRL number and the issuer's key identifier
// (RFC 5280, 5.2), and signs it.
bool SignList(const Signer& signer, X509_CRL* list) {
  X509* const ca = signer.certificate();
  const time_t now = time(nullptr);
  // The list changes only by a revocation, and programs that enforce
  // nextUpdate must not start to reject everybody before the CA expires.
  const Owned<ASN1_STRING> this_update(ASN1_TIME_set(nullptr, now));
  const Owned<ASN1_STRING> next_update(ASN1_TIME_set(
      nullptr,
      std::max<time_t>(now + kDay, x509::NotAfter(signer.chain.front()))));
  Owned<ASN1_STRING> number(static_cast<ASN1_INTEGER*>(
      X509_CRL_get_ext_d2i(list, NID_crl_number, nullptr, nullptr)));
  if (number == nullptr) number.reset(ASN1_INTEGER_new());
  BIGNUM* const next = ASN1_INTEGER_to_BN(number.get(), nullptr);
  const bool counted = next != nullptr && BN_add_word(next, 1) == 1 &&
                       BN_to_ASN1_INTEGER(next, number.get()) != nullptr;
  BN_free(next);
  AUTHORITY_KEYID issuer = {};
  issuer.keyid = const_cast<ASN1_OCTET_STRING*>(X509_get0_subject_key_id(ca));
  return counted && X509_CRL_set_version(list, X509_CRL_VERSION_2) == 1 &&
         X509_CRL_set_issuer_name(list, X509_get_subject_name(ca)) == 1 &&
         X509_CRL_set1_lastUpdate(list, this_update.get()) == 1 &&
         X509_CRL_set1_nextUpdate(list, next_update.get()) == 1 &&
         X509_CRL_add1_ext_i2d(list, NID_crl_number, number.get(), 0,
                               X509V3_ADD_REPLACE) == 1 &&
         (issuer.keyid == nullptr ||
          X509_CRL_add1_ext_i2d(list, NID_authority_key_identifier, &issuer, 0,
                                X509V3_ADD_REPLACE) == 1) &&
         X509_CRL_sort(list) == 1 &&
         X509_CRL_sign(list, signer.key.get(), EVP_sha256()) != 0;
}

}  // namespace

std::vector<CertificateInfo> ParseCertificates(const std::string& pem) {
  return InfosOf(ReadCertificates(pem));
}

std::vector<CertificateInfo> IssuersOf(const std::string& certificate,
                                       const std::string& bundle) {
  const Certificates own = ReadCertificates(certificate);
  if (own.empty()) return {};
  return InfosOf(TakeIssuers(own.front().get(), ReadCertificates(bundle)));
}

std::string CommonNameOf(const std::string& name) {
  constexpr size_t kMaxCharacters = 64;
  constexpr size_t kHashDigits = 16;
  std::vector<size_t> starts;  // of the UTF-8 characters
  for (size_t i = 0; i < name.size(); ++i) {
    if ((name[i] & 0xc0) != 0x80) starts.push_back(i);
  }
  if (starts.size() <= kMaxCharacters) return name;
  return absl::StrCat(
      name.substr(0, starts[kMaxCharacters - kHashDigits - 1]), "-",
      absl::BytesToHexString(HashToken(name)).substr(0, kHashDigits));
}

bool IsHost(const std::string& host) { return !NameOf(host).empty(); }

absl::StatusOr<std::vector<CertificateInfo>> SigningChain(const KeyPair& ca) {
  const absl::StatusOr<Signer> signer = ReadSigner(ca);
  if (!signer.ok()) return signer.status();
  return InfosOf(signer->chain);
}

absl::StatusOr<KeyPair> MakeCa(const std::string& name, int days) {
  const x509::Key key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  if (key == nullptr) return Failed();
  auto certificate = Begin(name, days, key.get());
  if (!certificate.ok()) return certificate.status();
  X509* const ca = certificate->get();
  X509_set_issuer_name(ca, X509_get_subject_name(ca));
  if (!AddExtension(ca, ca, NID_basic_constraints, "critical,CA:TRUE") ||
      !AddExtension(ca, ca, NID_key_usage, "critical,keyCertSign,cRLSign") ||
      !AddExtension(ca, ca, NID_subject_key_identifier, "hash")) {
    return Failed();
  }
  return Finish(*certificate, key, key);
}

absl::StatusOr<KeyPair> MakeCertificate(const KeyPair& ca,
                                        const CertificateWish& wish) {
  const absl::StatusOr<Signer> signer = ReadSigner(ca);
  if (!signer.ok()) return signer.status();
  const x509::Key key(EVP_EC_gen("P-256"), EVP_PKEY_free);
  if (key == nullptr) return Failed();
  auto certificate = Begin(wish.name, wish.days, key.get());
  if (!certificate.ok()) return certificate.status();
  X509* const made = certificate->get();
  X509_gmtime_adj(X509_getm_notBefore(made), kBefore - wish.days_before * kDay);
  X509_set_issuer_name(made, X509_get_subject_name(signer->certificate()));
  std::vector<std::string> names;
  for (const std::string& host : wish.hosts) {
    names.push_back(NameOf(host));
    if (names.back().empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("\"", host, "\" is not a host name or an IP address"));
    }
  }
  for (const Grant& grant : wish.grants) {
    names.push_back(absl::StrCat("URI:", GrantUri(grant)));
  }
  const X509* const issuer = signer->certificate();
  if (!AddExtension(made, issuer, NID_basic_constraints, "critical,CA:FALSE") ||
      !AddExtension(made, issuer, NID_key_usage, "critical,digitalSignature") ||
      !AddExtension(
          made, issuer, NID_ext_key_usage,
          wish.hosts.empty() ? "clientAuth" : "serverAuth,clientAuth") ||
      !AddExtension(made, issuer, NID_authority_key_identifier,
                    "keyid,issuer") ||
      !AddExtension(made, issuer, NID_subject_alt_name,
                    absl::StrJoin(names, ","))) {
    return Failed();
  }
  absl::StatusOr<KeyPair> pair = Finish(*certificate, key, signer->key);
  if (pair.ok()) pair->certificate += signer->Intermediates();
  return pair;
}

absl::StatusOr<std::string> Renew(const KeyPair& ca,
                                  const std::string& certificate, int days) {
  const absl::StatusOr<Signer> signer = ReadSigner(ca);
  if (!signer.ok()) return signer.status();
  const Certificates file = ReadCertificates(certificate);
  if (file.empty()) return absl::InvalidArgumentError("not a PEM certificate");
  X509* const old = file.front().get();
  const auto renewed = Begin(days, X509_get0_pubkey(old));
  if (!renewed.ok()) return renewed.status();
  X509* const made = renewed->get();
  X509_set_subject_name(made, X509_get_subject_name(old));
  X509_set_issuer_name(made, X509_get_subject_name(signer->certificate()));
  // Other extensions may describe the previous issuer.
  for (const int kind :
       {NID_basic_constraints, NID_key_usage, NID_ext_key_usage,
        NID_subject_alt_name, NID_subject_key_identifier}) {
    const int at = X509_get_ext_by_NID(old, kind, -1);
    if (at >= 0 && X509_add_ext(made, X509_get_ext(old, at), -1) != 1) {
      return Failed();
    }
  }
  if (!AddExtension(made, signer->certificate(), NID_authority_key_identifier,
                    "keyid,issuer") ||
      X509_sign(made, signer->key.get(), EVP_sha256()) == 0) {
    return Failed();
  }
  return x509::ToPem(Certificates{*renewed}) + signer->Intermediates();
}

absl::StatusOr<std::string> Revoke(const KeyPair& ca, const std::string& lists,
                                   const std::string& certificate) {
  const absl::StatusOr<Signer> signer = ReadSigner(ca);
  if (!signer.ok()) return signer.status();
  const Certificates file = ReadCertificates(certificate);
  if (!certificate.empty() &&
      (file.empty() || !HasSigned(signer->certificate(), file[0].get()))) {
    return absl::FailedPreconditionError("this CA has not signed it");
  }
  absl::StatusOr<RevocationLists> all = ReadLists(lists);
  if (!all.ok()) return all.status();
  const auto own =
      std::find_if(all->begin(), all->end(), [&](const x509::Crl& one) {
        return x509::IsSignedBy(one, signer->chain.front());
      });
  X509_CRL* const list =
      own != all->end()
          ? own->get()
          : all->emplace_back(X509_CRL_new(), X509_CRL_free).get();
  if (!file.empty() && !Contains(list, file[0].get())) {
    const Owned<ASN1_STRING> now(X509_gmtime_adj(nullptr, 0));
    X509_REVOKED* const entry = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(file[0].get()));
    X509_REVOKED_set_revocationDate(entry, now.get());
    X509_CRL_add0_revoked(list, entry);
  }
  if (!SignList(*signer, list)) return Failed();
  return PemOf(*all);
}

absl::StatusOr<bool> IsRevoked(const std::string& certificate,
                               const std::string& lists) {
  const absl::StatusOr<RevocationLists> all = ReadLists(lists);
  if (!all.ok()) return all.status();
  const Certificates file = ReadCertificates(certificate);
  return !file.empty() &&
         std::any_of(all->begin(), all->end(), [&](const x509::Crl& one) {
           return Contains(one.get(), file[0].get());
         });
}

absl::StatusOr<std::string> ListsSignedBy(const std::string& bundle,
                                          const std::string& lists) {
  absl::StatusOr<RevocationLists> all = ReadLists(lists);
  if (!all.ok()) return all.status();
  const Certificates cas = ReadCertificates(bundle);
  std::erase_if(*all, [&](const x509::Crl& list) {
    return std::none_of(cas.begin(), cas.end(),
                        [&](const x509::Certificate& ca) {
                          return x509::IsSignedBy(list, ca);
                        });
  });
  return PemOf(*all);
}

}  // namespace kv739::pki
