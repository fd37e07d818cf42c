#include "client/command/security/cluster_pem_file.h"

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "client/command/security/ca_directory.h"
#include "client/command/security/pem_files.h"
#include "kv/net/certificates.h"
#include "kv/net/x509.h"

namespace kv739::command {
namespace {

struct ClusterPem {
  pki::KeyPair ca;  // its root certificate alone
  bool rotating = false;
};

std::vector<pki::CertificateInfo> RootsOf(const std::string& pem) {
  std::vector<pki::CertificateInfo> roots = pki::ParseCertificates(pem);
  std::erase_if(roots, [&pem](const pki::CertificateInfo& certificate) {
    return !pki::IssuersOf(certificate.pem, pem).empty();
  });
  return roots;
}

absl::StatusOr<ClusterPem> ReadClusterPem(const std::string& path) {
  const absl::StatusOr<std::string> pem = ReadPemFile(path);
  if (!pem.ok()) return pem.status();
  const absl::StatusOr<x509::Key> key = x509::ParseKey(*pem);
  const std::vector<pki::CertificateInfo> roots = RootsOf(*pem);
  for (const pki::CertificateInfo& root : roots) {
    if (!key.ok()) break;
    const pki::KeyPair ca = {root.pem, x509::ToPem(*key)};
    if (pki::SigningChain(ca).ok()) return ClusterPem{ca, roots.size() > 1};
  }
  return absl::InvalidArgumentError(absl::StrCat(
      path, " has no CA with its key; name a file of `kv739 cert cluster`"));
}

}  // namespace

absl::Status CreateClusterPem(const std::string& path, int days) {
  if (FileExists(path)) {
    return absl::AlreadyExistsError(absl::StrCat(
        path,
        " already exists; copy it to other hosts, or replace its key with "
        "--rotate"));
  }
  const absl::StatusOr<pki::KeyPair> ca = MakeNamedCa(days);
  if (!ca.ok()) return ca.status();
  return CreateSecretFile(path, ca->certificate + ca->key);
}

absl::Status RotateClusterPem(const std::string& path, int days) {
  const absl::StatusOr<ClusterPem> old = ReadClusterPem(path);
  if (!old.ok()) return old.status();
  if (old->rotating) {
    return absl::FailedPreconditionError(absl::StrCat(
        path,
        " is being rotated; copy it to all servers and clients, and finish "
        "with --retire-old"));
  }
  const absl::StatusOr<pki::KeyPair> ca = MakeNamedCa(days);
  if (!ca.ok()) return ca.status();
  const absl::StatusOr<std::string> crossed =
      pki::Renew(old->ca, ca->certificate, days);
  if (!crossed.ok()) return crossed.status();
  return WritePemFile(
      path,
      absl::StrCat(*crossed, ca->certificate, old->ca.certificate, ca->key),
      0600);
}

absl::Status RetireOldCa(const std::string& path) {
  const absl::StatusOr<ClusterPem> file = ReadClusterPem(path);
  if (!file.ok()) return file.status();
  if (!file->rotating) {
    return absl::FailedPreconditionError(
        absl::StrCat(path, " has no old CA; begin a rotation with --rotate"));
  }
  return WritePemFile(path, file->ca.certificate + file->ca.key, 0600);
}

absl::Status CheckPublicCaPath(const std::string& path) {
  if (!x509::HasKey(ReadPemFile(path).value_or(""))) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      path, " has a private key; name another file, such as ca.crt"));
}

absl::Status WritePublicCa(const std::string& pem, const std::string& path) {
  if (absl::Status status = CheckPublicCaPath(path); !status.ok())
    return status;
  std::string roots;
  for (const pki::CertificateInfo& root : RootsOf(pem)) roots += root.pem;
  if (roots.empty()) {
    return absl::InvalidArgumentError("there is no CA certificate to write");
  }
  return WritePemFile(path, roots, 0644);
}

}  // namespace kv739::command
