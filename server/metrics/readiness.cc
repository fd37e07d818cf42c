#include "server/metrics/readiness.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace kv739::server {
namespace {

constexpr absl::string_view kNoLeaderReason = "no leader is known";
constexpr absl::string_view kNoResponseReason =
    "the replicas did not respond within 1 s";
constexpr absl::string_view kStoppingReason = "this server is stopping";
constexpr absl::string_view kNoConnectionReason =
    "this server cannot connect to the leader";
// Committed and not applied. A replica that is further behind delays reads.
constexpr uint64_t kMaxUnapplied = 10'000;

bool KnowsLeader(const ReplicaStats& replica) {
  return replica.core.soft.leader != raft::NodeId();
}

// A group without slots needs no leader for requests to succeed, unless this
// server may be the one that is cut off (`isolated`).
std::string WhyNotServing(const ReplicaStats& replica, bool isolated) {
  const raft::CoreStatus& core = replica.core;
  if (!replica.fault.empty()) return replica.fault;
  const bool has_slots = replica.slots > 0 || !replica.fenced.empty();
  if (!KnowsLeader(replica) && (has_slots || isolated)) {
    return std::string(kNoLeaderReason);
  }
  if (replica.receiving) return "receiving a snapshot";
  if (replica.catching_up && KnowsLeader(replica)) {
    return core.peers.empty()
               ? "catching up with the leader"
               : "the new leader waits for a majority to catch up";
  }
  const uint64_t behind = core.commit.value() - core.applied.value();
  if (behind > kMaxUnapplied) return absl::StrCat(behind, " entries to apply");
  return "";
}

// Whether the group has data and counts on this server, which does not vote
// yet. A new group has no data, and may consist of all servers.
bool MustStillJoin(const ServerState& server, const kv::GroupInfo& group,
                   const HostStats& host) {
  if (!std::ranges::binary_search(group.target, server.self)) return false;
  const auto replica =
      std::ranges::find(host.replicas, group.id, &ReplicaStats::group);
  if (replica != host.replicas.end() &&
      replica->core.configuration.IsVoter(server.self) &&
      std::ranges::binary_search(group.members, server.self)) {
    return false;
  }
  return group.id == raft::GroupId(0) ||
         std::ranges::count(server.map->slots, group.id) > 0;
}

}  // namespace

std::vector<std::string> WhyNotReady(const ServerState& server,
                                     const std::optional<HostStats>& host) {
  Condition condition = server.condition;
  if (condition.store.ok()) condition.disk.reset();
  condition.files_for_clients = 0;  // the other callers still get in
  std::vector<std::string> reasons = condition.Problems();
  if (server.stopping) reasons.emplace_back(kStoppingReason);
  if (!host) {
    reasons.emplace_back(kNoResponseReason);
    return reasons;
  }
  if (host->health.shunned)
    reasons.emplace_back("most other voters cannot connect to this server");
  const auto add = [&reasons](raft::GroupId group, absl::string_view why) {
    if (why.empty()) return;
    reasons.push_back(absl::StrCat("group ", group.value(), ": ", why));
  };
  const bool isolated = std::ranges::none_of(host->replicas, KnowsLeader);
  for (const ReplicaStats& replica : host->replicas) {
    add(replica.group, WhyNotServing(replica, isolated));
    const raft::NodeId leader = replica.core.soft.leader;
    if (host->health.unreachable.contains(leader) &&
        !(server.forwards_to && server.forwards_to(leader))) {
      add(replica.group, kNoConnectionReason);
    }
  }
  for (const kv::GroupInfo& group : server.map->groups) {
    if (MustStillJoin(server, group, *host)) {
      add(group.id, "this server has not caught up and does not vote yet");
    }
  }
  return reasons;
}

bool LacksOnlyLeaders(const std::vector<std::string>& reasons) {
  return std::ranges::all_of(reasons, [](const std::string& reason) {
    return absl::EndsWith(reason, kNoLeaderReason);
  });
}

Ability AbilityOf(const std::vector<std::string>& reasons) {
  const auto has = [&reasons](absl::string_view end) {
    return std::ranges::any_of(reasons, [end](const std::string& reason) {
      return absl::EndsWith(reason, end);
    });
  };
  if (has(kStoppingReason)) return Ability::kStopping;
  if (has(kNoResponseReason) || has(kNoConnectionReason))
    return Ability::kUnable;
  return reasons.empty() ? Ability::kReady : Ability::kUnready;
}

std::vector<std::string> ReadinessMonitor::Poll(const ReadinessSources& sources,
                                                absl::Time now) {
  std::unique_lock lock(state_->mutex);
  const bool old = now - state_->started >= kReplicaTimeout;
  if (state_->checking) {
    if (old) state_->reasons = {std::string(kNoResponseReason)};
  } else if (old || !state_->reasons.empty()) {
    state_->checking = true;
    state_->started = now;
    lock.unlock();
    sources.host([state = state_, server = sources.server()](HostStats host) {
      std::vector<std::string> reasons = WhyNotReady(server, std::move(host));
      const std::lock_guard guard(state->mutex);
      state->reasons = std::move(reasons);
      state->checking = false;
    });
    lock.lock();
  }
  return state_->reasons;
}

}  // namespace kv739::server
