// Which servers the engine may send requests to: those whose hello names the
// cluster that it has adopted. Any other server is a stranger, and counts as
// down. Its connection serves only to fetch maps, which show whether the
// cluster was recreated (Router::Replaces).
//
// A new client first collects the hellos of listed servers, and adopts the
// cluster that most of them name. Its requests wait in their queues meanwhile.
// The file may list many servers that are gone, so it asks another server for
// each that fails, and twice as many after each tenth of the time for the vote.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/engine/engine.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// Hellos that a new client waits for at first.
constexpr size_t kPanel = 5;
constexpr int kVoteSteps = 10;
// Between two searches for the successor of a demoted cluster.
constexpr Instant kSeekPause = 1000 * kMillisecond;

}  // namespace

bool Engine::Admits(NodeIndex node) {
  const std::optional<kv::ClusterIdentity>& named = QueueOf(node).cluster;
  return !named || named == router_.cluster() ||
         KV739_PLANTED(I1_client_believes_any_hello);
}

std::string Engine::WhyStranger(NodeIndex node) {
  if (Admits(node) || IsVoting()) return "";
  if (!router_.cluster()) return vote_.DescribeTie();
  const kv::ClusterIdentity& theirs = *QueueOf(node).cluster;
  return absl::StrCat("it ", kv::DescribeStranger(theirs),
                      router_.HasLeft(theirs.generation)
                          ? ", which this client has left; open a new client "
                            "to use that cluster"
                          : "");
}

bool Engine::AvoidsStranger(const OperationPtr& operation, NodeIndex node) {
  if (Admits(node) || IsVoting()) return false;
  const std::string why = WhyStranger(node);
  // Its name may lead to another server by now, which a new hello shows.
  Instant& recheck_at = QueueOf(node).recheck_at;
  if (now_ >= recheck_at && map_fetcher_.in_flight() != node) {
    recheck_at = now_ + kLastBackoff;
    effects_.disconnect.push_back(node);
    return false;
  }
  Note(operation.get(), node, absl::StrCat(router_.AddressOf(node), ": ", why));
  router_.Failed(operation->group, node, now_);
  router_.health(node).Suspect(now_);
  Retry(operation, false);
  return true;
}

void Engine::OnHello(NodeIndex node, kv::ClusterIdentity cluster, Instant now) {
  now_ = now;
  NodeQueue& queue = QueueOf(node);
  queue.cluster = cluster;
  queue.recheck_at = now + kLastBackoff;
  if (!router_.cluster() && std::ranges::count(router_.sources(), node) > 0) {
    if (vote_.empty()) vote_began_ = now;
    vote_.Add(router_.AddressOf(node), cluster);
  }
  CountVote(node);
  TurnAwayIfStranger(node);
}

void Engine::TurnAwayIfStranger(NodeIndex node) {
  const std::string why = WhyStranger(node);
  if (why.empty()) return;
  KV739_PROBE(client_meets_a_stranger);
  if (!std::exchange(QueueOf(node).reported, true)) {
    Log(KV739_LOG_WARNING, absl::StrCat(router_.AddressOf(node), ": ", why));
  }
  PollIfOtherCluster(*QueueOf(node).cluster);
  if (router_.AwaitsPromotion()) {
    map_fetcher_.AskFirst({node});
    map_fetcher_.Want();
  }
  FailAttempts(node, why);
}

void Engine::AskForHellos(raft::GroupId group) {
  // If the cluster is known, the first hellos only help to find the leader.
  const bool votes = !router_.cluster();
  if (!votes && !asked_.empty()) return;
  // When no server was reached, all are asked again: they may start together.
  const bool all = asked_.size() >= router_.sources().size();
  if (all && !connected_ && vote_.empty() && awaited_.empty()) asked_.clear();
  if (asked_.empty()) panel_ = kPanel;
  if (asked_.empty() && votes) {
    vote_began_ = now_;
    vote_step_at_ = now_ + vote_time_ / kVoteSteps;
    // Slots may have moved, so the map is fetched beside the first request.
    if (router_.map().groups.size() > 1) map_fetcher_.Want();
  }
  const auto ask = [this](NodeIndex node) {
    const bool enough =
        !awaited_.empty() && awaited_.size() + vote_.size() >= panel_;
    if (enough || !asked_.insert(node).second) return;
    awaited_.insert(node);
    if (!router_.HasManyHandshakes(/*or_spare=*/true))
      effects_.connect.push_back(node);
  };
  // The members first, because one of them is needed next.
  for (size_t n = 0; n < router_.MemberCount(group); ++n) {
    ask(*router_.Member(group, n));
  }
  if (!votes) return;
  if (const auto node = map_fetcher_.in_flight()) ask(*node);
  for (const NodeIndex node : router_.sources()) ask(node);
}

void Engine::CountVote(NodeIndex answered) {
  if (router_.cluster()) return;
  asked_.insert(answered);
  awaited_.erase(answered);
  if (vote_.empty() && asked_.size() >= router_.sources().size()) return;
  if (!vote_.Winner(std::min(kPanel, router_.sources().size()) / 2 + 1)) {
    // Further servers replace those that have failed, or break a tie.
    AskForHellos(raft::kNoGroup);
    if (vote_.empty() || (!awaited_.empty() && IsVoting())) return;
  }
  EndVote();
}

void Engine::TickVote() {
  if (IsVoting() && !vote_.empty() && now_ >= VoteEnd()) EndVote();
  if (now_ < vote_step_at_) return;
  const bool is_new = now_ < vote_began_ + 2 * kFirstTryTimeout;
  vote_step_at_ = is_new ? now_ + vote_time_ / kVoteSteps : kNever;
  if (IsVoting()) {
    panel_ = std::min(2 * panel_, kMaxAddresses);
    if (!awaited_.empty()) AskForHellos(raft::kNoGroup);
    return;
  }
  // Requests leave the servers that are still silent.
  for (NodeIndex node = 0; node < queues_.size() && !vote_.empty(); ++node) {
    if (asked_.contains(node) && Waiting(node) > 0 && !QueueOf(node).cluster)
      FailAttempts(node, "no response to a new connection");
  }
}

void Engine::EndVote() {
  const std::optional<kv::ClusterIdentity> winner = vote_.Winner();
  if (winner) router_.Adopt(*winner);
  // Later hellos may break a tie.
  if (std::exchange(tied_, !winner) && !winner) return;
  OnClusterChanged();
}

void Engine::OnClusterChanged() {
  for (NodeIndex node = 0; node < queues_.size(); ++node) {
    if (QueueOf(node).alive > 0 && Admits(node)) Announce(node);
    TurnAwayIfStranger(node);
  }
}

void Engine::AdoptIfNew(const kv::ClusterIdentity& cluster) {
  if (router_.cluster()) return;
  router_.Adopt(cluster);
  OnClusterChanged();
}

void Engine::PollIfOtherCluster(const kv::ClusterIdentity& cluster) {
  if (options_.inside_server || !router_.cluster() ||
      cluster == *router_.cluster() || router_.HasLeft(cluster.generation)) {
    return;
  }
  map_fetcher_.PollAll();
}

void Engine::SetFileMap(kv::ClusterMap map) {
  std::vector<NodeIndex> added = router_.SetFileMap(std::move(map));
  if (added.empty()) return;
  map_fetcher_.AskFirst(std::move(added));
  map_fetcher_.Want();
}

// A listed name may lead to the promoted cluster by now. Only a new connection
// shows that, because the demoted servers keep running.
void Engine::SeekPromoted() {
  if (pending_ == 0 || now_ < seek_at_) return;
  seek_at_ = now_ + kSeekPause;
  std::vector<NodeIndex> listed = router_.Listed();
  std::ranges::shuffle(listed, random_);
  listed.resize(std::min(listed.size(), kPanel));
  effects_.reconnect = std::move(listed);
}

void Engine::LearnMap(kv::ClusterMap map, absl::string_view from) {
  TakeMap(std::move(map), router_.Find(from), /*by_link=*/false);
}

bool Engine::TakeMap(kv::ClusterMap map, std::optional<NodeIndex> from,
                     bool by_link) {
  const std::optional<kv::ClusterIdentity> before = router_.cluster();
  const kv::ClusterIdentity theirs = kv::IdentityOf(map);
  const bool continues = before && theirs.MayContinue(*before);
  const bool is_promoted =
      before && map.restore.standby.PromotedFrom() == before->generation;
  bool is_new = false;
  if (options_.inside_server && theirs != before) {
    // Only its own server tells it which cluster it belongs to.
    if (by_link) return false;
    is_new = router_.Replace(std::move(map));
  } else {
    // A server of this cluster has got the first generation.
    if (continues && by_link && from && Admits(*from)) router_.Adopt(theirs);
    is_new = router_.Update(std::move(map), from);
  }
  if (router_.cluster() == before) {
    PollIfOtherCluster(theirs);
    return is_new;
  }
  map_fetcher_.OnClusterChanged(/*replaced=*/before && !continues);
  if (continues) {
    // Open connections still lead to the same processes.
    for (NodeQueue& queue : queues_) {
      if (queue.cluster == before) queue.cluster = theirs;
    }
  } else if (before) {
    Log(KV739_LOG_WARNING,
        absl::StrCat(is_promoted ? "the cluster's standby has taken over"
                                 : "the cluster was recreated or recovered",
                     ": earlier data may be gone, and unacknowledged writes "
                     "have an unknown outcome"));
    KV739_PROBE(client_follows_a_new_generation);
    DropSessions();
  }
  OnClusterChanged();
  return is_new;
}

}  // namespace kv739::client
