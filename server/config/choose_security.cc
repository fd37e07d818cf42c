#include "server/config/choose_security.h"

#include <filesystem>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/cluster/cluster_pem.h"
#include "kv/net/watched_file.h"
#include "server/os/bind_address.h"

namespace kv739::server {
namespace {

// `address` is a host, with or without a port.
bool ListensOnLoopback(const std::string& address) {
  if (const auto whole = kv::Address::Parse(address); whole.ok()) {
    return kv::IsOnLoopback(whole->host);
  }
  return kv::IsOnLoopback(
      std::string(absl::StripSuffix(absl::StripPrefix(address, "["), "]")));
}

// Why other hosts may reach the server or belong to its cluster; "" if not.
std::string WhyBeyondLoopback(const Configuration& found) {
  if (found.discover) return "it looks for its cluster in DNS";
  if (const kv::ServerLine* far =
          found.cluster ? kv::FindServerBeyondLoopback(*found.cluster)
                        : nullptr) {
    return absl::StrCat("its cluster has the server ", far->address.ToString());
  }
  const Settings& settings = found.settings;
  // See PrepareSingle() for a single server.
  if (found.self && (!kv::IsOnLoopback(found.self->host) ||
                     (found.single && settings.bind == kBindByName &&
                      IsHostNameOnLoopback(*found.self)))) {
    return absl::StrCat("it is ", found.self->ToString());
  }
  for (const std::string& address : {settings.bind, found.also_listen.text,
                                     settings.http_host, settings.redis_host}) {
    if (!address.empty() && address != "auto" && !ListensOnLoopback(address)) {
      return absl::StrCat("it listens on ", address);
    }
  }
  return "";
}

// `found`, with loopback for the addresses that leave the choice to the server.
Configuration KeptOnLoopback(Configuration found) {
  if (!found.self) return found;
  const auto with_port_of = [&found](const std::string& address) {
    const auto given = kv::Address::Parse(address);
    return given.ok() ? kv::Address{found.self->host, given->port}.ToString()
                      : found.self->host;
  };
  std::string& bind = found.settings.bind;
  // kBindByName would widen such a name once the map has another host.
  if (found.hostless.bind || (bind == kBindByName && !found.single &&
                              IsHostNameOnLoopback(*found.self))) {
    bind = with_port_of(bind);
  }
  if (found.hostless.also_listen) {
    std::string& also = found.also_listen.text;
    also = with_port_of("host" + also.substr(also.rfind(':')));
  }
  if (found.hostless.http) found.settings.http_host = "auto";
  return found;
}

absl::Status LacksCredentials(const std::string& why, const std::string& file) {
  const std::string pem = file.empty()
                              ? absl::StrCat("/etc/kv739/", kv::kClusterPem)
                              : std::filesystem::path(file)
                                    .replace_filename(kv::kClusterPem)
                                    .string();
  return absl::InvalidArgumentError(absl::StrCat(
      "this server needs credentials, because ", why,
      ". If the cluster has a cluster.pem, copy it to ", pem,
      ". Otherwise create it once:\n\n    kv739 cert cluster ", pem,
      "\n\nThen copy it to every server and client. To close a running open "
      "cluster, first restart its servers with tls.mode: allow. With "
      "--insecure or tls.mode: off, the server needs no credentials, and "
      "everybody who can reach it may do everything"));
}

}  // namespace

absl::StatusOr<Configuration> ChooseSecurity(const CommandLine& line,
                                             const kv::GetEnv& env,
                                             Configuration found) {
  Settings& settings = found.settings;
  const std::string& file = line.cluster.empty() ? line.config : line.cluster;
  const std::optional<kv::FoundPem> pem = kv::FindClusterPem(file, env);
  const bool automatic = settings.tls_mode == "auto";
  const bool has_files =
      !settings.tls_ca.empty() || !settings.tls_certificate.empty() ||
      !settings.tls_key.empty() || !settings.tls_revoked.empty() ||
      (pem && pem->beside_file);
  std::string why =
      automatic ? "it has TLS settings" : "tls.mode is " + settings.tls_mode;
  if (automatic && !has_files) {
    Configuration open = KeptOnLoopback(found);
    why = WhyBeyondLoopback(open);
    if (why.empty()) {
      open.settings.tls_mode = "off";
      return open;
    }
    why = "other hosts may reach it: " + why;
  }
  settings.beyond_loopback = !WhyBeyondLoopback(found).empty();
  if (settings.tls_mode == "off") return found;
  if (settings.tls_ca.empty()) {
    if (!pem) return LacksCredentials(why, file);
    // So that --print-settings notices wrong permissions before a restart.
    const absl::Status readable = WatchedFile(pem->path).contents().status();
    if (!readable.ok()) return readable;
    settings.tls_ca = pem->path;
  }
  settings.open_metrics = automatic;
  if (automatic) settings.tls_mode = "require";
  return found;
}

}  // namespace kv739::server
