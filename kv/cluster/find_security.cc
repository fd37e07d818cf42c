#include "kv/cluster/find_security.h"

#include <sys/stat.h>

#include <array>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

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
  if (all.files.ca.empty() && !(all.token.empty() && all.files.key.empty())) {
    return absl::InvalidArgumentError(
        "a certificate or token needs TLS; name the file of the CA that signs "
        "the servers' certificates with --ca (KV739_CA)");
  }
  return all;
}

absl::StatusOr<std::shared_ptr<TlsContext>> MakeTls(
    const ClientSecurity& security) {
  if (security.context != nullptr) return security.context;
  if (security.files.ca.empty()) return std::shared_ptr<TlsContext>();
  return TlsContext::Make(security.files);
}

}  // namespace kv739::kv
