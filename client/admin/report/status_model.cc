#include "client/admin/report/status_model.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/admin/report/outages.h"
#include "client/admin/report/size_view.h"
#include "client/admin/report/small_cluster.h"
#include "client/admin/report/stuck_transactions.h"
#include "client/admin/report/survivors.h"
#include "client/admin/report/zone_view.h"
#include "kv/text/text.h"

namespace kv739::admin {
namespace {

// A move that has got nothing for so long needs somebody.
constexpr double kStuckSeconds = 600;
// With this backlog, a leader limits writes with a time to live.
constexpr double kMaxExpiryBacklogSeconds = 10;

// Looks up answers by node id for the time of one BuildView.
class Index {
 public:
  explicit Index(const ClusterAnswers& answers) {
    for (const ServerAnswer& answer : answers.servers) {
      by_address_[answer.address] = &answer;
      if (!answer.status.ok()) continue;
      for (uint64_t peer : answer.response.heard_peers()) heard_.insert(peer);
    }
    if (!answers.map.has_value()) return;
    for (const v1::Node& node : answers.map->nodes()) {
      nodes_[node.id()] = &node;
      order_.push_back(node.id());
      const auto found = by_address_.find(node.address());
      if (found != by_address_.end()) by_node_[node.id()] = found->second;
      if (found != by_address_.end() && found->second->status.ok())
        heard_.erase(node.id());
    }
  }
  const ServerAnswer* Answer(uint64_t node) const {
    const auto found = by_node_.find(node);
    return found == by_node_.end() || IsReplaced(node) ? nullptr
                                                       : found->second;
  }
  bool IsHidden(uint64_t node) const { return heard_.contains(node); }
  // Another node of the map answers at its address.
  bool IsReplaced(uint64_t node) const {
    const auto found = by_node_.find(node);
    if (found == by_node_.end() || !found->second->status.ok()) return false;
    const uint64_t there = found->second->response.node();
    return there != node && Address(there) == Address(node);
  }
  std::string Address(uint64_t node) const {
    const auto found = nodes_.find(node);
    return found == nodes_.end() ? absl::StrFormat("node %016x", node)
                                 : found->second->address();
  }
  // The group's members, present and to be, in the order of the map's nodes,
  // which is that of the cluster file; then those that are no node of the map.
  std::vector<uint64_t> InOrder(const v1::Group& group) const {
    std::set<uint64_t> left(group.members().begin(), group.members().end());
    left.insert(group.target().begin(), group.target().end());
    std::vector<uint64_t> members;
    for (const uint64_t node : order_) {
      if (left.erase(node) == 1) members.push_back(node);
    }
    members.insert(members.end(), left.begin(), left.end());
    return members;
  }

 private:
  std::vector<uint64_t> order_;
  std::set<uint64_t> heard_;  // by servers that respond, but not here
  std::map<std::string, const ServerAnswer*> by_address_;
  std::map<uint64_t, const v1::Node*> nodes_;
  std::map<uint64_t, const ServerAnswer*> by_node_;
};

const v1::ReplicaStatus* FindReplica(const ServerAnswer* answer,
                                     uint64_t group) {
  if (answer == nullptr || !answer->status.ok()) return nullptr;
  for (const v1::ReplicaStatus& replica : answer->response.replicas()) {
    if (replica.group() == group) return &replica;
  }
  return nullptr;
}

std::string RoleName(v1::Role role) {
  switch (role) {
    case v1::LEADER:
      return "leader";
    case v1::CANDIDATE:
      return "candidate";
    default:
      return "follower";
  }
}

// A map of before there were targets has none.
bool IsTarget(const v1::Group& group, uint64_t node) {
  return absl::c_linear_search(
      group.target().empty() ? group.members() : group.target(), node);
}

TransferView BuildTransfer(const Index& index,
                           const v1::SnapshotTransfer& transfer) {
  TransferView view;
  view.peer = index.Address(transfer.peer());
  view.bytes = transfer.bytes();
  view.keys = transfer.keys();
  view.seconds = transfer.seconds();
  const auto part = [](double done, double total) {
    return total <= 0 ? 0 : static_cast<int>(100 * done / total);
  };
  view.percent = transfer.total_keys() > 0
                     ? part(transfer.keys(), transfer.total_keys())
                     : part(transfer.bytes(), transfer.total_bytes());
  view.percent = std::clamp(view.percent, 0, 99);
  return view;
}

MemberView BuildMember(const Index& index, const v1::Group& map_group,
                       uint64_t node) {
  const uint64_t group = map_group.id();
  MemberView member;
  member.node = node;
  member.place = !absl::c_linear_search(map_group.members(), node) ? "joining"
                 : IsTarget(map_group, node)                       ? "voter"
                                                                   : "leaving";
  member.server = index.Address(node);
  const ServerAnswer* answer = index.Answer(node);
  member.reachable = answer != nullptr && answer->status.ok();
  member.running = member.reachable || index.IsHidden(node);
  member.sound = member.reachable && !answer->response.stopping() &&
                 answer->response.problems().empty();
  if (!member.reachable) {
    member.state = "unreachable";
    member.reason = index.IsReplaced(node)
                        ? "replaced by a new server at the same address"
                    : answer == nullptr ? "not in the cluster map"
                                        : std::string(answer->status.message());
    return member;
  }
  const v1::ReplicaStatus* replica = FindReplica(answer, group);
  if (replica == nullptr) {
    member.state = "missing";
    return member;
  }
  member.state = RoleName(replica->role());
  member.term = replica->term();
  member.commit = replica->commit();
  member.applied = replica->applied();
  member.last_index = replica->last_index();
  member.fault = replica->fault();
  if (replica->has_receiving()) {
    member.receiving = BuildTransfer(index, replica->receiving());
  }
  return member;
}

// The replica that leads: of those that say so, the one of the highest term;
// a lower one was cut off and has not noticed yet.
const v1::ReplicaStatus* FindLeader(const Index& index, const v1::Group& group,
                                    uint64_t* node) {
  const v1::ReplicaStatus* leader = nullptr;
  for (const uint64_t member : index.InOrder(group)) {
    const v1::ReplicaStatus* replica =
        FindReplica(index.Answer(member), group.id());
    if (replica != nullptr && replica->role() == v1::LEADER &&
        (leader == nullptr || replica->term() > leader->term())) {
      leader = replica;
      *node = member;
    }
  }
  return leader;
}

std::string BottleneckName(v1::ReplicaStatus::Bottleneck bottleneck) {
  switch (bottleneck) {
    case v1::ReplicaStatus::CPU:
      return "cpu";
    case v1::ReplicaStatus::DISK:
      return "disk";
    case v1::ReplicaStatus::LINK:
      return "link";
    default:
      return "";
  }
}

void AddLeadersKnowledge(const Index& index, const v1::Group& group,
                         const v1::ReplicaStatus& leader, uint64_t leader_node,
                         GroupView* view, std::vector<std::string>* problems) {
  view->leader = index.Address(leader_node);
  view->term = leader.term();
  view->commit = leader.commit();
  view->applied = leader.applied();
  view->log_bytes = leader.log_bytes();
  view->membership = leader.membership();
  view->overload = BottleneckName(leader.overload());
  if (leader.last_index() + 1 > leader.first_index()) {
    view->log_entries = leader.last_index() + 1 - leader.first_index();
  }
  std::map<uint64_t, const v1::PeerStatus*> peers;
  for (const v1::PeerStatus& peer : leader.peers()) {
    peers[peer.node()] = &peer;
  }
  for (MemberView& member : view->members) {
    if (member.node == leader_node) {
      member.lag = 0;
      member.match = leader.last_index();
      member.heard = true;
      continue;
    }
    if (member.state == "leader") member.state = "deposed leader";
    const auto peer = peers.find(member.node);
    if (peer == peers.end()) continue;
    const uint64_t last = leader.last_index();
    member.match = peer->second->match();
    member.heard = peer->second->active();
    // A new leader does not know the log of a member that was down already.
    if (member.reachable || member.match > 0) {
      member.lag = last - std::min(last, member.match);
    }
    member.needs_snapshot = peer->second->needs_snapshot();
    member.lags = peer->second->behind();
    member.too_slow = peer->second->too_slow();
    if (peer->second->learner()) {
      member.learner = true;
      if (member.state == "follower") member.state = "learner";
    }
    if (!member.heard) member.silent_ms = peer->second->silent_ms();
    if ((member.reachable || index.IsReplaced(member.node)) && !member.heard) {
      problems->push_back(absl::StrCat(
          "the leader of group ", view->id, " gets no response from ",
          member.server, member.reachable ? "" : ": ", member.reason));
    }
  }
  view->joint = !leader.outgoing().empty();
  for (const v1::SnapshotTransfer& transfer : leader.sending()) {
    view->sending.push_back(BuildTransfer(index, transfer));
  }
  const auto& voters =
      leader.voters().empty() ? group.members() : leader.voters();
  view->voters.assign(voters.begin(), voters.end());
  view->outgoing.assign(leader.outgoing().begin(), leader.outgoing().end());
}

std::string GroupStateName(v1::GroupState state) {
  switch (state) {
    case v1::FORMING:
      return "forming";
    case v1::DRAINING:
      return "draining";
    default:
      return "serving";
  }
}

std::string BalancingName(v1::Balancing state) {
  switch (state) {
    case v1::PAUSED:
      return "paused";
    case v1::HELD:
      return "held";
    default:
      return "on";
  }
}

// What the leader of group 0 says; "" without one.
std::string BalancingNote(const ClusterAnswers& answers) {
  const v1::ReplicaStatus* leader = LeadersOf(answers)[0].replica;
  return leader == nullptr ? "" : leader->balancing();
}

// What is under way in the group, in a sentence; "" when nothing.
std::string Change(const GroupView& group) {
  if (group.state == "draining") {
    return absl::StrCat(
        "group ", group.id, " is being removed: ",
        group.slots == 0 ? "all of its slots have moved"
                         : Count(group.slots, "slot") +
                               (group.slots == 1 ? " is left" : " are left"));
  }
  if (!group.changing) return "";
  std::vector<std::string> steps;
  for (const MemberView& member : group.members) {
    if (member.place == "joining") {
      steps.push_back(absl::StrCat(member.server, " is joining"));
      if (member.receiving.has_value()) {
        absl::StrAppend(&steps.back(), " (receiving a snapshot, ",
                        member.receiving->percent, " %)");
      }
    } else if (member.place == "leaving") {
      steps.push_back(absl::StrCat(member.server, " is leaving"));
    }
  }
  const bool slow =
      std::ranges::any_of(group.members, [](const MemberView& member) {
        return member.too_slow && member.place == "leaving";
      });
  return absl::StrCat(
      "group ", group.id,
      group.state == "forming"  ? " is being formed: "
      : group.automatic && slow ? " is replacing a slow server: "
      : group.automatic         ? " is replacing an unreachable server: "
                                : " is changing its members: ",
      absl::StrJoin(steps, ", "), group.joint ? " (joint consensus)" : "");
}

GroupView BuildGroup(const Index& index, const v1::Group& group,
                     const ClusterView* earlier,
                     std::vector<std::string>* problems) {
  GroupView view;
  view.id = group.id();
  view.automatic = group.automatic();
  view.state = GroupStateName(group.state());
  int answering = 0;
  int voters = 0;
  int running = 0;
  bool follows = false;  // a leader that runs and does not respond here
  for (const uint64_t node : index.InOrder(group)) {
    view.members.push_back(BuildMember(index, group, node));
    const MemberView& member = view.members.back();
    if (IsTarget(group, node)) view.target.push_back(member.server);
    view.changing = view.changing || member.place != "voter";
    voters += member.place != "joining";
    answering += member.reachable && member.place != "joining";
    running += member.running && member.place != "joining";
    const auto* replica = FindReplica(index.Answer(node), view.id);
    follows |= replica != nullptr && index.IsHidden(replica->leader());
    view.term = std::max(view.term, member.term);
    view.commit = std::max(view.commit, member.commit);
    view.applied = std::max(view.applied, member.applied);
    if (!member.fault.empty()) {
      problems->push_back(
          absl::StrCat(member.server, ", group ", view.id, ": ", member.fault));
    }
    if (member.state == "missing" && member.place == "voter") {
      problems->push_back(
          absl::StrCat(member.server, " has no replica of group ", view.id));
    }
  }
  uint64_t leader_node = 0;
  const v1::ReplicaStatus* leader = FindLeader(index, group, &leader_node);
  if (leader != nullptr) {
    AddLeadersKnowledge(index, group, *leader, leader_node, &view, problems);
    FindWhoIsBehind(earlier == nullptr ? nullptr : earlier->FindGroup(view.id),
                    &view);
    AddWhoIsBehind(view, /*looked_again=*/earlier != nullptr, problems);
    view.can_lose = CanLose(view, /*looked_again=*/earlier != nullptr);
  } else if (2 * running > voters && (follows || answering == 0)) {
    view.out_of_reach = true;
    problems->push_back(absl::StrCat("group ", view.id, kOutOfReach));
  } else {
    problems->push_back(absl::StrCat("group ", view.id, " has no leader (",
                                     answering, " of ", Count(voters, "member"),
                                     " reachable)"));
  }
  return view;
}

// Empty without a port.
std::string UrlOf(const std::string& address, uint32_t port, bool tls,
                  absl::string_view path) {
  if (port == 0) return "";
  const size_t colon = address.rfind(':');
  return absl::StrCat(tls ? "https://" : "http://", address.substr(0, colon),
                      ":", port, path);
}

ServerView BuildServer(const ServerAnswer& answer) {
  ServerView view;
  view.address = answer.address;
  view.reachable = answer.status.ok();
  if (!view.reachable) {
    view.reason = std::string(answer.status.message());
    view.rejects_client = IsDenial(answer.status);
    view.stranger = answer.stranger;
    return view;
  }
  const v1::GetStatusResponse& said = answer.response;
  view.id = said.node();
  view.version = said.version();
  if (!said.git_revision().empty()) {
    absl::StrAppend(&view.version, " (", said.git_revision(), ")");
  }
  view.pid = said.pid();
  view.uptime_seconds = said.uptime_seconds();
  view.map_epoch = said.map_epoch();
  view.feature_level = said.feature_level();
  view.healthy = said.healthy();
  view.stopping = said.stopping();
  view.problems.assign(said.problems().begin(), said.problems().end());
  view.notices.assign(said.notices().begin(), said.notices().end());
  return view;
}

void AddServers(const ClusterAnswers& answers, const kv::ClusterFile& file,
                const Index& index, ClusterView* view) {
  std::map<std::string, uint32_t> metrics;
  std::map<std::string, uint32_t> consoles;
  for (const kv::ServerLine& line : file.servers) {
    metrics[line.address.ToString()] = line.metrics_port;
    consoles[line.address.ToString()] = line.http_port;
  }
  std::map<std::string, const v1::Node*> mapped;
  std::set<uint64_t> busy;
  if (answers.map.has_value()) {
    for (const v1::Node& node : answers.map->nodes()) {
      // A node that has left gives its address up.
      if (node.state() == v1::LEFT && mapped.contains(node.address())) continue;
      mapped[node.address()] = &node;
      if (node.metrics_port() != 0) {
        metrics[node.address()] = node.metrics_port();
      }
      if (node.http_port() != 0) consoles[node.address()] = node.http_port();
    }
    for (const v1::Group& group : answers.map->groups()) {
      busy.insert(group.members().begin(), group.members().end());
      busy.insert(group.target().begin(), group.target().end());
      busy.insert(group.withdrawn().begin(), group.withdrawn().end());
    }
  }
  // A server that does not answer is taken to be like those that do.
  const bool others_use_tls =
      std::any_of(answers.servers.begin(), answers.servers.end(),
                  [](const ServerAnswer& answer) { return answer.tls; });
  for (const ServerAnswer& answer : answers.servers) {
    ServerView server = BuildServer(answer);
    if (const auto found = mapped.find(answer.address); found != mapped.end()) {
      const v1::Node& node = *found->second;
      server.id = node.id();
      server.heard = index.IsHidden(server.id);
      server.membership = NodeStateName(node.state());
      server.spare = node.state() == v1::ACTIVE && !busy.contains(server.id);
    }
    const bool tls = server.reachable ? answer.tls : others_use_tls;
    server.metrics_url =
        UrlOf(answer.address, metrics[answer.address], tls, "/metrics");
    server.console_url =
        UrlOf(answer.address, consoles[answer.address], tls, "/");
    view->servers.push_back(std::move(server));
  }
}

void AddNotices(ClusterView* view) {
  std::map<std::string, std::vector<std::string>> by_text;
  for (const ServerView& server : view->servers) {
    for (const std::string& notice : server.notices) {
      by_text[notice].push_back(server.address);
    }
  }
  for (const auto& [notice, servers] : by_text) {
    view->notices.push_back(absl::StrCat(
        servers.size() == 1 ? servers.front() : Count(servers.size(), "server"),
        ": ", notice));
  }
}

void AddServerProblems(ClusterView* view) {
  AddNotices(view);
  for (const ServerView& server : view->servers) {
    std::string what;
    if (server.membership == "leaving") {
      view->changes.push_back(server.address + " is leaving");
    }
    // It may stop, and does.
    if (server.membership == "left" && (!server.reachable || server.stopping)) {
      continue;
    }
    if (server.stranger) {
      what = " " + server.reason;
    } else if (server.reason.contains("certificate verify failed")) {
      what =
          " has a certificate that has expired, or whose CA differs from this "
          "client's; "
          "compare its cluster.pem or TLS files with the others'";
    } else if (server.heard && !server.rejects_client) {
      what = absl::StrCat(" runs, but", kOutOfReach, ": ", server.reason);
    } else if (!server.reachable) {
      what = absl::StrCat(server.rejects_client ? " rejects this client: "
                                                : " is unreachable: ",
                          server.reason);
    } else if (server.stopping) {
      what = " is stopping";
    } else if (!server.healthy && server.problems.empty()) {
      what = " has a group without a leader";
    }
    if (!what.empty()) view->problems.push_back(server.address + what);
    for (const std::string& problem : server.problems) {
      view->problems.push_back(absl::StrCat(server.address, ": ", problem));
    }
  }
}

void AddEncryptionNotice(const ClusterAnswers& answers, ClusterView* view) {
  std::set<std::string> states;
  for (const ServerAnswer& server : answers.servers) {
    if (server.status.ok()) states.insert(EncryptionStateName(server));
  }
  if (states.size() < 2) return;
  view->notices.emplace_back(
      "the servers differ in their state of encryption; see `kv739 encryption "
      "status`");
}

// Names the servers that differ from the most common choice.
void AddTrustNotice(const ClusterAnswers& answers, ClusterView* view) {
  std::map<std::string, std::vector<std::string>> servers;
  for (const ServerAnswer& server : answers.servers) {
    if (!server.status.ok() || server.response.trust().empty()) continue;
    servers[server.response.trust()].push_back(server.address);
  }
  const auto common = std::ranges::max_element(
      servers, {}, [](const auto& entry) { return entry.second.size(); });
  for (const auto& [trust, addresses] : servers) {
    if (trust == common->first) continue;
    view->notices.push_back(absl::StrCat(
        "the CAs or revocation lists of ", absl::StrJoin(addresses, ", "),
        " differ from those of ", common->second.front(),
        "; copy the same cluster.pem or TLS files to all servers"));
  }
}

// A server that has left is in the view only if the cluster file lists it. One
// line of addresses, or a list from DNS, is not meant to name all servers.
void AddFileNotice(const kv::ClusterFile& file, ClusterView* view) {
  const bool lists_former =
      std::ranges::count(view->servers, "left", &ServerView::membership) > 0;
  const int lines = file.servers.empty() ? 0 : file.servers.back().line;
  const bool lacks = lines > 1 && view->servers.size() > file.servers.size();
  if (lines == 0 || !(lists_former || lacks)) return;
  view->notices.push_back(absl::StrCat(
      "the cluster file ",
      lists_former ? "lists former members" : "lacks members",
      "; replace it on all hosts with the output of `kv739 member file`"));
}

// Says why some servers are in no group, and what would put them to work.
void AddSpareNotice(ClusterView* view) {
  const int64_t kept = view->keep_spares;
  const int64_t spares =
      std::ranges::count_if(view->servers, [](const ServerView& server) {
        return server.spare && (server.reachable || server.heard);
      });
  if (spares == 0) return;
  const int64_t missing = view->group_size + kept - spares;
  const int64_t usable =
      std::ranges::count(view->servers, "active", &ServerView::membership) -
      kept;
  std::string& text = view->notices.emplace_back(
      Count(spares, "spare") + " can replace failed voters; ");
  if (std::ranges::any_of(view->groups, [&](const GroupView& group) {
        return group.target.size() < view->group_size;
      })) {
    absl::StrAppend(&text, "`kv739 group size ", view->group_size,
                    "` fills the smaller groups if the zones fit");
    return;
  }
  text += missing > 0 ? Count(missing, "more server") : "`kv739 group add`";
  text += " would form another group";
  if (missing > 0 &&
      usable / 3 > std::max<int64_t>(1, usable / view->group_size)) {
    absl::StrAppend(&text,
                    ", or group_size=3 (`kv739 group size 3`) would make ",
                    usable / 3, " groups");
  }
}

// Several servers may report the same stranger.
void AddWarnings(const ClusterAnswers& answers, ClusterView* view) {
  std::set<std::string> warnings;
  for (const ServerAnswer& server : answers.servers) {
    if (!server.status.ok()) continue;
    warnings.insert(server.response.warnings().begin(),
                    server.response.warnings().end());
  }
  // One that this client has met too is named already.
  for (const ServerAnswer& server : answers.servers) {
    if (!server.stranger) continue;
    std::erase_if(warnings, [&](const std::string& warning) {
      return absl::StrContains(warning,
                               absl::StrCat(" runs as ", server.address, " "));
    });
  }
  view->problems.insert(view->problems.end(), warnings.begin(), warnings.end());
}

// Inserts them at `position`, before the problems that overload may cause.
void AddOverloads(std::ptrdiff_t position, ClusterView* view) {
  for (const GroupView& group : view->groups) {
    if (group.overload.empty()) continue;
    const std::string limit = group.overload == "cpu" ? "CPU" : group.overload;
    view->problems.insert(
        view->problems.begin() + position++,
        absl::StrCat("group ", group.id,
                     " is overloaded, so writes wait or fail: the ", limit,
                     " of its leader ", group.leader,
                     " is the limit (write less, add servers, or use a faster ",
                     limit, ")"));
  }
}

// Requests can fail although every group has a leader.
void AddKeyProblems(const ClusterAnswers& answers, ClusterView* view) {
  view->stuck_transactions = FindStuckTransactions(answers, *view);
  for (const StuckTransaction& stuck : view->stuck_transactions) {
    view->problems.push_back(StuckSummary(stuck));
  }
  for (const auto& [group, leader] : LeadersOf(answers)) {
    const double backlog = leader.replica->expiry_backlog_seconds();
    if (backlog < kMaxExpiryBacklogSeconds) continue;
    view->problems.push_back(absl::StrFormat(
        "group %d is %.0f s behind in removing expired keys, and limits "
        "writes with a time to live",
        group, backlog));
  }
}

// Closed keys come first, since requests fail for them.
void AddBackups(const ClusterAnswers& answers, ClusterView* view) {
  view->backups = BuildBackups(answers);
  for (const BackupView& backup : view->backups) {
    if (backup.problem.summary.empty()) continue;
    view->problems.push_back(backup.problem.summary);
  }
  if (!answers.map->has_closed()) return;
  view->closed = answers.map->closed();
  auto place = view->problems.begin();
  for (const BackupProblem& problem : ClosedKeyProblems(*view->closed)) {
    place = view->problems.insert(place, problem.summary) + 1;
  }
}

// A full namespace is its owner's problem, not the cluster's.
void AddNamespaces(const ClusterAnswers& answers, ClusterView* view) {
  view->namespaces = BuildNamespaces(answers);
  std::string notice = FullNamespacesNotice(view->namespaces);
  if (!notice.empty()) view->notices.push_back(std::move(notice));
}

}  // namespace

std::string EncryptionStateName(const ServerAnswer& server) {
  if (!server.status.ok()) return "unknown";
  if (server.response.encryption().converting()) return "converting";
  return server.response.encryption().key_id().empty() ? "off" : "encrypted";
}

std::string NodeStateName(v1::NodeState state) {
  if (state == v1::LEFT) return "left";
  return state == v1::LEAVING ? "leaving" : "active";
}

const GroupView* ClusterView::FindGroup(uint64_t id) const {
  for (const GroupView& group : groups) {
    if (group.id == id) return &group;
  }
  return nullptr;
}

bool ClusterView::AllGroupsLed() const {
  return !groups.empty() &&
         std::all_of(groups.begin(), groups.end(), [](const GroupView& group) {
           return !group.leader.empty();
         });
}

uint32_t ClusterView::UnservedSlots() const {
  uint32_t slots = 0;
  for (const Outage& outage : outages) slots += outage.slots;
  return slots;
}

bool ClusterView::Settled() const {
  return AllGroupsLed() && outages.empty() &&
         std::all_of(servers.begin(), servers.end(),
                     [](const ServerView& server) {
                       return !server.reachable || server.healthy;
                     });
}

bool ClusterView::NeedsAnotherLook() const {
  return std::any_of(groups.begin(), groups.end(), [](const GroupView& group) {
    return std::any_of(
        group.members.begin(), group.members.end(),
        [](const MemberView& member) { return !member.behind.empty(); });
  });
}

ClusterView BuildView(const ClusterAnswers& answers,
                      const kv::ClusterFile& file, const ClusterView* earlier) {
  ClusterView view;
  const bool answered = std::any_of(
      answers.servers.begin(), answers.servers.end(),
      [](const ServerAnswer& a) { return a.status.ok() || a.stranger; });
  const Index index(answers);
  AddServers(answers, file, index, &view);
  if (answers.map.has_value()) {
    view.cluster_id = answers.map->cluster_id();
    view.epoch = answers.map->epoch();
    view.feature_level = answers.map->feature_level();
    if (const auto size = answers.map->group_size()) view.group_size = size;
    view.keep_spares = answers.map->keep_spares();
    view.generation = answers.map->generation();
    AddServerProblems(&view);
    AddWarnings(answers, &view);
    const std::ptrdiff_t server_problems = std::ssize(view.problems);
    AddEncryptionNotice(answers, &view);
    AddTrustNotice(answers, &view);
    AddFileNotice(file, &view);
    AddSpareNotice(&view);
    std::map<uint64_t, uint32_t> slots;
    for (const v1::SlotRange& range : answers.map->slots()) {
      slots[range.group()] += range.last() - range.first() + 1;
    }
    for (const v1::Group& group : answers.map->groups()) {
      // One that is being formed has nothing to lose yet.
      std::vector<std::string> passing;
      view.groups.push_back(
          BuildGroup(index, group, earlier,
                     group.state() == v1::FORMING ? &passing : &view.problems));
      view.groups.back().slots = slots[group.id()];
      const std::string change = Change(view.groups.back());
      if (!change.empty()) view.changes.push_back(change);
    }
    view.balancing = BalancingName(answers.map->balancing());
    view.balancing_note = BalancingNote(answers);
    if (view.problems.empty() && !IsSingleServer(view)) {
      AddLackOfMargin(view.groups, &view.problems);
    }
    AddOverloads(server_problems, &view);
    AddGrowthAdvice(&view);
    view.moves = BuildMoves(answers);
    for (MoveView& move : view.moves) {
      move.blocked_by = BlockerOf(view, move);
      if (move.stalled_seconds < kStuckSeconds) continue;
      view.problems.push_back(MoveText(move));
    }
    AddKeyProblems(answers, &view);
    AddZones(*answers.map, &view);
    AddBackups(answers, &view);
    AddNamespaces(answers, &view);
    view.outages = FindOutages(answers, view);
    if (!view.outages.empty()) {
      view.problems.insert(view.problems.begin(),
                           UnservedText(view.UnservedSlots()));
    }
  } else if (answered) {
    view.problems.push_back(answers.tie.empty()
                                ? "no server returned the cluster map"
                                : answers.tie);
  } else {
    view.problems.push_back(absl::StrCat("no server responded (tried ",
                                         answers.servers.size(), ")"));
    const size_t waiting =
        std::ranges::count_if(answers.servers, [](const ServerAnswer& server) {
          return server.subcode == kv::Subcode::kNotStarted;
        });
    if (waiting > 0) {
      absl::StrAppend(&view.problems.back(), ", but ", waiting,
                      " of them are waiting for the first start");
    }
  }
  AddSizes(answers, &view);
  view.verdict = !answered               ? Verdict::kUnreachable
                 : view.problems.empty() ? Verdict::kOk
                                         : Verdict::kDegraded;
  return view;
}

}  // namespace kv739::admin
