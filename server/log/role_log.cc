#include "server/log/role_log.h"

#include <utility>

namespace kv739::server {
namespace {

// The values of the field `reason`, which the manual lists.
const char* RoleReasonName(raft::RoleReason reason) {
  switch (reason) {
    case raft::RoleReason::kElectionTimeout:
      return "election_timeout";
    case raft::RoleReason::kLeaderDisconnected:
      return "leader_disconnected";
    case raft::RoleReason::kTransfer:
      return "transfer";
    case raft::RoleReason::kElectionWon:
      return "election_won";
    case raft::RoleReason::kElectionLost:
      return "election_lost";
    case raft::RoleReason::kLeaderFound:
      return "leader_found";
    case raft::RoleReason::kHigherTerm:
      return "higher_term";
    case raft::RoleReason::kQuorumLost:
      return "quorum_lost";
    case raft::RoleReason::kRemoved:
      return "removed";
    case raft::RoleReason::kDiskStalled:
      return "disk_stalled";
    case raft::RoleReason::kUnfit:
      return "ineligible";
    case raft::RoleReason::kLogReplaced:
      return "log_replaced";
  }
  return "";
}

LogRecord& AddRoleReason(LogRecord& line, const raft::RoleChange& change) {
  const raft::NodeId peer = change.peer;
  switch (change.reason) {
    case raft::RoleReason::kElectionTimeout:
      if (!peer) return line.Add(": election timeout, no known leader");
      return line.Add(": election timeout, no message from ", peer);
    case raft::RoleReason::kLeaderDisconnected:
      return line.Add(": lost the connection to the leader ", peer);
    case raft::RoleReason::kTransfer:
      return line.Add(": leadership transfer ",
                      change.from == raft::Role::kLeader ? "to " : "from ",
                      peer);
    case raft::RoleReason::kElectionLost:
      return line.Add(": a majority rejected this server");
    case raft::RoleReason::kHigherTerm:
      return line.Add(": ", peer, " has a higher term");
    case raft::RoleReason::kQuorumLost:
      return line.Add(": lost contact with a majority of the voters");
    case raft::RoleReason::kRemoved:
      return line.Add(": this server was removed from the voters");
    case raft::RoleReason::kDiskStalled:
      return line.Add(": writes to the WAL are stalled");
    case raft::RoleReason::kUnfit:
      return line.Add(": this replica is not eligible to lead");
    case raft::RoleReason::kLogReplaced:
      return line.Add(": a snapshot replaced the Raft log");
    case raft::RoleReason::kElectionWon:
    case raft::RoleReason::kLeaderFound:
      break;  // the line says it already
  }
  return line;
}

// "group 3: WHAT, term 7: WHY"
template <typename... Pieces>
LogRecord RoleLine(raft::GroupId group, const raft::RoleChange& change,
                   const Pieces&... what) {
  const raft::Role role = change.to.role;
  LogRecord line;
  line.Add(EventType::kLeader, group, ": ", what..., ", ", change.to.term,
           LogField("role", role == raft::Role::kLeader      ? "leader"
                            : role == raft::Role::kCandidate ? "candidate"
                                                             : "follower"),
           LogField("reason", RoleReasonName(change.reason)));
  AddRoleReason(line, change);
  return line;
}

bool IsPowerOfTen(uint64_t n) {
  while (n >= 10 && n % 10 == 0) n /= 10;
  return n == 1;
}

}  // namespace

LogLimit* RoleLog::ServerLimit() {
  static LogLimit limit(1, Clock::Real(), kServerBurst);
  return &limit;
}

void RoleLog::Report(const raft::RoleChange& change) {
  if (change.to.leader) campaigns_ = 0;
  if (change.to.role == raft::Role::kLeader) {
    return RoleLine(group_, change, "this server is the leader")
        .Write(LogLevel::kInfo);
  }
  if (change.to.role == raft::Role::kCandidate) {
    LogRecord line = RoleLine(group_, change, "starting an election");
    if (++campaigns_ > 1) line.Add(" (attempt ", campaigns_, ")");
    return WriteLimited(std::move(line), IsPowerOfTen(campaigns_));
  }
  if (change.from == raft::Role::kLeader) {
    const bool fault = change.reason == raft::RoleReason::kQuorumLost ||
                       change.reason == raft::RoleReason::kDiskStalled;
    RoleLine(group_, change, "stepping down as leader")
        .Write(fault ? LogLevel::kWarn : LogLevel::kInfo);
  }
  if (change.to.leader) {
    raft::RoleChange found = change;
    found.reason = raft::RoleReason::kLeaderFound;
    WriteLimited(RoleLine(group_, found, "the leader is ", change.to.leader));
  } else if (change.from == raft::Role::kCandidate) {
    WriteLimited(RoleLine(group_, change, "abandoning the election"),
                 IsPowerOfTen(campaigns_));
  } else if (change.from == raft::Role::kFollower) {
    // After a higher term, the winner of that election is logged.
    WriteLimited(RoleLine(group_, change, "waiting for a new leader"),
                 change.reason != raft::RoleReason::kHigherTerm);
  }
}

void RoleLog::WriteLimited(LogRecord record, bool notable) {
  uint64_t of_group = 0;
  uint64_t of_server = 0;
  const bool admitted = notable && group_limit_.Admit(&of_group) &&
                        server_limit_->Admit(&of_server);
  suppressed_ += of_group + of_server;
  if (!admitted) return record.Write(LogLevel::kDebug);
  record.Write(LogLevel::kInfo, std::exchange(suppressed_, 0));
}

}  // namespace kv739::server
