#include "server/join/vouching.h"

#include <algorithm>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/base/clock.h"
#include "server/join/inquiries.h"
#include "server/join/joining_pause.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

// Long, because a server that gives up causes much more work.
constexpr absl::Duration kVoucherTimeout = absl::Seconds(15);
// So the voucher gets about 40 inquiries per second.
constexpr absl::Duration kPausePerServer = absl::Milliseconds(30);
// After this many failed inquiries, each server finds out for itself which ones
// are missing.
constexpr int kMostFailures = 20;
// Added to the pause while the voucher is slow: it needs CPU for its own
// inquiries.
constexpr absl::Duration kLongestBackoff = absl::Seconds(30);
constexpr int kPausesBeforeExplaining = 20;
constexpr int kFailuresBeforeWarning = 5;
constexpr int kPausesPerProbe = 5;

bool UsesVoucher(const MembershipConfig& config) {
  return config.cluster.servers.size() > kv::kMostServersOfFullMesh &&
         !config.discovery && !config.new_cluster;
}

// Files may list the servers in different orders.
const kv::Address& VoucherOf(const MembershipConfig& config) {
  return std::ranges::min_element(
             config.cluster.servers, {},
             [](const kv::ServerLine& line) { return line.address.ToString(); })
      ->address;
}

bool AreAllNew(absl::Span<const Asked> asked) {
  return absl::c_all_of(asked, [](const Asked& other) {
    return other.reply.ok() && other.reply->is_new;
  });
}

}  // namespace

bool AwaitsVoucher(const MembershipConfig& config) {
  return UsesVoucher(config) && VoucherOf(config) != config.listen;
}

std::optional<InquiryReply> AwaitVoucher(const MembershipConfig& config,
                                         const ServerQuestions& questions,
                                         const kv::ClusterMap& own,
                                         uint64_t reserved,
                                         Presence* presence) {
  const kv::Address& voucher = VoucherOf(config);
  const std::vector<kv::ServerLine>& lines = config.cluster.servers;
  const std::string reason =
      absl::StrCat("waiting for ", voucher.ToString(),
                   " to check that all servers are new; its log names those "
                   "that are missing");
  presence->Explain(reason);
  size_t next = absl::c_find_if(lines,
                                [&](const kv::ServerLine& line) {
                                  return line.address == config.listen;
                                }) -
                lines.begin();
  const auto ask = [&](const kv::Address& server) {
    return Asked{server,
                 questions.inquire(server, config.listen, kVoucherTimeout)};
  };
  bool cluster_runs = false;
  for (int pauses = 0, failures = 0; failures < kMostFailures; ++pauses) {
    const absl::Time asked_at = MonotonicTime();
    const Asked asked = ask(voucher);
    const absl::StatusOr<InquiryReply>& reply = asked.reply;
    absl::Duration pause = lines.size() * kPausePerServer;
    if (reply.ok())
      pause += std::min(pauses * (MonotonicTime() - asked_at), kLongestBackoff);
    if (IsRunning(asked)) {
      if (!reply->vouched.contains(own.FindNode(config.listen)->id))
        return std::nullopt;
      // Its directory may have been replaced, or the map may have dropped it.
      const auto start = DecideFirstStart(own, config.listen, {asked},
                                          MayLack::kAnybody, reserved);
      const bool begins = start.ok() && start->kind == FirstStart::Kind::kBegin;
      return begins ? std::optional(*reply) : std::nullopt;
    }
    if (cluster_runs ||
        (reply.ok() && !DescribeDifference(own, *reply->map, "").empty())) {
      return std::nullopt;
    }
    if (!reply.ok() && failures++ == kFailuresBeforeWarning) {
      LogWarn(EventType::kServer, "not started yet: waiting for ",
              voucher.ToString(), ", which is not responding");
    } else if (pauses == kPausesBeforeExplaining) {
      LogWarn(EventType::kServer, "not started yet: ", reason);
    }
    // A server with a new disk must not wait for a voucher that is down or
    // stuck.
    cluster_runs = (pauses % kPausesPerProbe == 0 || !reply.ok()) &&
                   IsRunning(ask(lines[++next % lines.size()].address));
    if (!cluster_runs && !PauseStart(config, reason, pause)) break;
  }
  return std::nullopt;
}

PeerIncarnations Vouch(const MembershipConfig& config,
                       const ServerQuestions& questions,
                       const kv::ClusterMap& own, uint64_t reserved,
                       absl::Span<const Asked> asked) {
  if (!UsesVoucher(config) || AwaitsVoucher(config) || !AreAllNew(asked))
    return {};
  Inquiries again(config, questions);
  constexpr int kMostRounds = 6;
  for (int round = 0; round < kMostRounds && !AreAllNew(again.asked());
       ++round) {
    again.AskSome();
    again.AskSkipped();
  }
  if (!AreAllNew(again.asked()) && !KV739_PLANTED(M9_vouched_after_one_round))
    return {};
  PeerIncarnations vouched = {{own.FindNode(config.listen)->id, reserved}};
  for (size_t i = 0; i < asked.size(); ++i) {
    const uint64_t first = asked[i].reply->incarnation;
    const auto& second = again.asked()[i].reply;
    // They differ if its directory was replaced between the rounds.
    if (first != 0 && second.ok() && second->incarnation == first)
      vouched[own.FindNode(asked[i].server)->id] = first;
  }
  return vouched;
}

}  // namespace kv739::server
