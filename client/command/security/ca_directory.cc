#include "client/command/security/ca_directory.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <random>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

constexpr char kOldKeyName[] = "ca.old.key";
constexpr char kRenewedName[] = "renewed.pem";
constexpr mode_t kKeyMode = 0640;
constexpr mode_t kPublicMode = 0644;
// NAME_MAX, less ".crt.new".
constexpr size_t kMaxStemBytes = 247;

absl::Status AboutFile(const std::string& path, const absl::Status& status) {
  return absl::Status(status.code(),
                      absl::StrCat(path, ": ", status.message()));
}

absl::Status CheckAbsent(const std::string& stem, absl::string_view advice) {
  for (const char* suffix : {".crt", ".key"}) {
    if (!FileExists(stem + suffix)) continue;
    return absl::AlreadyExistsError(
        absl::StrCat(stem, suffix, " already exists; ", advice));
  }
  return absl::OkStatus();
}

// The key first: a certificate without its key is of no use.
absl::Status WriteKeyPair(const std::string& stem, const pki::KeyPair& pair) {
  absl::Status status = WritePemFile(stem + ".key", pair.key, kKeyMode);
  if (!status.ok()) return status;
  return WritePemFile(stem + ".crt", pair.certificate, kPublicMode);
}

bool HasExpired(const pki::CertificateInfo& certificate) {
  return certificate.expires_unix <= time(nullptr);
}

}  // namespace

absl::StatusOr<pki::KeyPair> MakeNamedCa(int days) {
  return pki::MakeCa(absl::StrCat("kv739 CA ", absl::Hex(std::random_device()(),
                                                         absl::kZeroPad8)),
                     days);
}

CaDirectory::CaDirectory(const std::string& directory, std::string cluster_pem)
    : CaDirectory(directory) {
  if (!FileExists(key_path())) cluster_pem_ = std::move(cluster_pem);
}

std::string CaDirectory::certificate_path() const {
  return cluster_pem_.empty() ? PathOf("ca.crt") : cluster_pem_;
}

std::string CaDirectory::key_path() const {
  return cluster_pem_.empty() ? PathOf("ca.key") : cluster_pem_;
}

std::string CaDirectory::PathOf(const std::string& name) const {
  return directory_ == "." ? name : absl::StrCat(directory_, "/", name);
}

absl::StatusOr<pki::KeyPair> CaDirectory::ReadCa() const {
  absl::StatusOr<std::string> certificate = ReadPemFile(certificate_path());
  absl::StatusOr<std::string> key = ReadPemFile(key_path());
  for (const absl::Status& status : {certificate.status(), key.status()}) {
    if (status.ok()) continue;
    if (!absl::IsNotFound(status)) return status;
    return absl::NotFoundError(
        absl::StrCat(status.message(),
                     "; name the CA's directory with --dir. If there is none "
                     "yet, `kv739 cert ca` makes a CA"));
  }
  return pki::KeyPair{*std::move(certificate), *std::move(key)};
}

absl::StatusOr<pki::KeyPair> CaDirectory::ReadValidCa() const {
  absl::StatusOr<pki::KeyPair> ca = ReadCa();
  if (!ca.ok()) return ca;
  const auto chain = pki::SigningChain(*ca);
  if (!chain.ok()) return AboutFile(key_path(), chain.status());
  const auto expired = std::find_if(chain->begin(), chain->end(), HasExpired);
  if (expired == chain->end()) return ca;
  return absl::FailedPreconditionError(absl::StrCat(
      certificate_path(), ": the CA expired on ", DayOf(expired->expires_unix),
      "; replace it with `kv739 cert ca --rotate`"));
}

absl::Status CaDirectory::Create(int days) {
  absl::Status status =
      CheckAbsent(PathOf("ca"), "`kv739 cert ca --rotate` replaces a CA");
  if (!status.ok()) return status;
  if (FileExists(list_path())) {
    return absl::AlreadyExistsError(
        absl::StrCat(list_path(), " already exists; use an empty directory"));
  }
  const absl::StatusOr<pki::KeyPair> ca = MakeNamedCa(days);
  if (!ca.ok()) return ca.status();
  // Empty, so that servers can be configured with it from the start.
  const absl::StatusOr<std::string> list = pki::Revoke(*ca, "", "");
  if (!list.ok()) return list.status();
  status = WriteKeyPair(PathOf("ca"), *ca);
  return status.ok() ? WritePemFile(list_path(), *list, kPublicMode) : status;
}

absl::Status CaDirectory::Rotate(int days) {
  const absl::StatusOr<pki::KeyPair> old = ReadCa();
  if (!old.ok()) return old.status();
  if (FileExists(PathOf(kOldKeyName))) {
    return absl::FailedPreconditionError(
        absl::StrCat("a rotation is in progress (", PathOf(kOldKeyName),
                     " exists); finish it with `kv739 cert ca --retire-old`"));
  }
  absl::StatusOr<std::string> lists = ReadOptionalPemFile(list_path());
  if (!lists.ok()) return lists.status();
  const absl::StatusOr<pki::KeyPair> ca = MakeNamedCa(days);
  if (!ca.ok()) return ca.status();
  lists = pki::Revoke(*ca, *lists, "");
  if (!lists.ok()) return AboutFile(list_path(), lists.status());
  absl::Status status = WritePemFile(PathOf(kOldKeyName), old->key, 0600);
  if (status.ok()) {
    status = WritePemFile(certificate_path(),
                          ca->certificate + old->certificate, kPublicMode);
  }
  if (status.ok()) status = WritePemFile(list_path(), *lists, kPublicMode);
  if (status.ok()) status = WritePemFile(key_path(), ca->key, kKeyMode);
  return status;
}

absl::Status CaDirectory::RetireOld() {
  const absl::StatusOr<pki::KeyPair> ca = ReadValidCa();
  if (!ca.ok()) return ca.status();
  const auto chain = pki::SigningChain(*ca);
  if (!chain.ok()) return chain.status();
  std::string kept;
  for (const pki::CertificateInfo& one : *chain) kept += one.pem;
  std::vector<std::string> dependent;
  for (const std::string& path : CertificateFiles()) {
    const std::string pem = ReadPemFile(path).value_or("");
    if (CheckRenewable(pem, *ca).ok() && pki::IssuersOf(pem, kept).empty() &&
        !HasExpired(pki::ParseCertificates(pem).front())) {
      dependent.push_back(path);
    }
  }
  if (!dependent.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "still signed by the old CA: ", absl::StrJoin(dependent, ", "),
        "; run `kv739 cert renew` and deploy the certificates first, or "
        "revoke those that are no longer needed"));
  }
  absl::StatusOr<std::string> lists = ReadOptionalPemFile(list_path());
  if (!lists.ok()) return lists.status();
  lists = pki::ListsSignedBy(kept, *lists);
  if (lists.ok()) lists = pki::Revoke(*ca, *lists, "");
  if (!lists.ok()) return AboutFile(list_path(), lists.status());
  // The CA goes before its list, or its revoked certificates would be valid.
  absl::Status status = WritePemFile(certificate_path(), kept, kPublicMode);
  if (status.ok()) status = WritePemFile(list_path(), *lists, kPublicMode);
  const std::string old_key = PathOf(kOldKeyName);
  if (status.ok() && unlink(old_key.c_str()) != 0 && errno != ENOENT) {
    return absl::UnavailableError(absl::StrCat(old_key, ": ", strerror(errno)));
  }
  return status;
}

absl::StatusOr<std::string> CaDirectory::Issue(
    const pki::CertificateWish& wish) {
  const absl::StatusOr<pki::KeyPair> ca = ReadValidCa();
  if (!ca.ok()) return ca.status();
  const absl::StatusOr<pki::KeyPair> pair = pki::MakeCertificate(*ca, wish);
  if (!pair.ok()) return pair.status();
  if (wish.name.find('/') != std::string::npos || wish.name == "ca" ||
      wish.name + ".key" == kOldKeyName) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", Escape(wish.name), "\" cannot name a certificate's files"));
  }
  const std::string stem =
      PathOf(wish.name.size() <= kMaxStemBytes ? wish.name
                                               : pki::CommonNameOf(wish.name));
  absl::Status status = CheckAbsent(
      stem, absl::StrCat("`kv739 cert renew ", stem,
                         ".crt` extends it. For a new key, other names or "
                         "other roles, move both of its files away first"));
  if (status.ok()) status = WriteKeyPair(stem, *pair);
  if (!status.ok()) return status;
  return stem;
}

std::vector<std::string> CaDirectory::CertificateFiles() const {
  std::vector<std::string> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator file(directory_, error), end;
       !error && file != end; file.increment(error)) {
    const std::filesystem::path name = file->path().filename();
    if (name.extension() == ".crt" && name != "ca.crt") {
      paths.push_back(PathOf(name.string()));
    }
  }
  std::sort(paths.begin(), paths.end());
  return paths;
}

absl::StatusOr<std::vector<pki::CertificateInfo>> CaDirectory::Generations(
    const pki::CertificateInfo& certificate) const {
  const auto renewed = ReadOptionalPemFile(PathOf(kRenewedName));
  if (!renewed.ok()) return renewed.status();
  std::vector<pki::CertificateInfo> all = pki::ParseCertificates(*renewed);
  std::erase_if(all, [&](const pki::CertificateInfo& one) {
    return one.public_key != certificate.public_key ||
           one.pem == certificate.pem;
  });
  all.insert(all.begin(), certificate);
  return all;
}

absl::Status CaDirectory::CheckRenewable(const std::string& pem,
                                         const pki::KeyPair& ca) const {
  const std::vector<pki::CertificateInfo> file = pki::ParseCertificates(pem);
  if (file.empty()) return absl::InvalidArgumentError("not a PEM certificate");
  if (file.front().is_ca) {
    return absl::FailedPreconditionError(
        "a CA is not renewed; `kv739 cert ca --rotate` replaces it");
  }
  const std::vector<pki::CertificateInfo> issuers =
      pki::IssuersOf(pem, ca.certificate);
  if (issuers.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("no CA in ", certificate_path(), " has signed it"));
  }
  const absl::StatusOr<std::string> lists = ReadOptionalPemFile(list_path());
  if (!lists.ok()) return lists.status();
  absl::StatusOr<std::vector<pki::CertificateInfo>> related =
      Generations(file[0]);
  if (!related.ok()) return related.status();
  related->insert(related->end(), issuers.begin(), issuers.end());
  for (const pki::CertificateInfo& one : *related) {
    const absl::StatusOr<bool> revoked = pki::IsRevoked(one.pem, *lists);
    if (!revoked.ok()) return AboutFile(list_path(), revoked.status());
    if (*revoked) return absl::FailedPreconditionError("it was revoked");
  }
  return absl::OkStatus();
}

absl::Status CaDirectory::RecordRenewal(const std::string& old_and_new) {
  const auto before = ReadOptionalPemFile(PathOf(kRenewedName));
  if (!before.ok()) return before.status();
  std::set<std::string> kept;
  for (pki::CertificateInfo& one :
       pki::ParseCertificates(*before + old_and_new)) {
    if (!one.is_ca && !HasExpired(one)) kept.insert(std::move(one.pem));
  }
  return WritePemFile(PathOf(kRenewedName), absl::StrJoin(kept, ""),
                      kPublicMode);
}

absl::Status CaDirectory::RenewFile(const std::string& path, int days) {
  const absl::StatusOr<std::string> old = ReadPemFile(path);
  if (!old.ok()) return old.status();
  const absl::StatusOr<pki::KeyPair> ca = ReadValidCa();
  if (!ca.ok()) return ca.status();
  absl::Status status = CheckRenewable(*old, *ca);
  if (!status.ok()) return AboutFile(path, status);
  // A file that also holds the key would lose it.
  if (old->find("PRIVATE KEY-----") != std::string::npos) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, ": it also holds a key; renew a file with only the certificate"));
  }
  const pki::CertificateInfo previous = pki::ParseCertificates(*old).front();
  const absl::StatusOr<std::string> renewed =
      pki::Renew(*ca, *old, days > 0 ? days : previous.days);
  if (!renewed.ok()) return AboutFile(path, renewed.status());
  status = RecordRenewal(previous.pem + *renewed);
  return status.ok() ? WritePemFile(path, *renewed, kPublicMode) : status;
}

absl::Status CaDirectory::RevokeFile(const std::string& path) {
  const absl::StatusOr<std::string> pem = ReadPemFile(path);
  if (!pem.ok()) return pem.status();
  const absl::StatusOr<pki::KeyPair> ca = ReadCa();
  if (!ca.ok()) return ca.status();
  const std::vector<pki::CertificateInfo> file = pki::ParseCertificates(*pem);
  if (file.empty()) {
    return absl::FailedPreconditionError(path + ": not a PEM certificate");
  }
  if (file[0].is_ca && pki::IssuersOf(*pem, ca->certificate).empty() &&
      ca->certificate.find(file[0].pem) != std::string::npos) {
    return absl::FailedPreconditionError(
        path +
        ": a root CA cannot be revoked; `kv739 cert ca --rotate` "
        "replaces it");
  }
  const auto old_key = ReadOptionalPemFile(PathOf(kOldKeyName));
  if (!old_key.ok()) return old_key.status();
  std::vector<pki::KeyPair> signers = {*ca};
  if (!old_key->empty()) signers.push_back({ca->certificate, *old_key});
  absl::StatusOr<std::string> lists = ReadOptionalPemFile(list_path());
  if (!lists.ok()) return lists.status();
  const auto generations = Generations(file.front());
  if (!generations.ok()) return generations.status();
  bool revoked = false;
  for (const pki::CertificateInfo& one : *generations) {
    for (const pki::KeyPair& signer : signers) {
      absl::StatusOr<std::string> more = pki::Revoke(signer, *lists, one.pem);
      if (absl::IsFailedPrecondition(more.status())) continue;
      if (!more.ok()) return AboutFile(list_path(), more.status());
      lists = std::move(more);
      revoked = true;
      break;
    }
  }
  if (revoked) return WritePemFile(list_path(), *lists, kPublicMode);
  return absl::FailedPreconditionError(absl::StrCat(
      path, ": this CA has not signed it (", certificate_path(),
      "); name its issuer's directory with --dir, or revoke the intermediate "
      "CA that signed it"));
}

}  // namespace kv739::command
