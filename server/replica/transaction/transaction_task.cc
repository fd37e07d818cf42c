#include "server/replica/transaction/transaction_task.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "kv/request/request_keys.h"
#include "raft/planted.h"
#include "server/membership/recovery_guard.h"
#include "server/replica/transaction/coordinator.h"
#include "server/replica/transaction/decision_sender.h"
#include "server/replica/transaction/participant.h"
#include "server/replica/transaction/reservations.h"

namespace kv739::server {
namespace {

constexpr uint64_t kSweepNanos = 100'000'000;

class TransactionTask final : public ReplicaTask, public WriteGate {
 public:
  explicit TransactionTask(TaskContext context)
      : context_(context, this, this) {}

  void OnRequest(Operation request) override {
    if (!request.IsWrite() &&
        request.reserve() != kv::Extension::Reserve::kNo &&
        request.reserve() != kv::Extension::Reserve::kEnd) {
      coordinator_.OnHolderRequest(request);
      return reservations_.OnRequest(std::move(request));
    }
    coordinator_.Start(std::move(request), /*after_conflict=*/false);
  }

  void OnBlocked(Operation request) override {
    if (context_.stopped() || (!request.stale && !context_.leads())) {
      context_.Answer(request, context_.Deposed(request));
    } else if (request.IsTransaction()) {
      coordinator_.Start(std::move(request), /*after_conflict=*/true);
    } else if (request.IsWrite()) {
      QueueWrite(std::move(request));
    } else {
      ReadOneKey(std::move(request));
    }
  }

  bool Intercept(Operation* write) override {
    if (write->IsBatch()) {
      const auto is_held = [this](const kv::Step& step) {
        return !context_.locks().IsFree(step.key);
      };
      return kv::AnyStep(*write, is_held) &&
             context_.writes().RejectBatch(write);
    }
    if (!write->HasKey() || context_.locks().IsFree(write->key)) return false;
    QueueWrite(std::move(*write));
    return true;
  }
  bool Release(bool all) override { return !all && !context_.locks().idle(); }

  void OnMessage(raft::NodeId from, absl::string_view payload) override {
    std::optional<TransactionMessage> message =
        DecodeTransactionMessage(payload);
    if (!message || context_.stopped() || !context_.map()->opened() ||
        context_.recovery().IsClosed(context_.group())) {
      return;
    }
    for (TransactionItem& item : message->items) {
      Receive(from, message->from, std::move(item));
    }
  }

  void OnProgress() override {
    reader_.Retry();
    if (context_.leads()) decisions_.SendNew();
  }

  void Advance() override {
    reservations_.Advance();
    reader_.Advance();
    coordinator_.StartLarge();
    context_.mail().Flush();
  }

  void Tick() override {
    if (!Busy() && context_.fences().empty()) return;
    reader_.Retry();
    context_.fences().Expire(context_.machine().slots().get(),
                             context_.nanos());
    if (!context_.leads()) return;
    coordinator_.Tick();
    decisions_.Tick();
    if (context_.nanos() < swept_nanos_ + kSweepNanos) return;
    swept_nanos_ = context_.nanos();
    participant_.Sweep();
    reservations_.Sweep();
    context_.locks().Sweep(swept_nanos_, [this](const kv::Prepared& prepared) {
      if (prepared.id.piece() != 0) return true;  // its holder has worked long
      return prepared.index ? participant_.IsStuck(prepared)
                            : reservations_.IsLong(prepared.age);
    });
  }

  bool MayFence(const kv::SlotExport& move) override {
    const kv::SlotTable& table = *context_.machine().slots();
    const kv::OpenTransactions& open = context_.open();
    const bool last = kv::FencesLastSlots(table, move);
    raft::Index obstacle = open.OldestPreparedIn(move.slots, table.function);
    if (last && !open.decisions().empty()) {
      const raft::Index decision = open.decisions().begin()->first;
      if (obstacle == raft::Index() || decision < obstacle) obstacle = decision;
    }
    context_.fences().Note(table, move, obstacle, context_.nanos());
    if (KV739_PLANTED(X7_fence_over_intents)) return true;
    return obstacle == raft::Index() &&
           !participant_.IsPreparing(move.slots, table.function) &&
           !(last && coordinator_.deciding());
  }

  bool IsDrained() const override {
    return decisions_.AllFinished() || KV739_PLANTED(B1_decisions_not_finished);
  }

  void OnRoleChanged(bool leads) override {
    if (leads) return;
    context_.locks().CancelAll();
    reservations_.Reset();
    coordinator_.Reset();
    participant_.Reset();
    decisions_.Reset();
  }
  void Stop() override {
    context_.Stop();
    OnRoleChanged(/*leads=*/false);
    reader_.CancelAll();
  }

  bool Busy() const override {
    const kv::OpenTransactions& open = context_.open();
    return reader_.busy() || coordinator_.busy() || participant_.busy() ||
           reservations_.busy() || context_.locks().size() > 0 ||
           (context_.leads() &&
            !(open.prepared().empty() && open.decisions().empty()));
  }

  size_t OpenWrites() const override {
    return coordinator_.runs() + context_.locks().size();
  }

  void AddStats(ReplicaStats* stats) const override {
    DataModelStats& own = stats->data_model;
    own.prepared = context_.open().prepared().size();
    own.decisions = context_.open().decisions().size();
    own.transactions_across_groups = coordinator_.across_groups();
    own.transaction_retries = coordinator_.retries();
    own.lock_waiters = context_.locks().size();
    own.oldest_intent = participant_.Oldest();
  }

 private:
  void Receive(raft::NodeId from, raft::GroupId group, TransactionItem item) {
    GroupMail& mail = context_.mail();
    if (const auto* hint = std::get_if<LeaderHint>(&item)) {
      return mail.SetLeader(group, hint->leader);
    }
    if (auto* reply = std::get_if<PartReply>(&item)) {
      if (reply->status == PartReply::Status::kDone ||
          reply->status == PartReply::Status::kWaiting ||
          reply->status == PartReply::Status::kPeeked) {
        mail.SetLeader(group, from);
      }
      if (context_.leads())
        coordinator_.OnReply(from, group, std::move(*reply));
      return;
    }
    mail.SetLeader(group, from);
    if (const auto* finished = std::get_if<Finished>(&item)) {
      return decisions_.OnFinished(group, finished->id);
    }
    auto* request = std::get_if<PartRequest>(&item);
    const auto* inquiry = std::get_if<OutcomeInquiry>(&item);
    if (!context_.leads() || inquiry != nullptr) {
      mail.Tell(from, group, LeaderHint{context_.core().leader()});
    }
    if (!context_.leads()) {
      if (request == nullptr) return;
      mail.Tell(from, group,
                PartReply{request->prepare.id, PartReply::Status::kNotLeader});
    } else if (request != nullptr) {
      participant_.OnRequest(from, std::move(*request));
    } else if (inquiry != nullptr) {
      coordinator_.OnInquiry(from, group, *inquiry);
    } else {
      participant_.OnFinish(from, std::get<kv::Finish>(item));
    }
  }

  void QueueWrite(Operation operation) {
    operation.Enter(Phase::kLock, context_.nanos());
    auto write = std::make_unique<Operation>(std::move(operation));
    LockQueue::Claim claim{.keys = {{write->key, true}},
                           .since_nanos = context_.SinceOf(*write),
                           .deadline_nanos = context_.DeadlineOf(*write),
                           .bytes = write->bytes()};
    claim.done = [this, write = std::move(write)](LockQueue::Outcome outcome,
                                                  std::string why) {
      if (outcome == LockQueue::Outcome::kCancelled || !context_.leads()) {
        context_.Answer(*write, context_.Deposed(*write));
      } else if (outcome == LockQueue::Outcome::kGranted) {
        context_.Enqueue(std::move(*write));
      } else {
        context_.Answer(*write, LockQueue::Rejection(outcome, std::move(why)));
      }
    };
    context_.Claim(std::move(claim));
  }

  // A get, or a page that waits for its first key.
  void ReadOneKey(Operation request) {
    if (!request.read_at) request.read_at = context_.now();
    auto get = std::make_shared<kv::Transaction>();
    get->branches[kv::kThen].push_back({kv::Action::kGet, request.key});
    PartReader::Read read{
        .part = std::move(get),
        .time = {*request.read_at, request.stale,
                 request.HasKey() && request.extension == nullptr},
        .since_nanos = context_.SinceOf(request),
        .deadline_nanos = context_.DeadlineOf(request)};
    read.done = [this, request = std::move(request)](
                    kv::Result result, kv::PartRead outcome) mutable {
      if (result.ok() && request.IsPaged())
        return context_.ScanAgain(std::move(request));
      if (result.code == kv::Code::kNotLeader)
        result = context_.Deposed(request);
      if (result.ok()) {
        kv::StepResult& got =
            outcome.outcome.branches[kv::kThen].results.front();
        result.found = got.found;
        result.item() = std::move(got.item());
        // A key may have expired without a new version so far.
        const kv::StateMachine& machine = context_.machine();
        if (request.at_least) {
          result.read_floor =
              machine.last_version() + (machine.clock().has_expiries ? 1 : 0);
        }
      }
      context_.Answer(request, std::move(result));
    };
    reader_.Continue(std::move(read));
  }

  TransactionContext context_;
  PartReader reader_{&context_};
  Reservations reservations_{&context_, [this](Operation read) {
                               coordinator_.Start(std::move(read),
                                                  /*after_conflict=*/false);
                             }};
  TransactionCoordinator coordinator_{&context_, &reader_, &reservations_};
  TransactionParticipant participant_{&context_, &reader_, &reservations_};
  DecisionSender decisions_{&context_};
  uint64_t swept_nanos_ = 0;
};

}  // namespace

const TaskType kTransactionTask{NewTask<TransactionTask>, std::nullopt,
                                NodeMessage::Kind::kTransaction,
                                kv::ActionRow::Kind::kTransaction};

}  // namespace kv739::server
