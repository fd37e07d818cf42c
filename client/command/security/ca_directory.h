// A CA and the certificates that it has issued, as files of one directory:
//
//   ca.crt       the trusted CAs: two during a rotation
//   ca.key       the key that signs
//   ca.old.key   during a rotation, the previous key; it only revokes
//   revoked.crl  a revocation list for each CA
//   renewed.pem  the unexpired certificates that renewals replaced or made.
//                A renewal keeps the key, so they are revoked together.
//
// Each file is replaced atomically, and in an order that leaves the directory
// usable after a crash. The object holds a lock on the directory.
//
// Errors: INVALID_ARGUMENT and NOT_FOUND are about arguments and input files.
#ifndef KV739_CLIENT_COMMAND_SECURITY_CA_DIRECTORY_H_
#define KV739_CLIENT_COMMAND_SECURITY_CA_DIRECTORY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/command/security/pem_files.h"
#include "kv/net/certificates.h"

namespace kv739::command {

// Each CA has a name of its own: some programs choose among CAs by name only.
absl::StatusOr<pki::KeyPair> MakeNamedCa(int days);

class CaDirectory {
 public:
  explicit CaDirectory(const std::string& directory)
      : directory_(directory), lock_(directory) {}
  // Without a ca.key, the CA is `cluster_pem`, unless that is empty. Not for
  // creating or rotating a CA.
  CaDirectory(const std::string& directory, std::string cluster_pem);

  std::string PathOf(const std::string& name) const;
  std::string certificate_path() const;
  std::string key_path() const;
  std::string list_path() const { return PathOf("revoked.crl"); }

  absl::Status Create(int days);
  // Adds a CA that signs from now on. The previous one stays trusted.
  absl::Status Rotate(int days);
  // Ends a rotation. FAILED_PRECONDITION while a valid certificate of the
  // directory still depends on the previous CA.
  absl::Status RetireOld();

  // Writes STEM.key and STEM.crt, neither of which may exist; returns STEM.
  absl::StatusOr<std::string> Issue(const pki::CertificateWish& wish);
  // The files *.crt other than ca.crt, sorted.
  std::vector<std::string> CertificateFiles() const;
  // Replaces the file. `days` 0: as long as before. FAILED_PRECONDITION: it is
  // revoked, a CA's, or not signed by a CA of this directory.
  absl::Status RenewFile(const std::string& path, int days);
  absl::Status RevokeFile(const std::string& path);
  bool has_cluster_pem() const { return !cluster_pem_.empty(); }

 private:
  absl::StatusOr<pki::KeyPair> ReadCa() const;
  // As ReadCa(); FAILED_PRECONDITION if the CA has expired.
  absl::StatusOr<pki::KeyPair> ReadValidCa() const;
  // `certificate` and the entries of renewed.pem that have its key.
  absl::StatusOr<std::vector<pki::CertificateInfo>> Generations(
      const pki::CertificateInfo& certificate) const;
  absl::Status CheckRenewable(const std::string& pem,
                              const pki::KeyPair& ca) const;
  absl::Status RecordRenewal(const std::string& old_and_new);

  const std::string directory_;
  const DirectoryLock lock_;
  std::string cluster_pem_;
};

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_SECURITY_CA_DIRECTORY_H_
