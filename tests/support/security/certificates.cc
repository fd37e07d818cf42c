#include "tests/support/security/certificates.h"

#include <sys/stat.h>

#include "absl/status/statusor.h"

namespace kv739::test {

void WriteKey(const std::string& path, const std::string& text) {
  WriteFile(path, text);
  chmod(path.c_str(), S_IRUSR | S_IWUSR);
}

TestCa::TestCa() : ca_(pki::MakeCa("test CA", 1).value()) {
  WriteFile(Path("ca.crt"), ca_.certificate);
}

TlsFiles TestCa::Make(const std::string& name, const std::vector<Grant>& grants,
                      int days) const {
  pki::CertificateWish wish = {
      .name = name, .hosts = {}, .grants = grants, .days = days};
  for (const Grant& grant : grants) {
    if (grant.role == Role::kNode) wish.hosts = {"localhost"};
  }
  const pki::KeyPair pair = pki::MakeCertificate(ca_, wish).value();
  const std::string stem = Path(name);
  WriteFile(stem + ".crt", pair.certificate);
  WriteKey(stem + ".key", pair.key);
  return {.ca = Path("ca.crt"),
          .certificate = stem + ".crt",
          .key = stem + ".key",
          .revoked = ""};
}

void TestCa::Revoke(const TlsFiles& files) const {
  const std::string list = Path("revoked.crl");
  WriteFile(
      list,
      pki::Revoke(ca_, ReadFile(list), ReadFile(files.certificate)).value());
}

}  // namespace kv739::test
