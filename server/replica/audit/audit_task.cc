#include "server/replica/audit/audit_task.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/base/plural.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/replica/background_scan.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

// Of one replica, for audits that people asked for.
constexpr size_t kMaxAuditWaiters = 64;
// Who is to lead and to begin an audit does so within this, or not at all.
constexpr uint64_t kCalledTicks = 500;

void AnswerAll(std::vector<AuditDone>* waiters,
               const absl::StatusOr<AuditResult>& result) {
  for (AuditDone& done : std::exchange(*waiters, {})) done(result);
}

class AuditTask final : public ReplicaTask {
 public:
  explicit AuditTask(TaskContext context)
      : context_(context),
        group_(context.group()),
        self_(context.options().self),
        audits_(context.options().audit, group_, 0) {
    // The leader leaves out a replica that reports much later than the others.
    scan_.set_pace(BackgroundScan::Pace::kUrgent);
  }

  void Tick() override {
    scan_.Continue();
    const bool wanted = context_.snapshots().TakeAuditRequest();
    if (!core().IsLeader()) {
      // It may have been lost on its way; a leader that has it takes no notice.
      if (report_ && context_.ticks() >= next_report_) SendReport();
      TellPosition();
      return;
    }
    if (std::exchange(called_until_, 0) > context_.ticks() || wanted) {
      audits_.Ask();
    }
    if (audits_.Due(context_.ticks())) ProposeAudit();
    if (audits_.open()) {
      // Who waits for a snapshot has no state to report, and who is silent does
      // not: a snapshot may wait for the audit, and so may people.
      for (const raft::PeerProgress& peer : core().Status().peers) {
        if (peer.needs_snapshot || !peer.recently_active) {
          audits_.Waive(peer.id, /*for_good=*/peer.needs_snapshot);
        } else if (!KV739_PLANTED(C4_silent_once_is_left_out)) {
          audits_.Await(peer.id);
        }
      }
    }
    if (const auto result = audits_.Poll(context_.ticks())) EndAudit(*result);
  }

  void OnRoleChanged(bool leads) override {
    if (!leads) Abort("leadership changed during the consistency check");
  }
  void Stop() override { Abort("the server is stopping"); }

  void OnApplied(const kv::ApplyResult& /*result*/) override {
    audits_.Applied(context_.ticks());
    report_.reset();  // of an audit that is over
    if (core().IsLeader()) context_.snapshots().offers().OnAudit(core());
    const kv::StateMachine& machine = context_.machine();
    unhashed_ = {machine.applied(), machine.BeginHash()};
    scan_.Continue();
  }

  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    const absl::StatusOr<AuditMessage> message = DecodeAuditMessage(payload);
    if (!message.ok()) return;
    if (const auto* report = std::get_if<AuditReport>(&*message)) {
      if (core().IsLeader()) audits_.Report(from, *report);
    } else if (const auto* verdict = std::get_if<AuditVerdict>(&*message)) {
      OnVerdict(from, *verdict);
    } else if (std::holds_alternative<AuditCall>(*message)) {
      called_until_ = context_.ticks() + kCalledTicks;
    } else {
      OnPosition(from, std::get<AuditPosition>(*message));
    }
  }

  // A report that is sent again has time.
  bool Busy() const override {
    return audits_.open() || scan_.busy() || unhashed_.job != nullptr ||
           !waiters_.empty() || !next_waiters_.empty();
  }

  void AddStats(ReplicaStats* stats) const override {
    stats->audits = count_;
    stats->audit_mismatches = mismatches_;
  }

  void Check(AuditDone done) {
    if (!core().IsLeader()) {
      done(absl::FailedPreconditionError(absl::StrCat(
          "this server is not the leader of group ", group_.value())));
    } else if (next_waiters_.size() >= kMaxAuditWaiters) {
      done(absl::ResourceExhaustedError(
          "too many consistency check requests are waiting"));
    } else {
      next_waiters_.push_back(std::move(done));
      audits_.Ask();
    }
  }

  void Hurry(uint64_t ticks) {
    audits_.Hurry(context_.ticks(), context_.ticks() + ticks);
  }

 private:
  using StateHash = kv::StateMachine::StateHash;

  const raft::Core& core() const { return context_.core(); }
  void Send(raft::NodeId to, const AuditMessage& message) {
    context_.Send(to, {NodeMessage::Kind::kAudit, EncodeAuditMessage(message)});
  }

  // ---- every replica ----

  void StartHash() {
    if (unhashed_.job == nullptr) return;
    scan_.Read<StateHash>(
        [job = std::move(unhashed_.job),
         bytes = context_.options().audit.step_bytes](
            BackgroundScan::Step) -> absl::StatusOr<std::optional<StateHash>> {
          if (job->Step(bytes)) return std::nullopt;
          return job->Run();
        },
        [this, at = unhashed_.at](const auto& hash) { Hashed(at, hash); });
  }

  void Hashed(raft::LogPosition at, const absl::StatusOr<StateHash>& hash) {
    if (unhashed_.job == nullptr) audits_.Hashed(context_.ticks());
    AuditReport report = MakeAuditReport(group_, at, hash);
    reported_ = at;
    reported_keys_ = report.keys;
    if (core().IsLeader()) {
      if (hash.ok()) context_.snapshots().store().Hashed(group_, at, *hash);
      audits_.Report(self_, report);
    } else {
      report_ = std::move(report);
      report_repeats_ = 0;
      SendReport();
    }
  }

  void SendReport() {
    next_report_ = context_.ticks() + (kReportTicks << report_repeats_);
    if (++report_repeats_ > kReportRepeats) return report_.reset();
    const raft::NodeId leader = core().leader();
    if (leader) Send(leader, *report_);
  }

  void TellPosition() {
    const raft::Term term = core().term();
    const raft::LogPosition applied = context_.machine().applied();
    if (!core().leader() || applied.term != term ||
        context_.snapshots().out_of_service()) {
      return;
    }
    if (told_.term != term) {
      told_ = applied;
      told_times_ = 0;
      next_tell_ = 0;
    }
    if (told_times_ >= kTellTimes || context_.ticks() < next_tell_) return;
    ++told_times_;
    next_tell_ = context_.ticks() + kTellTicks;
    Send(core().leader(), AuditPosition{group_, told_});
  }

  void OnPosition(raft::NodeId from, const AuditPosition& position) {
    if (position.at.term != core().term()) return;
    if (!core().IsLeader()) {
      if (from != core().leader() || position.at != told_) return;
      told_ = raft::LogPosition();
      context_.GoAstray();
    } else if (position.at.index > core().last_index()) {
      Send(from, position);
    }
  }

  void OnVerdict(raft::NodeId from, const AuditVerdict& verdict) {
    // Of the state that we reported, and not of one that was replaced since.
    if (verdict.at != reported_) return;
    reported_ = {};
    if (verdict.keys < reported_keys_ &&
        !KV739_PLANTED(C4_the_majority_convicts_the_richer)) {
      LogError(EventType::kStorage, group_, ": this replica has ",
               kv::Counted(reported_keys_, "key"),
               " and will not be rebuilt from a state that has only ",
               verdict.keys);
      return;
    }
    if (verdict.from_sender && from != core().leader()) return;
    context_.Rebuild(absl::StrCat("the state of this replica of group ",
                                  group_.value(), " ", verdict.finding),
                     verdict.from_sender);
  }

  // ---- the leader ----

  void ProposeAudit() {
    const auto at = context_.Propose(kv::Op::kAudit, "");
    if (!at.ok()) return;  // tried again at the next tick
    audits_.Begin(*at, core().Status().configuration, context_.ticks());
    waiters_ = std::exchange(next_waiters_, {});
  }

  void EndAudit(const AuditResult& result) {
    ++count_;
    const AuditSteps steps = result.Steps(self_);
    context_.snapshots().store().Compared(group_, result.at,
                                          !result.IsWrong(self_));
    if (result.Clean()) {
      LogInfo(EventType::kStorage, result.Describe(),
              LogField("group", group_.value()));
    } else {
      LogError(EventType::kStorage, result.Describe(),
               LogField("group", group_.value()));
      mismatches_ += std::max<size_t>(1, result.Convicted().size());
    }
    for (const AuditedReplica& replica : result.replicas) {
      if (!absl::c_linear_search(steps.rebuild, replica.node)) continue;
      AuditVerdict verdict{group_, result.at, result.Finding(replica),
                           result.keys, steps.from_me_alone};
      if (replica.node == self_) {
        OnVerdict(self_, verdict);
      } else {
        Send(replica.node, verdict);
      }
    }
    if (steps.successor) {
      Send(steps.successor, AuditCall{group_, result.at});
      context_.TransferLeadership(steps.successor);
    }
    if (steps.again) audits_.AskLater(context_.ticks());
    AnswerAll(&waiters_, result);
  }

  void Abort(absl::string_view why) {
    audits_.StepDown();
    const absl::Status status = absl::UnavailableError(why);
    AnswerAll(&waiters_, status);
    AnswerAll(&next_waiters_, status);
  }

  TaskContext context_;
  const raft::GroupId group_;
  const raft::NodeId self_;
  AuditLeader audits_;
  // Only the newest state waits for its turn, because each holds a view.
  struct {
    raft::LogPosition at;
    std::unique_ptr<kv::StateMachine::HashJob> job;
  } unhashed_;
  BackgroundScan scan_{context_, BackgroundScan::Role::kReplica,
                       [this] { StartHash(); }};
  raft::LogPosition reported_;  // the state that was last reported
  uint64_t reported_keys_ = 0;
  uint64_t called_until_ = 0;  // an audit is due if it leads by then
  // What the leader of this term was told of our state, thrice at most.
  static constexpr uint64_t kTellTicks = 100;
  static constexpr uint32_t kTellTimes = 3;
  raft::LogPosition told_;
  uint32_t told_times_ = 0;
  uint64_t next_tell_ = 0;
  // The report itself while it may be sent again: after half a second, then
  // after twice as long each time.
  static constexpr uint64_t kReportTicks = 25;
  static constexpr uint32_t kReportRepeats = 6;
  std::optional<AuditReport> report_;
  uint64_t next_report_ = 0;
  uint32_t report_repeats_ = 0;
  // Those who wait for the audit under way, and for the one after it.
  std::vector<AuditDone> waiters_;
  std::vector<AuditDone> next_waiters_;
  uint64_t count_ = 0;       // audits that this replica led to an end
  uint64_t mismatches_ = 0;  // replicas that they found wrong
};

}  // namespace

const TaskType kAuditTask{NewTask<AuditTask>, kv::Op::kAudit,
                          NodeMessage::Kind::kAudit};

TaskCall RequestAudit(raft::GroupId group, AuditDone done) {
  return {&kAuditTask, group,
          [group, done = std::move(done)](ReplicaTask* task) mutable {
            if (task == nullptr) {
              return done(absl::NotFoundError(absl::StrCat(
                  "group ", group.value(), " is not on this server")));
            }
            static_cast<AuditTask*>(task)->Check(std::move(done));
          }};
}

TaskCall HurryAudit(raft::GroupId group, uint64_t ticks) {
  return {&kAuditTask, group, [ticks](ReplicaTask* task) {
            if (task != nullptr) static_cast<AuditTask*>(task)->Hurry(ticks);
          }};
}

}  // namespace kv739::server
