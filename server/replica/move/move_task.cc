#include "server/replica/move/move_task.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "raft/planted.h"
#include "server/log/logging.h"
#include "server/membership/directory_client.h"
#include "server/membership/recovery_guard.h"
#include "server/replica/move/checksum_jobs.h"
#include "server/replica/move/slot_mover.h"
#include "server/replica/move/write_throttle.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

NodeMessage ToNodeMessage(const SlotMessage& message) {
  return {NodeMessage::Kind::kSlots, EncodeSlotMessage(message)};
}

class MoveTask final : public ReplicaTask, public WriteGate {
 public:
  explicit MoveTask(TaskContext context)
      : context_(context),
        group_(context.group()),
        mover_(context.options().mover, group_),
        checksum_jobs_(context) {}

  void Tick() override {
    checksum_jobs_.Continue();
    if (mover_.busy()) Wake();
    if (!leads() || context_.ticks() < next_partner_check_) return;
    next_partner_check_ = context_.ticks() + kPartnerCheckTicks;
    CheckPartners();
  }

  void OnRoleChanged(bool leads) override {
    if (leads) return Wake();
    mover_.StepDown();
    absent_partners_ = {};
  }

  void Advance() override {
    if (!leads()) return;
    // What earlier leaders have done may not be applied yet.
    if (context_.machine().applied().term != context_.core().term()) {
      return Wake();
    }
    const Turn& turn = context_.turn();
    const MapHolder::Map map = context_.map();
    if (map->recovery.running() || context_.recovery().HoldsMoves()) return;
    SlotMover::Steps steps = mover_.Decide(
        {*map, table(), context_.ticks(), turn.disk_low, turn.clients_busy,
         absent_partners_, turn.now_nanos, [this](const kv::SlotExport& move) {
           return context_.MayFence(move);
         }});
    if (table() == nullptr || table()->imports.empty()) unserved_since_ = 0;
    for (kv::DirectoryChange& change : steps.tell) {
      context_.Run(
          Priority::kUrgent,
          [directory = &context_.directory(), change = std::move(change)](
              const TaskPort&) { directory->Send(change); });
    }
    for (SlotMover::Question& question : steps.ask) {
      if (question.pull.ready && unserved_since_ == 0) {
        unserved_since_ = turn.now_nanos;
      }
      Send(question.node, std::move(question.pull));
    }
    for (const auto& [member, pull] : steps.count) Send(member, pull);
    for (const auto& [member, request] : steps.pace) Send(member, request);
    for (const SlotMover::Question& question : steps.answer) {
      SendPage(question.node, question.pull, Priority::kUrgent);
    }
    if (steps.propose) Propose(*std::move(steps.propose));
  }

  void OnApplied(const kv::ApplyResult& result) override {
    checksum_jobs_.Continue();
    if (!leads()) return;
    Wake();
    const bool refused = result.code == kv::ApplyCode::kRefused;
    const uint64_t taken = mover_.moves();
    const bool own = mover_.Applied(
        context_.machine().applied().index,
        refused ? absl::Status(static_cast<absl::StatusCode>(result.version),
                               result.old_value)
                : absl::OkStatus());
    if (mover_.moves() > taken && unserved_since_ != 0) {
      const Turn& turn = context_.turn();
      turn.stats->move_unserved_us.Observe(
          (turn.now_nanos - std::min(unserved_since_, turn.now_nanos)) / 1000);
    }
    if (!own || step_.empty()) return;
    if (refused) {
      LogWarn(EventType::kMove, group_, ": rejected step (", step_,
              "): ", result.old_value);
    } else {
      LogInfo(EventType::kMove, group_, ": ", step_);
    }
  }

  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    absl::StatusOr<SlotMessage> message = DecodeSlotMessage(payload);
    if (!message.ok()) return;
    std::visit([this, from](auto& body) { On(from, body); }, *message);
  }

  bool Intercept(Operation* write) override {
    if (write->IsBatch()) {
      return throttle_.active() && context_.writes().RejectBatch(write);
    }
    return throttle_.Delay(table(), write, context_.turn().now_nanos);
  }

  bool Release(bool all) override {
    WriteThrottle::Released released =
        throttle_.Release(all ? nullptr : table(), context_.turn().now_nanos);
    for (Operation& write : released.rejected) {
      context_.Answer(
          write,
          kv::Failure(kv::Code::kOverloaded,
                      "the key's slot is moving and is written faster than "
                      "it can be copied; retry"));
    }
    for (Operation& write : released.admitted)
      context_.writes().Readmit(std::move(write));
    return throttle_.active();
  }

  bool Busy() const override { return mover_.busy(); }

  void AddStats(ReplicaStats* stats) const override {
    if (leads()) stats->move = mover_.progress();
    stats->slots = CountSlots();
    stats->moves = mover_.moves();
    stats->moves_differed = mover_.differed();
    stats->move_bytes = mover_.bytes();
  }

 private:
  using Priority = TaskPort::Priority;
  static constexpr uint64_t kPartnerCheckTicks = 5;

  bool leads() const { return context_.core().IsLeader(); }
  bool vacant() const { return !context_.machine().applied().index; }
  // Valid until the next entry is applied; null if the group has none.
  const kv::SlotTable* table() const {
    return context_.machine().slots().get();
  }
  void Send(raft::NodeId to, const SlotMessage& message) {
    context_.Send(to, ToNodeMessage(message));
  }

  uint64_t CountSlots() const {
    if (const auto table = context_.machine().slots()) {
      if (counted_.first != table) {
        counted_ = {table, absl::c_count(table->served, true)};
      }
      return counted_.second;
    }
    return static_cast<uint64_t>(absl::c_count(context_.map()->slots, group_));
  }

  // ---- the leader ----

  void CheckPartners() {
    const MapHolder::Map map = context_.map();
    const kv::GroupInfo* group = map->FindGroup(group_);
    if (group == nullptr) return;
    DirectoryClient& directory = context_.directory();
    const bool was_short = static_cast<bool>(absent_partners_.short_member);
    absent_partners_ = FindAbsentPartners(
        *map, group_,
        [&](raft::NodeId node) { return directory.IsThere(node); },
        directory.waits(), context_.options().planner.lost_ticks);
    if (absl::c_any_of(map->moves, [this](const kv::SlotMove& move) {
          return move.to == group_;
        })) {
      absent_partners_.short_member = directory.rooms().ShortMember(*group);
    }
    if (const kv::NodeInfo* node = map->FindNode(absent_partners_.short_member);
        node != nullptr && !was_short) {
      LogWarn(EventType::kMove, group_,
              ": aborting the moves to this group: ", node->id,
              " is short of disk space");
    }
  }

  void SetTime(kv::SlotChange* change) const {
    if (auto* page = std::get_if<kv::ImportPage>(change)) {
      if (page->handover) page->now = context_.now();
    }
    if (auto* fence = std::get_if<kv::Fence>(change)) {
      fence->now = context_.now();
    }
  }

  void Propose(kv::SlotChange change) {
    const auto* page = std::get_if<kv::ImportPage>(&change);
    // Until it is ready, a new leader may add a downtime to all served slots.
    // The clocks of these slots already include their source's.
    if (page != nullptr && page->cutover && !context_.ready() &&
        !KV739_PLANTED(T2_slots_arrive_before_the_downtime)) {
      return;
    }
    SetTime(&change);
    const auto at =
        context_.Propose(kv::Op::kSlots, kv::EncodeSlotChange(change));
    if (!at.ok()) return;  // tried again at the next tick
    mover_.Proposed(at->index);
    Wake();  // more pages may be waiting
    if (page != nullptr &&
        !KV739_PLANTED(T8_first_expiry_of_a_move_is_missed) &&
        std::ranges::any_of(page->records, [](const kv::SlotRecord& record) {
          return record.value().expiry != 0;
        })) {
      context_.writes().expiry().Expect(at->index);
    }
    const bool again = table() != nullptr && IsRepetition(*table(), change);
    step_ = again || (page != nullptr && !page->cutover) ? std::string()
                                                         : Describe(change);
  }

  void On(raft::NodeId from, SlotPush& push) {
    if (!leads()) return;
    mover_.OnPush(from, std::move(push));
    Wake();
  }
  void On(raft::NodeId from, const ChecksumPush& push) {
    if (!leads()) return;
    mover_.OnCount(from, push);
    Wake();
  }
  void On(raft::NodeId from, const PaceReport& report) {
    if (leads()) mover_.OnPace(from, report);
  }

  // ---- every replica ----

  void On(raft::NodeId from, const PaceRequest& request) {
    const Turn& turn = context_.turn();
    const bool source = request.group != request.destination;
    if (vacant() || (!source && !turn.clients_busy)) return;
    PaceReport report{request.destination, request.move, turn.clients_busy};
    if (source && leads()) {
      throttle_.Limit(table(), request, turn.now_nanos);
      if (throttle_.active()) context_.writes().AddGate(this);
      report.leads_source = true;
      report.slows_writers = throttle_.Slows(request.move, turn.now_nanos);
    }
    Send(from, report);
  }

  void On(raft::NodeId from, const ChecksumPull& pull) {
    if (!vacant()) checksum_jobs_.Ask(from, pull);
  }

  void On(raft::NodeId from, const SlotPull& pull) {
    SlotMover::Answer answer = SlotMover::Answer::kRefusal;
    if (!vacant() && !context_.snapshots().applying_stopped()) {
      answer = mover_.OnPull(from, pull, table(), leads());
    }
    switch (answer) {
      case SlotMover::Answer::kPage:  // without a response, it asks another
                                      // member
        return SendPage(from, pull, Priority::kOptional);
      case SlotMover::Answer::kAtOnce:
        return SendPage(from, pull, Priority::kUrgent);
      case SlotMover::Answer::kRefusal:
        return Send(from,
                    SlotPush{pull.destination, pull.move, pull.number, {}});
      case SlotMover::Answer::kLater:
        return Wake();
      case SlotMover::Answer::kNone:
        return;
    }
  }

  void SendPage(raft::NodeId to, const SlotPull& pull, Priority priority) {
    const kv::SlotPageRequest request{pull.move, pull.changes, pull.cursor,
                                      context_.options().mover.page_bytes,
                                      WantsEstimate(pull)};
    context_.Run(priority, [this, to, pull, request](const TaskPort& port) {
      kv::SlotPage page;
      const absl::Status status =
          kv::ReadSlotPage(*port.NewView(), pull.source, request, &page);
      if (absl::IsDataLoss(status)) {
        port.Post([this, status] { context_.OnDamage(status.message()); });
      }
      SlotPush push{pull.destination, pull.move, pull.number, {}};
      if (status.ok() && page.applied >= pull.least)
        push.page = std::move(page);
      port.Send(to, ToNodeMessage(std::move(push)));
    });
  }

  TaskContext context_;
  const raft::GroupId group_;
  SlotMover mover_;
  AbsentPartners absent_partners_;
  uint64_t next_partner_check_ = 0;
  ChecksumJobs checksum_jobs_;
  WriteThrottle throttle_;
  // The table that CountSlots() saw last, and what it found.
  mutable std::pair<std::shared_ptr<const kv::SlotTable>, uint64_t> counted_;
  std::string step_;  // that was proposed last, for the log
  // When the fence of a move to here was asked for; 0: not yet.
  uint64_t unserved_since_ = 0;
};

}  // namespace

const TaskType kMoveTask{NewTask<MoveTask>, kv::Op::kSlots,
                         NodeMessage::Kind::kSlots};

}  // namespace kv739::server
