// What moves of slots need of a loop, once it is given up: messages between the
// groups, which may both be on this node, and pages for other groups.
#include <memory>
#include <mutex>
#include <utility>

#include "kv/slots/slot_page.h"
#include "server/host/loop.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

void AddClientTotals(const LoopStats& stats, ClientLoad::Totals* totals) {
  // The later kinds are the server's own.
  for (int kind = 0; kind < static_cast<int>(OpKind::kDirectory); ++kind) {
    const DoublingHistogram& latency = stats.latency_us[kind];
    totals->latency_micros += latency.sum();
    for (uint64_t count : latency.counts()) totals->requests += count;
  }
}

}  // namespace

void Loop::ObserveClients(const Turn& turn) {
  ClientLoad::Totals totals;
  AddClientTotals(stats_, &totals);
  {
    const std::lock_guard lock(read_stats_mutex_);
    AddClientTotals(read_stats_, &totals);
  }
  client_load_.Observe(totals, turn.now_nanos);
}

void Loop::MoveSlots(Turn& turn) {
  for (const kv::DirectoryChange& change : turn.directory_changes) {
    directory_->Send(change);
  }
  for (auto& [to, message] : turn.slot_messages) {
    SendSlots(to, std::move(message));
  }
  for (SlotRead& read : turn.slot_reads) {
    if (read.at_once) {
      GivePage(read);
      continue;
    }
    // Whoever gets no answer asks another one.
    if (slot_reads_.fetch_add(1) >= kMaxSlotReads) {
      slot_reads_.fetch_sub(1);
      continue;
    }
    parts_.background->Run(
        [this, gate = snapshots_.gate, read = std::move(read)] {
          if (!gate->Enter()) return;
          slot_reads_.fetch_sub(1);
          GivePage(read);
          gate->Leave();
        });
  }
  // One of a move at a time.
  for (SlotTallies::Work& work : turn.slot_tallies) {
    if (work.at_once) {
      CountSlots(std::move(work));
      continue;
    }
    parts_.background->Run(
        [this, gate = snapshots_.gate, work = std::move(work)]() mutable {
          if (!gate->Enter()) return;
          CountSlots(std::move(work));
          gate->Leave();
        });
  }
}

void Loop::GivePage(const SlotRead& read) {
  const SlotPull& pull = read.pull;
  kv::SlotPageRequest request;
  request.move = pull.move;
  request.changes = pull.changes;
  request.cursor = pull.cursor;
  request.max_bytes = options_.mover.page_bytes;
  request.estimate = WantsEstimate(pull);
  kv::SlotPage page;
  const std::unique_ptr<kv::View> view = parts_.engine->NewView();
  const absl::Status status =
      kv::ReadSlotPage(*view, pull.source, request, &page);
  if (absl::IsDataLoss(status)) {
    snapshots_.post(pull.source, [what = std::string(status.message())](
                                     Replica& replica, Turn& next) {
      replica.snapshots().OnDamage(what, next);
    });
  }
  SlotPush push{pull.destination, pull.move, pull.number, {}};
  if (status.ok() && page.applied >= pull.least) push.page = std::move(page);
  SendSlots(read.to, std::move(push));
}

void Loop::CountSlots(SlotTallies::Work work) {
  const TallyPull& pull = work.pull;
  const absl::StatusOr<kv::SlotCount> count =
      work.tally->Follow(parts_.engine->NewView());
  if (count.ok()) {
    SendSlots(work.to, TallyPush{pull.destination, pull.move, *count});
  }
  snapshots_.post(
      pull.source,
      [move = pull.move, tally = std::move(work.tally),
       damage = absl::IsDataLoss(count.status())
                    ? std::string(count.status().message())
                    : std::string()](Replica& replica, Turn& next) mutable {
        if (!damage.empty()) replica.snapshots().OnDamage(damage, next);
        replica.SlotsCounted(move, std::move(tally), next);
      });
}

void Loop::SendSlots(raft::NodeId to, SlotMessage message) {
  if (to == options_.self) {
    to_self_(std::move(message));
  } else {
    parts_.transport->SendToNode(
        to, {NodeMessage::Kind::kSlots, EncodeSlotMessage(message)});
  }
}

}  // namespace kv739::server
