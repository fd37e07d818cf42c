// Certificates as other tools than `kv739 cert` issue them: with lifetimes of
// seconds, intermediate CAs and RSA keys. All texts are PEM.
#ifndef KV739_TESTS_SUPPORT_SECURITY_PKI_H_
#define KV739_TESTS_SUPPORT_SECURITY_PKI_H_

#include <cstdint>
#include <string>
#include <vector>

namespace kv739::test {

struct Issued {
  std::string certificate;  // followed by its intermediate CAs
  std::string key;
  int64_t expires_unix = 0;
  bool is_root = false;
};

struct IssueOptions {
  std::string name;
  std::string role = "node";  // "": a CA
  int64_t from_s = -3600;     // relative to now
  int64_t until_s = 365 * 86'400;
  std::string usage = "serverAuth,clientAuth";
  int rsa_bits = 0;  // 0: an EC key
  std::string hosts = "DNS:localhost,IP:127.0.0.1,";
  std::string name_field = "CN";
};

Issued IssueRoot(const std::string& name, int64_t until_s = 730 * 86'400);
// Valid for localhost and 127.0.0.1.
Issued Issue(const Issued& issuer, const IssueOptions& options);
std::string IssueCrl(const Issued& issuer,
                     const std::vector<Issued>& revoked = {});
// `key` protected by a pass phrase.
std::string EncryptKey(const std::string& key);

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_SECURITY_PKI_H_
