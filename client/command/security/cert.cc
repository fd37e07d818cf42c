// cert: creates, renews and revokes the certificates that TLS needs.
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/security/ca_directory.h"
#include "client/command/security/cluster_pem_file.h"
#include "client/command/security/grants.h"
#include "client/command/security/pem_files.h"
#include "kv/cluster/cluster_pem.h"
#include "kv/net/certificates.h"
#include "kv/net/tls.h"
#include "kv/net/x509.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

constexpr int kCaDays = 3650;

int CertFailure(const Context& context, const absl::Status& status) {
  const bool usage =
      absl::IsInvalidArgument(status) || absl::IsNotFound(status);
  return context.Fail(usage ? kUsage : kNo, std::string(status.message()));
}

std::string DirectoryOption(const CertArguments& arguments) {
  return arguments.folder.empty() ? "." : arguments.folder;
}

// The directory's own cluster.pem goes before the client's, unless the command
// names a cluster and no directory.
CaDirectory OpenCa(Context& context, const CertArguments& arguments,
                   const std::string& directory) {
  const std::string own = absl::StrCat(directory, "/", kv::kClusterPem);
  const bool names_cluster = !context.options.config.empty() ||
                             !context.options.security.files.ca.empty();
  if (!arguments.folder.empty() || (FileExists(own) && !names_cluster)) {
    return {directory, FileExists(own) ? own : ""};
  }
  const std::string clients = context.CaFile();
  return {directory,
          x509::HasKey(ReadPemFile(clients).value_or("")) ? clients : ""};
}

// A file that the user names, and the directory of its CA.
struct CertificateLocation {
  std::string file;
  std::string directory;
};

// The file may be named relative to --dir. Without --dir the CA is the one in
// the current directory or, if there is none, the one beside the file.
CertificateLocation Locate(const CertArguments& arguments,
                           const std::string& file) {
  if (!arguments.folder.empty()) {
    const std::string inside = absl::StrCat(arguments.folder, "/", file);
    return {!FileExists(file) && FileExists(inside) ? inside : file,
            arguments.folder};
  }
  const std::string beside = std::filesystem::path(file).parent_path().string();
  return {file, beside.empty() || FileExists("ca.key") ? "." : beside};
}

struct CertificateSummary {
  std::string name;
  std::vector<std::string> roles;
  bool is_ca = false;
  int64_t until = 0;  // the earliest expiry of its chain
  bool ca_expires_first = false;
  bool revoked = false;

  // "ann: reader; valid until 2027-01-31"
  std::string Text() const {
    std::string text =
        absl::StrCat(Escape(name), ": ",
                     is_ca           ? "CA"
                     : roles.empty() ? "no role"
                                     : absl::StrJoin(roles, ", "));
    if (revoked) return text + "; revoked";
    absl::StrAppend(&text,
                    until > time(nullptr) ? "; valid until " : "; expired on ",
                    DayOf(until));
    if (ca_expires_first) {
      text += ", limited by its CA (`kv739 cert ca --rotate` replaces the CA)";
    }
    return text;
  }
};

absl::StatusOr<CertificateSummary> SummaryOf(const CaDirectory& directory,
                                             const std::string& path) {
  const absl::StatusOr<std::string> pem = ReadPemFile(path);
  if (!pem.ok()) return pem.status();
  const std::vector<pki::CertificateInfo> file = pki::ParseCertificates(*pem);
  const absl::StatusOr<Principal> principal = ReadPrincipal(*pem);
  if (file.empty() || !principal.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(path, ": ", principal.status().message()));
  }
  CertificateSummary summary = {principal->name, RoleTexts(principal->grants),
                                file[0].is_ca, file[0].expires_unix};
  // A certificate can be shown without its CA's files.
  const std::string cas =
      ReadPemFile(directory.certificate_path()).value_or("");
  const std::string lists = ReadPemFile(directory.list_path()).value_or("");
  summary.revoked = pki::IsRevoked(*pem, lists).value_or(false);
  for (const pki::CertificateInfo& ca : pki::IssuersOf(*pem, *pem + cas)) {
    summary.ca_expires_first |= ca.expires_unix < summary.until;
    summary.until = std::min(summary.until, ca.expires_unix);
    summary.revoked |= pki::IsRevoked(ca.pem, lists).value_or(false);
  }
  return summary;
}

// Reports a certificate that was written, with its new key if there is one.
int ReportWritten(Context& context, const CaDirectory& directory,
                  const std::string& certificate, const std::string& key) {
  context.changed = true;
  const auto summary = SummaryOf(directory, certificate);
  if (!summary.ok()) return CertFailure(context, summary.status());
  nlohmann::ordered_json json = {{"certificate", certificate}};
  if (!key.empty()) json["key"] = key;
  json["roles"] = summary->roles;
  json["until"] = DayOf(summary->until);
  context.Show(absl::StrCat(certificate, key.empty() ? "" : " and " + key,
                            " for ", summary->Text(), "\n"),
               json);
  return kOk;
}

int IssueCertificate(Context& context, const CertArguments& arguments,
                     pki::CertificateWish wish) {
  wish.days = arguments.days > 0 ? arguments.days : kValidDays;
  CaDirectory directory =
      OpenCa(context, arguments, DirectoryOption(arguments));
  const absl::StatusOr<std::string> stem = directory.Issue(wish);
  if (!stem.ok()) return CertFailure(context, stem.status());
  return ReportWritten(context, directory, *stem + ".crt", *stem + ".key");
}

// Skips what should not come back to life without being named.
int RenewDirectory(Context& context, const CertArguments& arguments) {
  CaDirectory directory =
      OpenCa(context, arguments, DirectoryOption(arguments));
  size_t renewed = 0;
  for (const std::string& path : directory.CertificateFiles()) {
    const auto file = pki::ParseCertificates(ReadPemFile(path).value_or(""));
    const absl::Status status =
        !file.empty() && file[0].expires_unix <= time(nullptr)
            ? absl::FailedPreconditionError(
                  path + ": it has expired; name the file to renew it")
            : directory.RenewFile(path, arguments.days);
    if (absl::IsFailedPrecondition(status)) {
      context.io.err << "skipped " << status.message() << std::endl;
      continue;
    }
    if (!status.ok()) return CertFailure(context, status);
    if (const int code = ReportWritten(context, directory, path, "")) {
      return code;
    }
    ++renewed;
  }
  if (renewed > 0) return kOk;
  return context.Fail(kNo, absl::StrCat("no certificate to renew in ",
                                        DirectoryOption(arguments),
                                        "; set the CA's directory with --dir"));
}

int CertCa(Context& context, const CertArguments& arguments) {
  const std::string path = DirectoryOption(arguments);
  const bool creates = !arguments.rotate && !arguments.retire_old;
  if (creates) mkdir(path.c_str(), 0755);  // a failure shows in Create()
  CaDirectory directory(path);
  const int days = arguments.days > 0 ? arguments.days : kCaDays;
  const absl::Status status = creates            ? directory.Create(days)
                              : arguments.rotate ? directory.Rotate(days)
                                                 : directory.RetireOld();
  if (!status.ok()) return CertFailure(context, status);
  const int code = ReportWritten(
      context, directory, directory.certificate_path(), directory.key_path());
  if (creates || context.options.json) return code;
  context.io.err
      << (arguments.rotate
              ? "ca.crt now holds the new CA and the old one. Next:\n"
                "1. Copy ca.crt to all servers and clients, then revoked.crl.\n"
                "2. Run `kv739 cert renew` and deploy the certificates.\n"
                "3. Run `kv739 cert ca --retire-old`."
              : "ca.crt now holds only this CA. Copy it to all servers and "
                "clients, then revoked.crl.")
      << std::endl;
  return code;
}

int CertCluster(Context& context, const CertArguments& arguments) {
  const std::string& path = arguments.names.front();
  const int days = arguments.days > 0 ? arguments.days : kCaDays;
  absl::Status status = CheckPublicCaPath(arguments.write_ca);
  if (!status.ok()) return CertFailure(context, status);
  std::string done;
  if (arguments.rotate) {
    status = RotateClusterPem(path, days);
    done =
        " has a new key, and the old one still works. Copy it to all servers "
        "and clients, and then run this command with --retire-old.";
  } else if (arguments.retire_old) {
    status = RetireOldCa(path);
    done = " no longer trusts the old key. Copy it to all servers and clients.";
  } else if (arguments.write_ca.empty() || !FileExists(path)) {
    status = CreateClusterPem(path, days);
    done =
        " is created. Copy it to wherever the cluster file goes, and keep it "
        "secret: its holder may do everything.";
  } else {
    done = " is unchanged.";
  }
  if (status.ok() && !arguments.write_ca.empty()) {
    const absl::StatusOr<std::string> pem = ReadPemFile(path);
    status = pem.ok() ? WritePublicCa(*pem, arguments.write_ca) : pem.status();
    absl::StrAppend(&done, " Other callers get ", arguments.write_ca, ".");
  }
  if (!status.ok()) return CertFailure(context, status);
  context.changed = true;
  context.Show(absl::StrCat(path, done, "\n"), {{"file", path}});
  return kOk;
}

int CertServer(Context& context, const CertArguments& arguments) {
  pki::CertificateWish wish;
  wish.name = arguments.names.front();
  wish.hosts = arguments.names;
  wish.grants = {{Role::kNode, ""}};
  return IssueCertificate(context, arguments, std::move(wish));
}

int CertUser(Context& context, const CertArguments& arguments) {
  const absl::StatusOr<Role> role = ParseRole(arguments.role);
  if (!role.ok()) return CertFailure(context, role.status());
  if (const absl::Status valid = CheckRoleOptions(arguments); !valid.ok()) {
    return context.FailUsage(valid);
  }
  pki::CertificateWish wish;
  wish.name = arguments.names.front();
  for (const std::string& prefix : arguments.prefixes) {
    wish.grants.push_back({*role, prefix});
  }
  for (const std::string& prefix : arguments.read_prefixes) {
    wish.grants.push_back({Role::kReader, prefix});
  }
  if (wish.grants.empty()) wish.grants.push_back({*role, ""});
  const int code = IssueCertificate(context, arguments, std::move(wish));
  if (code == kOk && !context.options.json && *role == Role::kReader &&
      arguments.prefixes.empty()) {
    context.io.err << "This user can read all keys and write none; --role and "
                      "--prefix choose other permissions."
                   << std::endl;
  }
  return code;
}

int CertRenew(Context& context, const CertArguments& arguments) {
  if (arguments.names.empty()) return RenewDirectory(context, arguments);
  int exit = kOk;
  for (const std::string& name : arguments.names) {
    const CertificateLocation at = Locate(arguments, name);
    CaDirectory directory = OpenCa(context, arguments, at.directory);
    const absl::Status status = directory.RenewFile(at.file, arguments.days);
    exit = std::max(exit, status.ok()
                              ? ReportWritten(context, directory, at.file, "")
                              : CertFailure(context, status));
  }
  return exit;
}

// The servers of a cluster.pem read no revocation list, so they must be told.
int RevokeInCluster(Context& context, const std::string& file) {
  const absl::StatusOr<std::string> pem = ReadPemFile(file);
  if (!pem.ok()) return CertFailure(context, pem.status());
  const std::vector<pki::CertificateInfo> found = pki::ParseCertificates(*pem);
  if (found.empty() || found.front().is_ca) {
    return context.Fail(
        kNo, file +
                 " is not the certificate of a user or server; "
                 "`kv739 cert cluster --rotate` replaces a cluster.pem");
  }
  Survey cluster;
  if (const int code = FindDirectoryLeader(context, &cluster)) return code;
  if (context.tls() == nullptr ||
      pki::IssuersOf(*pem, context.tls()->texts().ca).empty()) {
    return context.Fail(
        kNo, file + " is not from this cluster's CA; name its cluster with -c");
  }
  v1::RevokeCertificatesRequest request;
  request.add_ids(x509::KeyRevocationId(
      x509::ParseCertificates(found.front().pem).items.front()));
  const int code = MakeChange<v1::RevokeCertificatesResponse>(
      context, cluster, "cannot revoke the certificate", request);
  if (code == kOk) context.Show("revoked " + file + "\n", {{"revoked", file}});
  return code;
}

int CertRevoke(Context& context, const CertArguments& arguments) {
  const CertificateLocation at = Locate(arguments, arguments.names.front());
  CaDirectory directory = OpenCa(context, arguments, at.directory);
  if (directory.has_cluster_pem()) return RevokeInCluster(context, at.file);
  const absl::Status status = directory.RevokeFile(at.file);
  if (!status.ok()) return CertFailure(context, status);
  context.changed = true;
  if (context.options.json) {
    context.Print({{"list", directory.list_path()}});
    return kOk;
  }
  const auto summary = SummaryOf(directory, at.file);
  context.io.out << "revoked " << at.file
                 << (summary.ok() && summary->is_ca
                         ? " and all certificates that this CA signed"
                         : "")
                 << "; to apply this, copy " << directory.list_path()
                 << " to the servers' tls.revoked file" << std::endl;
  return kOk;
}

int CertShow(Context& context, const CertArguments& arguments) {
  const CertificateLocation at = Locate(arguments, arguments.names.front());
  const auto summary =
      SummaryOf(OpenCa(context, arguments, at.directory), at.file);
  if (!summary.ok()) return CertFailure(context, summary.status());
  context.Show(summary->Text() + "\n", {{"name", summary->name},
                                        {"roles", summary->roles},
                                        {"until", DayOf(summary->until)},
                                        {"revoked", summary->revoked}});
  return kOk;
}

constexpr char kCertHelp[] =
    "Most clusters need only cluster.pem. To keep the CA's key off the "
    "servers, "
    "use a directory (--dir) instead. Its CA is ca.crt and ca.key, and "
    "revoked.crl lists revoked certificates. Give each server and client "
    "ca.crt and its own certificate and key.";

constexpr char kRenewHelp[] =
    "Replaces only the .crt file: the key, names and roles do not change. "
    "Revoked certificates are never renewed. To renew an expired certificate, "
    "name its file.";

}  // namespace

void AddCert(Command* app) {
  auto* const a = app->Keep<CertArguments>();
  Command* cert =
      app->AddParent("cert", "Create, renew and revoke TLS certificates");
  cert->footer(kCertHelp);
  const auto add = [&](const char* name, const char* what,
                       const Examples& examples, auto run) {
    CLI::App* verb = cert->Add(name, what, examples,
                               [a, run](Context& c) { return run(c, *a); });
    verb->add_option("--dir", a->folder, "CA directory (default: .)")
        ->type_name("DIR");
    return verb;
  };
  const auto add_days = [&](CLI::App* verb, const char* what) {
    verb->add_option("--days", a->days, what)->check(CLI::Range(1, 36500));
  };
  CLI::App* cluster = cert->Add(
      "cluster", "Create or rotate cluster.pem, which secures a cluster",
      {"kv739 cert cluster cluster.pem"},
      [a](Context& c) { return CertCluster(c, *a); });
  cluster->add_option("FILE", a->names, "The file to write")
      ->required()
      ->expected(1);
  AddWriteCa(cluster, a);
  for (CLI::App* verb :
       {cluster, add("ca", "Create or rotate the certificate authority (CA)",
                     {"kv739 cert ca --dir certs"}, CertCa)}) {
    add_days(verb, "Days until expiry (default: 3650)");
    CLI::Option* rotate = verb->add_flag(
        "--rotate", a->rotate, "Add a new CA and keep trusting the old one");
    verb->add_flag("--retire-old", a->retire_old,
                   "Remove the old CA to finish a rotation")
        ->excludes(rotate);
  }
  CLI::App* server =
      add("server", "Create one server certificate for the given hosts",
          {"kv739 cert server db1.example.com 10.0.0.1"}, CertServer);
  server
      ->add_option(
          "HOST", a->names,
          "Host names and IP addresses; the first is also the file name")
      ->required();
  add_days(server, "Days until expiry (default: 365)");
  CLI::App* user =
      add("user", "Create a client certificate",
          {"kv739 cert user ann --role writer --prefix orders/"}, CertUser);
  user->add_option("NAME", a->names, "User name, also used as the file name")
      ->required()
      ->expected(1);
  AddRoles(user, a);
  add_days(user, "Days until expiry (default: 365)");
  CLI::App* renew = add("renew", "Renew certificates before they expire",
                        {"kv739 cert renew --dir certs"}, CertRenew);
  renew->add_option("FILE", a->names,
                    "Certificate files (default: all in --dir)");
  add_days(renew, "Days until expiry (default: same lifetime as before)");
  renew->footer(kRenewHelp);
  for (CLI::App* verb :
       {add("revoke", "Revoke a certificate", {"kv739 cert revoke ann.crt"},
            CertRevoke),
        add("show", "Show a certificate's name, roles and expiry date",
            {"kv739 cert show ann.crt"}, CertShow)}) {
    verb->add_option("FILE", a->names, "Certificate file")
        ->required()
        ->expected(1);
  }
}

}  // namespace kv739::command
