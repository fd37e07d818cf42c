// A replica's part in the audits of its group: hashes its state where the log
// says so and reports it; as a leader proposes audits and compares.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/format/command.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/replica.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

// Of one replica, for audits that people asked for.
constexpr size_t kMaxAuditWaiters = 64;
// Who is to lead and to begin an audit does so within this, or not at all.
constexpr uint64_t kCalledTicks = 500;

void AnswerAll(std::vector<Replica::AuditDone>* waiters,
               const absl::StatusOr<AuditResult>& result) {
  for (Replica::AuditDone& done : std::exchange(*waiters, {})) done(result);
}

}  // namespace

// ---- every replica ----

void Replica::BeginHash(Turn& turn) {
  audits_.Applied(audit_ticks_);
  report_.reset();  // of an audit that is over
  if (core_->IsLeader()) snapshots_->offers().OnAudit(*core_);
  auto work = audit_duty_.Add({machine_->applied(), machine_->BeginHash()});
  if (work) turn.hashes.push_back({group_, *std::move(work)});
}

void Replica::Hashed(raft::LogPosition at,
                     const absl::StatusOr<kv::StateMachine::StateHash>& hash,
                     Turn& turn) {
  if (auto next = audit_duty_.Finished()) {
    turn.hashes.push_back({group_, *std::move(next)});
  } else {
    audits_.Hashed(audit_ticks_);
  }
  AuditReport report = MakeAuditReport(group_, at, hash);
  if (report.code == absl::StatusCode::kDataLoss) {
    snapshots_->OnDamage(report.error, turn);
  }
  reported_ = at;
  reported_keys_ = report.keys;
  if (core_->IsLeader()) {
    if (hash.ok()) snapshots_->store().Hashed(group_, at, *hash);
    audits_.Report(options_.self, report);
  } else {
    report_ = std::move(report);
    report_repeats_ = 0;
    SendReport(turn);
  }
}

void Replica::SendAudit(raft::NodeId to, const AuditMessage& message,
                        Turn& turn) {
  turn.node_messages.emplace_back(
      to, NodeMessage{NodeMessage::Kind::kAudit, EncodeAuditMessage(message)});
}

void Replica::SendReport(Turn& turn) {
  next_report_ = audit_ticks_ + (kReportTicks << report_repeats_);
  if (++report_repeats_ > kReportRepeats) return report_.reset();
  const raft::NodeId leader = core_->leader();
  if (!leader) return;
  SendAudit(leader, *report_, turn);
  if (report_->shares.empty()) return;
  AuditReport plain = *report_;  // for a leader of the first release
  plain.shares.clear();
  SendAudit(leader, plain, turn);
}

void Replica::OnAuditMessage(raft::NodeId from, const AuditMessage& message,
                             Turn& turn) {
  if (const auto* report = std::get_if<AuditReport>(&message)) {
    if (core_->IsLeader()) audits_.Report(from, *report);
  } else if (const auto* verdict = std::get_if<AuditVerdict>(&message)) {
    OnVerdict(from, *verdict, turn);
  } else if (std::holds_alternative<AuditCall>(message)) {
    called_until_ = audit_ticks_ + kCalledTicks;
  } else {
    OnPosition(from, std::get<AuditPosition>(message), turn);
  }
}

void Replica::TellPosition(Turn& turn) {
  const raft::Term term = core_->term();
  const raft::LogPosition applied = machine_->applied();
  if (!core_->leader() || applied.term != term ||
      snapshots_->out_of_service()) {
    return;
  }
  if (told_.term != term) {
    told_ = applied;
    told_times_ = 0;
    next_tell_ = 0;
  }
  if (told_times_ >= kTellTimes || audit_ticks_ < next_tell_) return;
  ++told_times_;
  next_tell_ = audit_ticks_ + kTellTicks;
  SendAudit(core_->leader(), AuditPosition{group_, told_}, turn);
}

void Replica::OnPosition(raft::NodeId from, const AuditPosition& position,
                         Turn& turn) {
  if (position.at.term != core_->term()) return;
  if (!core_->IsLeader()) {
    if (from != core_->leader() || position.at != told_) return;
    told_ = raft::LogPosition();
    snapshots_->GoAstray(turn);
  } else if (position.at.index > core_->last_index()) {
    SendAudit(from, position, turn);
  }
}

void Replica::OnVerdict(raft::NodeId from, const AuditVerdict& verdict,
                        Turn& turn) {
  // Of the state that we reported, and not of one that was replaced since.
  if (verdict.at != reported_) return;
  if (!verdict.keys) {
    LogWarn("group ", group_.value(),
            ": a 0.1.0 leader, which does not compare key counts, ",
            "reports that this replica ", verdict.finding,
            "; no action is taken until an upgraded leader confirms it");
    return;
  }
  reported_ = {};
  if (*verdict.keys < reported_keys_ &&
      !KV739_PLANTED(C4_the_majority_convicts_the_richer)) {
    LogError("group ", group_.value(), ": this replica has ", reported_keys_,
             " keys and will not be rebuilt from a state that has only ",
             *verdict.keys);
    return;
  }
  if (verdict.from_sender && from != core_->leader()) return;
  std::string why = absl::StrCat("the state of this replica of group ",
                                 group_.value(), " ", verdict.finding);
  if (verdict.from_sender) {
    snapshots_->RebuildFromLeader(std::move(why), turn);
  } else {
    snapshots_->Rebuild(std::move(why), turn);
  }
}

// ---- the leader ----

void Replica::Check(AuditDone done) {
  if (!core_->IsLeader()) {
    done(absl::FailedPreconditionError(absl::StrCat(
        "this server is not the leader of group ", group_.value())));
  } else if (next_audit_waiters_.size() >= kMaxAuditWaiters) {
    done(absl::ResourceExhaustedError(
        "too many consistency check requests are waiting"));
  } else {
    next_audit_waiters_.push_back(std::move(done));
    audits_.Ask();
  }
}

void Replica::KeepAudits(Turn& turn) {
  if (!core_->IsLeader()) {
    // It may have been lost on its way; a leader that has it takes no notice.
    if (report_ && audit_ticks_ >= next_report_) SendReport(turn);
    TellPosition(turn);
    return;
  }
  if (std::exchange(called_until_, 0) > audit_ticks_) audits_.Ask();
  if (audits_.Due(audit_ticks_)) ProposeAudit();
  if (audits_.open()) {
    // Who waits for a snapshot has no state to report, and who is silent does
    // not: a snapshot may wait for the audit, and so may people.
    for (const raft::PeerProgress& peer : core_->Status().peers) {
      if (peer.needs_snapshot || !peer.recently_active) {
        audits_.Waive(peer.id, /*for_good=*/peer.needs_snapshot);
      } else if (!KV739_PLANTED(C4_silent_once_is_left_out)) {
        audits_.Await(peer.id);
      }
    }
  }
  if (const auto result = audits_.Poll(audit_ticks_)) EndAudit(*result, turn);
}

void Replica::ProposeAudit() {
  kv::Command command;
  command.op = kv::Op::kAudit;
  command.stamp = versions_.Next(clock_->WallMillis());
  std::vector<raft::Payload> commands;
  commands.push_back(raft::MakePayload(kv::EncodeCommand(command)));
  const auto at = core_->Propose(std::move(commands));
  if (!at.ok()) return;  // tried again at the next tick
  audits_.Begin(*at, core_->Status().configuration, audit_ticks_);
  audit_waiters_ = std::exchange(next_audit_waiters_, {});
}

void Replica::EndAudit(const AuditResult& result, Turn& turn) {
  ++audit_count_;
  const AuditSteps steps = result.Steps(options_.self);
  snapshots_->store().Compared(group_, result.at,
                               !result.IsWrong(options_.self));
  if (result.Clean()) {
    LogInfo(result.Describe());
  } else {
    LogError(result.Describe());
    audit_mismatches_ += std::max<size_t>(1, result.Convicted().size());
  }
  for (const AuditedReplica& replica : result.replicas) {
    if (!absl::c_linear_search(steps.rebuild, replica.node)) continue;
    AuditVerdict verdict{group_, result.at, result.Finding(replica),
                         result.keys, steps.from_me_alone};
    if (replica.node == options_.self) {
      OnVerdict(options_.self, verdict, turn);
      continue;
    }
    SendAudit(replica.node, verdict, turn);
    verdict.keys.reset();  // for one of the first release
    SendAudit(replica.node, verdict, turn);
  }
  if (steps.successor) {
    SendAudit(steps.successor, AuditCall{group_, result.at}, turn);
    core_->TransferLeadership(steps.successor).IgnoreError();
  }
  if (steps.again) audits_.AskLater(audit_ticks_);
  AnswerAll(&audit_waiters_, result);
}

void Replica::StopAudits(absl::string_view why) {
  audits_.StepDown();
  const absl::Status status = absl::UnavailableError(why);
  AnswerAll(&audit_waiters_, status);
  AnswerAll(&next_audit_waiters_, status);
}

}  // namespace kv739::server
