#include "tests/support/security/pki.h"

#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>

#include <atomic>
#include <memory>

#include "kv/net/x509.h"

namespace kv739::test {
namespace {

x509::Certificate LeafOf(const Issued& issued) {
  return x509::ParseCertificates(issued.certificate).items.at(0);
}

template <typename Write>
std::string WrittenBy(Write write) {
  const std::shared_ptr<BIO> out(BIO_new(BIO_s_mem()), BIO_free);
  write(out.get());
  char* text = nullptr;
  const long size = BIO_get_mem_data(out.get(), &text);
  return {text, static_cast<size_t>(size)};
}

// `issuer` null: self-signed.
Issued IssueBy(const Issued* issuer, const IssueOptions& options) {
  static std::atomic<long> serial{0};
  const x509::Key key(options.rsa_bits == 0 ? EVP_EC_gen("P-256")
                                            : EVP_RSA_gen(options.rsa_bits),
                      EVP_PKEY_free);
  const x509::Certificate made(X509_new(), X509_free);
  const x509::Certificate parent = issuer == nullptr ? made : LeafOf(*issuer);
  X509* const x = made.get();
  X509_set_version(x, X509_VERSION_3);
  ASN1_INTEGER_set(X509_get_serialNumber(x), ++serial);
  X509_gmtime_adj(X509_getm_notBefore(x), options.from_s);
  X509_gmtime_adj(X509_getm_notAfter(x), options.until_s);
  X509_set_pubkey(x, key.get());
  X509_NAME_add_entry_by_txt(
      X509_get_subject_name(x), options.name_field.c_str(), MBSTRING_UTF8,
      reinterpret_cast<const unsigned char*>(options.name.c_str()), -1, -1, 0);
  X509_set_issuer_name(x, X509_get_subject_name(parent.get()));
  const auto extend = [&](int kind, const std::string& value) {
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, parent.get(), x, nullptr, nullptr, 0);
    X509_EXTENSION* const extension =
        X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
    X509_add_ext(x, extension, -1);
    X509_EXTENSION_free(extension);
  };
  extend(NID_subject_key_identifier, "hash");
  extend(NID_authority_key_identifier, "keyid");
  if (options.role.empty()) {
    extend(NID_basic_constraints, "critical,CA:TRUE");
    extend(NID_key_usage, "critical,keyCertSign,cRLSign");
  } else {
    extend(NID_ext_key_usage, options.usage);
    extend(NID_subject_alt_name, options.hosts + "URI:kv739:" + options.role);
  }
  const x509::Key signer =
      issuer == nullptr ? key : x509::ParseKey(issuer->key).value();
  X509_sign(x, signer.get(), EVP_sha256());
  Issued issued = {x509::ToPem(x509::Certificates{made}), x509::ToPem(key),
                   x509::NotAfter(made), issuer == nullptr};
  if (issuer != nullptr && !issuer->is_root) {
    issued.certificate += issuer->certificate;
  }
  return issued;
}

}  // namespace

Issued IssueRoot(const std::string& name, int64_t until_s) {
  return IssueBy(nullptr, {.name = name, .role = "", .until_s = until_s});
}

Issued Issue(const Issued& issuer, const IssueOptions& options) {
  return IssueBy(&issuer, options);
}

std::string IssueCrl(const Issued& issuer, const std::vector<Issued>& revoked) {
  const x509::Crl crl(X509_CRL_new(), X509_CRL_free);
  const std::shared_ptr<ASN1_TIME> now(X509_gmtime_adj(nullptr, 0),
                                       ASN1_TIME_free);
  X509_CRL_set_version(crl.get(), X509_CRL_VERSION_2);
  X509_CRL_set_issuer_name(crl.get(),
                           X509_get_subject_name(LeafOf(issuer).get()));
  X509_CRL_set1_lastUpdate(crl.get(), now.get());
  for (const Issued& each : revoked) {
    X509_REVOKED* const entry = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(entry,
                                  X509_get_serialNumber(LeafOf(each).get()));
    X509_REVOKED_set_revocationDate(entry, now.get());
    X509_CRL_add0_revoked(crl.get(), entry);
  }
  X509_CRL_sign(crl.get(), x509::ParseKey(issuer.key).value().get(),
                EVP_sha256());
  return WrittenBy([&](BIO* out) { PEM_write_bio_X509_CRL(out, crl.get()); });
}

std::string EncryptKey(const std::string& key) {
  return WrittenBy([&](BIO* out) {
    PEM_write_bio_PKCS8PrivateKey(out, x509::ParseKey(key).value().get(),
                                  EVP_aes_128_cbc(), "phrase", 6, nullptr,
                                  nullptr);
  });
}

}  // namespace kv739::test
