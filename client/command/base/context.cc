#include "client/command/base/context.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "client/api/requests.h"
#include "client/command/base/json_line.h"
#include "client/command/base/output.h"
#include "client/link/rejection.h"
#include "kv/cluster/default_server.h"
#include "kv/text/text.h"

namespace kv739::command {

Context::Context(Options chosen, Io streams)
    : options(std::move(chosen)), io(std::move(streams)) {}

Context::~Context() { kv739_close(data_); }

bool Context::UseColor() const {
  return command::UseColor(options.color, io.out_terminal, io.env);
}

absl::Duration Context::Timeout(absl::Duration otherwise) const {
  return options.timeout_ms > 0 ? absl::Milliseconds(options.timeout_ms)
                                : otherwise;
}

absl::Status Context::FindConfigOnce() {
  if (!config_.empty()) return absl::OkStatus();
  absl::StatusOr<std::string> found =
      kv::FindClusterOrDefault(options.config, io.env);
  if (!found.ok()) return found.status();
  absl::StatusOr<kv::ClientSecurity> security =
      kv::FindSecurity(options.security, io.env, &*found, &scope_);
  if (!security.ok()) return security.status();
  security_ = *std::move(security);
  if (!options.key_namespace.empty())
    scope_.key_namespace = options.key_namespace;
  config_ = *std::move(found);
  return absl::OkStatus();
}

std::string Context::ConnectionString() const {
  if (!scope_.key_namespace.empty()) {
    return absl::StrCat(config_, "?zone=", scope_.zone,
                        "&namespace=", scope_.key_namespace);
  }
  return scope_.zone.empty() ? config_
                             : absl::StrCat(config_, "?zone=", scope_.zone);
}

absl::StatusOr<kv739_client*> Context::Data() {
  if (data_ != nullptr) return data_;
  if (absl::Status status = FindConfigOnce(); !status.ok()) return status;
  kv739_options chosen = {};
  chosen.struct_size = sizeof chosen;
  // For locks. In the shell, --timeout is for one line only.
  if (!in_shell) chosen.timeout_ms = options.timeout_ms;
  chosen.connect_timeout_ms = options.connect_timeout_ms;
  // Without a CA there is no TLS, whatever the environment says.
  const kv739_security security = {
      sizeof(kv739_security),
      security_.files.ca.c_str(),
      security_.files.certificate.c_str(),
      security_.files.key.c_str(),
      security_.files.revoked.c_str(),
      security_.token.c_str(),
      security_.files.ca.empty() ? "off" : security_.mode.c_str()};
  if (kv739_open_secure(ConnectionString().c_str(), &chosen, &security,
                        &data_) != KV739_OK) {
    return absl::InvalidArgumentError(kv739_last_error());
  }
  // A client that continues a session first learns how keys map to slots.
  if (session_.empty() && !options.session_file.empty()) {
    if (const char* empty = kv739_client_session_export(data_))
      session_ = empty;
  }
  if (!session_.empty() &&
      kv739_client_session_import(data_, session_.c_str()) != KV739_OK) {
    const std::string why =
        absl::StrCat("--session-file ", Escape(options.session_file), ": ",
                     kv739_last_error());
    kv739_close(std::exchange(data_, nullptr));
    return absl::InvalidArgumentError(why);
  }
  return data_;
}

absl::StatusOr<ClusterClient*> Context::Cluster() {
  if (cluster_ != nullptr) return cluster_.get();
  if (absl::Status status = FindConfigOnce(); !status.ok()) return status;
  absl::StatusOr<kv::ClusterFile> file = kv::LoadCluster(config_);
  if (!file.ok()) return file.status();
  auto tls = kv::MakeTls(security_);
  if (!tls.ok()) return tls.status();
  tls_ = *tls;
  cluster_ = std::make_unique<ClusterClient>(
      *std::move(file),
      std::make_shared<GrpcSecurity>(*std::move(tls), security_.prefers(),
                                     security_.token));
  cluster_->UseSource(kv::ServerSource(config_));
  if (options.timeout_ms <= 0) cluster_->RetrySlowServers();
  return cluster_.get();
}

std::string Context::ExpiryWarning() const {
  if (tls_ == nullptr) return "";
  const TlsStatus own = tls_->status();
  if (own.expires_unix == 0 ||
      absl::FromUnixSeconds(own.expires_unix) - absl::Now() >=
          kWarnBeforeExpiry)
    return "";
  const TlsFiles& files = tls_->files();
  return absl::StrCat(files.certificate.empty() ? files.ca : files.certificate,
                      ": ", own.expiry, "; renew it");
}

std::string Context::ConnectionRejection() {
  const absl::StatusOr<kv739_client*> data = Data();
  if (!data.ok()) return "";
  const int timeout_ms =
      options.timeout_ms > 0
          ? std::min(options.timeout_ms, client::kProbeTimeoutMs)
          : client::kProbeTimeoutMs;
  kv::Result result;
  client::Execute(*data, {{kv::Action::kGet, std::string(client::kProbeKey)}},
                  timeout_ms, &result);
  return result.subcode == kv::Subcode::kConnectionRejected ? kv739_last_error()
                                                            : "";
}

std::string Context::Rejection(const std::vector<ServerAnswer>& servers) {
  return admin::RejectionOf(servers, [this] { return ConnectionRejection(); });
}

int Context::FailUnanswered(const ClusterAnswers& answers,
                            const std::string& what) {
  const std::string rejection = Rejection(answers.servers);
  return rejection.empty() ? Fail(kUnreachable, what) : Fail(kNo, rejection);
}

int Context::Fail(ExitCode code, const std::string& what) const {
  io.err << "kv739: " << what << std::endl;
  return code;
}

int Context::Finish(int exit) {
  const bool has_changed = std::exchange(changed, false);
  io.out.flush();
  if (io.out.good()) return exit;
  io.out.clear();
  return ExitUnwritten(io.err, io.out_error ? io.out_error() : 0, has_changed,
                       exit);
}

void Context::Show(const std::string& text,
                   const nlohmann::ordered_json& json) const {
  if (options.json) return Print(json);
  io.out << text << std::flush;
}

void Context::Confirm(const std::string& line,
                      const nlohmann::ordered_json& json) const {
  if (options.json) return Print(json);
  io.err << line << std::endl;
}

void Context::Write(absl::string_view data) const {
  while (io.out_terminal && !data.empty()) {
    const size_t kept = std::min(data.find_first_of("\\\t\n"), data.size());
    absl::string_view text = data.substr(0, kept);
    if (data.substr(kept, 1) == "\n") absl::ConsumeSuffix(&text, "\r");
    io.out << Escape(text) << data.substr(kept, 1);
    data.remove_prefix(std::min(kept + 1, data.size()));
  }
  io.out << data << std::flush;
}

void Context::Print(const nlohmann::ordered_json& json) const {
  io.out << JsonLine(json) << std::flush;
}

ExitCode ExitOf(int code) {
  if (kv739_maybe_applied(code) != 0) return kUnknown;
  switch (code) {
    case KV739_E_INVALID:
    case KV739_E_CONFIG:
      return kUsage;
    case KV739_E_DENIED:
    case KV739_E_REFUSED:
      return kNo;
    case KV739_E_GONE:
      return kGone;
    default:
      return kUnreachable;
  }
}

}  // namespace kv739::command
