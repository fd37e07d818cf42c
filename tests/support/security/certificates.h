// Certificates of a CA in files of a directory of their own.
#ifndef KV739_TESTS_SUPPORT_SECURITY_CERTIFICATES_H_
#define KV739_TESTS_SUPPORT_SECURITY_CERTIFICATES_H_

#include <string>
#include <vector>

#include "kv/net/certificates.h"
#include "kv/net/principal.h"
#include "kv/net/tls.h"
#include "tests/support/process/process.h"

namespace kv739::test {

class TestCa {
 public:
  TestCa();
  TestCa(const TestCa&) = delete;
  TestCa& operator=(const TestCa&) = delete;

  std::string Path(const std::string& file) const {
    return dir_.path() + "/" + file;
  }
  // Days below 0: it has expired.
  TlsFiles Make(const std::string& name,
                const std::vector<Grant>& grants = {{Role::kNode, ""}},
                int days = 1) const;
  // Puts it on the list revoked.crl.
  void Revoke(const TlsFiles& files) const;

 private:
  TempDir dir_;
  pki::KeyPair ca_;
};

// With the mode that keys have.
void WriteKey(const std::string& path, const std::string& text);

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_SECURITY_CERTIFICATES_H_
