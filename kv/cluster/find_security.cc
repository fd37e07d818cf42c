#include "kv/cluster/find_security.h"

#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <cstdlib>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/cluster/cluster_pem.h"
#include "kv/cluster/dns_name.h"

namespace kv739::kv {
namespace {

struct Part {
  const char* parameter;
  const char* variable;
  std::string ClientSecurity::*field = nullptr;
  std::string TlsFiles::*file = nullptr;
};
constexpr std::array<Part, 6> kParts = {{
    {"ca", "KV739_CA", nullptr, &TlsFiles::ca},
    {"cert", "KV739_CERT", nullptr, &TlsFiles::certificate},
    {"key", "KV739_KEY", nullptr, &TlsFiles::key},
    {"revoked", "KV739_REVOKED", nullptr, &TlsFiles::revoked},
    {"token", "KV739_TOKEN", &ClientSecurity::token, nullptr},
    {"tls", "KV739_TLS", &ClientSecurity::mode, nullptr},
}};

using Parameters = std::map<std::string, std::string>;

absl::StatusOr<Parameters> TakeParameters(std::string* config) {
  Parameters found;
  const size_t mark = config->find('?');
  struct stat about = {};
  if (mark == std::string::npos || stat(config->c_str(), &about) == 0) {
    return found;
  }
  for (const absl::string_view pair :
       absl::StrSplit(absl::string_view(*config).substr(mark + 1), '&')) {
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(pair, absl::MaxSplits('=', 1));
    bool known = parts.first == "namespace" || parts.first == "zone";
    for (const Part& part : kParts) known |= parts.first == part.parameter;
    if (!known) {
      return absl::InvalidArgumentError(absl::StrCat(
          "unknown connection parameter: ", parts.first,
          " (expected ca, cert, key, revoked, token, tls, namespace or zone)"));
    }
    found[parts.first] = parts.second;
  }
  config->resize(mark);
  return found;
}

absl::Status ReadScope(Parameters parameters, ClientScope* scope) {
  if (parameters.contains("namespace")) {
    // An unset shell variable must not send keys outside the namespace.
    if (parameters["namespace"].empty()) {
      return absl::InvalidArgumentError(
          "namespace= is empty; give a name, or remove the parameter");
    }
    if (scope == nullptr) {
      return absl::InvalidArgumentError(
          "this command works with full keys; remove namespace= from the "
          "connection string");
    }
  }
  if (scope != nullptr) *scope = {parameters["namespace"], parameters["zone"]};
  return absl::OkStatus();
}

bool IsLoopbackCluster(const std::string& config) {
  if (DnsName::IsUrl(config)) return false;
  const absl::StatusOr<ClusterFile> cluster = LoadCluster(config);
  return cluster.ok() && FindServerBeyondLoopback(*cluster) == nullptr;
}

void UseClusterPem(const std::string& config, const GetEnv& env,
                   ClientSecurity* security) {
  const std::optional<FoundPem> found = FindClusterPem(config, env);
  if (!found) return;
  const bool wants_tls = !security->mode.empty() || !security->token.empty() ||
                         !security->files.key.empty();
  // Such servers are open, unless they are reached through loopback only now.
  if (!wants_tls && !found->beside_file && IsLoopbackCluster(config)) {
    if (access(found->path.c_str(), R_OK) != 0) return;
    security->mode = "prefer";
  }
  security->files.ca = found->path;
}

// For the audit log: "ann@app1".
std::string UserAndHost() {
  std::array<char, HOST_NAME_MAX + 1> host = {};
  gethostname(host.data(), HOST_NAME_MAX);
  const std::string user = ReadVariable(getenv, "LOGNAME");
  return absl::CHexEscape(absl::StrCat(
      user.empty() ? absl::StrCat(geteuid()) : user, "@", host.data()));
}

}  // namespace

absl::StatusOr<ClientSecurity> FindSecurity(const ClientSecurity& given,
                                            const GetEnv& env,
                                            std::string* config,
                                            ClientScope* scope) {
  const absl::StatusOr<Parameters> parameters = TakeParameters(config);
  if (!parameters.ok()) return parameters.status();
  if (absl::Status status = ReadScope(*parameters, scope); !status.ok()) {
    return status;
  }
  const auto say = [&](const char* parameter, const char* variable) {
    const auto found = parameters->find(parameter);
    if (found != parameters->end()) return found->second;
    // A program with a certificate of its own is not whoever that token names.
    const bool is_named = !given.files.certificate.empty();
    if (is_named && variable == absl::string_view("KV739_TOKEN")) {
      return std::string();
    }
    return ReadVariable(env, variable);
  };
  ClientSecurity all = given;
  for (const Part& part : kParts) {
    std::string& value =
        part.file != nullptr ? all.files.*part.file : all.*part.field;
    if (value.empty()) value = say(part.parameter, part.variable);
  }
  // Servers ignore it too, but gRPC metadata cannot hold a line end.
  absl::StripAsciiWhitespace(&all.token);
  if (all.mode == "off") return ClientSecurity{.mode = "off"};
  if (!all.mode.empty() && all.mode != "prefer" && all.mode != "require") {
    return absl::InvalidArgumentError(
        absl::StrCat("tls must be off, prefer or require, not ", all.mode));
  }
  if (all.files.ca.empty()) UseClusterPem(*config, env, &all);
  const bool has_credentials = !all.token.empty() || !all.files.key.empty();
  if (all.files.ca.empty() && (has_credentials || all.mode == "require")) {
    return absl::InvalidArgumentError(absl::StrCat(
        has_credentials ? "a certificate or token needs TLS"
                        : "tls=require needs a CA",
        "; name the file of the CA that signs the servers' certificates with "
        "--ca (KV739_CA), or put cluster.pem beside the cluster file"));
  }
  return all;
}

absl::StatusOr<std::shared_ptr<TlsContext>> MakeTls(
    const ClientSecurity& security) {
  if (security.context != nullptr) return security.context;
  if (security.files.ca.empty()) return std::shared_ptr<TlsContext>();
  // A program with a token gets only the token's role.
  return TlsContext::Make(
      security.files, TlsSide::kClient,
      {.name = security.token.empty() ? UserAndHost() : ""});
}

}  // namespace kv739::kv
