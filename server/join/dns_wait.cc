#include "server/join/dns_wait.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/cluster/dns_name.h"
#include "kv/net/socket.h"
#include "server/base/clock.h"
#include "server/join/discovery.h"
#include "server/join/inquiries.h"
#include "server/join/joining_pause.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"

namespace kv739::server {
namespace {

// A server that only joins needs just one running server. Inquiring at all
// addresses would take a number of handshakes that is quadratic in the pods.
constexpr size_t kInquiriesOfJoiner = 2;
// A lookup that takes longer is reported as a wait.
constexpr std::chrono::milliseconds kUsualLookup(250);

kv::DnsAnswer LookUpUnlessCancelled(const MembershipConfig& config,
                                    const kv::DnsName& name) {
  std::future<kv::DnsAnswer> lookup = kv::StartLookup(name);
  const std::string why = absl::StrCat("looking up ", name.name, " in DNS");
  while (lookup.wait_for(kUsualLookup) != std::future_status::ready) {
    if (!PauseStart(config, why, absl::ZeroDuration())) return StartCancelled();
  }
  return lookup.get();
}

// One lookup, and one round of inquiries.
absl::StatusOr<Discovered> DiscoverOnce(const Discovery& discovery,
                                        const MembershipConfig& config,
                                        const ServerQuestions& questions) {
  const kv::DnsAnswer servers = LookUpUnlessCancelled(config, discovery.name);
  if (absl::IsCancelled(servers.status())) return servers.status();
  if (!servers.ok()) {
    Discovered wait;
    wait.reason = absl::StrCat("waiting for DNS: ", servers.status().message());
    return wait;
  }
  MembershipConfig listed = config;
  listed.cluster = kv::FileOfServers(*servers);
  if (!MayFound(discovery, config.listen)) {
    std::vector<kv::ServerLine>& lines = listed.cluster.servers;
    std::erase_if(lines, [&](const kv::ServerLine& line) {
      return line.address == config.listen;
    });
    std::shuffle(lines.begin(), lines.end(), std::random_device());
    lines.resize(std::min(lines.size(), kInquiriesOfJoiner));
  }
  Inquiries inquiries(listed, questions);
  inquiries.AskSome();
  inquiries.AskSkipped();
  const std::vector<Asked>& asked = inquiries.asked();
  for (const Asked& other : asked) {
    if (IsTooNew(other.reply.status())) return other.reply.status();
  }
  return DecideDiscovery(discovery, config.cluster, asked);
}

}  // namespace

absl::Status WaitForOwnName(const MembershipConfig& config) {
  const kv::Address& self = config.listen;
  if (ResolveHostPort(self.ToString(), /*numeric_only=*/true).ok()) {
    return absl::OkStatus();
  }
  for (bool logged = false;; logged = true) {
    const kv::DnsAnswer own =
        LookUpUnlessCancelled(config, {self.host, self.port});
    if (own.ok() || absl::IsCancelled(own.status())) return own.status();
    const std::string why = absl::StrCat(
        "waiting for this server's own name: ", own.status().message(),
        "; add the name to DNS or /etc/hosts, or ",
        config.discovery ? "correct --listen" : "use --bind");
    if (!logged) LogWarn(EventType::kServer, "not started yet: ", why);
    if (!PauseStart(config, why, kLongestJoinPause)) return StartCancelled();
  }
}

absl::StatusOr<Discovered> Discover(const Discovery& discovery,
                                    const MembershipConfig& config,
                                    const ServerQuestions& questions,
                                    bool has_data) {
  std::unique_ptr<Presence> presence;
  if (!has_data) {
    auto opened = questions.appear(MayFound(discovery, config.listen)
                                       ? kv::InitialClusterMap(config.cluster)
                                       : kv::ClusterMap(),
                                   /*incarnation=*/0);
    if (!opened.ok()) return opened.status();
    presence = *std::move(opened);
  }
  absl::Time log_at = MonotonicTime() + kFirstWord;
  std::string logged;
  for (absl::Duration pause = kJoinPause;; pause = NextPause(pause)) {
    absl::StatusOr<Discovered> found =
        DiscoverOnce(discovery, config, questions);
    if (!found.ok() || found->kind != Discovered::Kind::kWait) return found;
    if (presence != nullptr) presence->Explain(found->reason);
    if (MonotonicTime() >= log_at && found->reason != logged) {
      logged = found->reason;
      LogWarn(EventType::kServer, "not started yet: ", logged);
      log_at = MonotonicTime() + kJoinProgress;
    }
    if (!PauseStart(config, found->reason, pause)) return StartCancelled();
  }
}

}  // namespace kv739::server
