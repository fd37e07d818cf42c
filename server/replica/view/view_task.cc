#include "server/replica/view/view_task.h"

#include <algorithm>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "server/replica/backup/backup_task.h"
#include "server/replica/backup/cut_leader.h"
#include "server/replica/loop_context.h"
#include "server/replica/snapshot/snapshot_replica.h"

namespace kv739::server {
namespace {

// The first hold follows a valid cut at once, and never a failed one.
constexpr kv::Millis kUnusedViewMs = 5000;

}  // namespace

std::string ViewTask::WhyFull() const {
  const HostOptions& options = context_.options();
  if (context_.loop().space->full()) {
    return absl::StrCat(kv::kDiskIsFull, "; free some space to open views");
  }
  if (views_.size() >= options.max_views) {
    return absl::StrCat("limits.max_views allows no more than ",
                        options.max_views, " views; close some");
  }
  return context_.loop().snapshots->view_memory->bytes() > options.view_bytes
             ? "open views keep a sixteenth of a server's memory; close some"
             : "";
}

std::string ViewTask::WhyNotFor(kv::SessionOwner caller, uint64_t id) const {
  const uint32_t most = std::max(context_.options().max_views / 2, 1u);
  const auto others = absl::c_count_if(views_, [&](const auto& view) {
    const auto hold = view.second.holds.lower_bound({caller, 0});
    return view.first != id && hold != view.second.holds.end() &&
           hold->first.first == caller;
  });
  if (caller == 0 || others < most) return "";
  return absl::StrCat("one caller may hold ", most,
                      " views, half of limits.max_views; close some");
}

void ViewTask::OnRequest(Operation request) {
  if (!request.InView()) {
    return context_.task(&kBackupTask).OnRequest(std::move(request));
  }
  const auto found =
      views_.find(kv::ViewId(request.options.Get(kv::Option::kView)));
  const bool lists = request.action == kv::Action::kView;
  const kv::StateMachine& machine = context_.machine();
  if (KV739_PLANTED(F2_missing_view_reads_the_store) && !lists &&
      found == views_.end() && machine.slots() != nullptr) {
    return context_.ReadView(std::move(request), machine.NewView(),
                             machine.slots());
  }
  if (found == views_.end() || !context_.snapshots().fault().empty() ||
      (lists && found->second.encoded_slots.empty())) {
    return context_.Answer(request, ViewIsGone());
  }
  const View& view = found->second;
  if (!lists)
    return context_.ReadView(std::move(request), view.store, view.slots);
  kv::Result result;
  result.value = view.encoded_slots;
  // After a restart, only the group's clock knows the whole age.
  const End end = After(kUnusedViewMs);
  result.version = std::max((end.nanos - view.unused.nanos) / 1'000'000,
                            end.clock - view.unused.clock);
  context_.Answer(request, std::move(result));
}

void ViewTask::OnApplied(const kv::ApplyResult& result) {
  Tick();
  if (const auto entry = kv::DecodeFields<ViewEntry>(result.old_value)) {
    std::visit([this](const auto& one) { Apply(one); }, *entry);
  }
}

void ViewTask::OnProgress() {
  if (!KV739_PLANTED(F2_view_of_the_end_of_the_batch)) return;
  if (const auto last = views_.find(std::exchange(refused_.first, 0));
      last != views_.end()) {
    last->second.store = context_.machine().NewView();
  }
}

ViewTask::End ViewTask::After(kv::Millis ms) const {
  return {context_.turn().now_nanos + ms * 1'000'000,
          context_.machine().clock().now + ms};
}

void ViewTask::Apply(const OpenView& entry) {
  const kv::StateMachine& machine = context_.machine();
  refused_ = {entry.id, WhyFull()};
  if (!refused_.second.empty() || machine.slots() == nullptr ||
      IsFinishingPieces(machine)) {
    return;
  }
  const SnapshotContext& host = *context_.loop().snapshots;
  views_.try_emplace(
      entry.id,
      View{machine.NewView(), machine.slots(), host.view_memory->Add(),
           host.engine->file_bytes() + host.engine->buffered_bytes(),
           context_.turn().now_nanos, After(kUnusedViewMs)});
}

// False if a slot came or went between the cut and the entry of the view.
bool ViewTask::TakeCut(const HoldViews& entry, View* view) const {
  kv::ViewSlots list{entry.map_epoch, view->slots->function,
                     std::vector(kv::kSlotCount, raft::kNoGroup)};
  for (const auto& [group, cut] : entry.cuts) {
    for (const kv::SlotRun& run : cut.served) {
      if (uint64_t{run.first} + run.count > kv::kSlotCount) return false;
      std::fill_n(list.owners.begin() + run.first, run.count, group);
    }
  }
  for (kv::Slot slot = 0; slot < kv::kSlotCount; ++slot) {
    if (view->slots->served[slot] != (list.owners[slot] == context_.group()))
      return false;
  }
  if (context_.group() == kv::kDirectoryGroup)
    view->encoded_slots = kv::EncodeFields(list);
  return true;
}

void ViewTask::Apply(const HoldViews& entry) {
  CutReply reply{entry.round, context_.group()};
  if (entry.id == refused_.first) reply.answer.rejection = refused_.second;
  if (const auto fresh = views_.find(entry.id);
      fresh != views_.end() && !TakeCut(entry, &fresh->second)) {
    views_.erase(fresh);
  }
  for (const HoldViews::Hold& hold : entry.holds) {
    const auto view = views_.find(kv::ViewId(hold.token));
    if (view == views_.end()) continue;
    auto& holds = view->second.holds;
    const std::pair holder(hold.caller, hold.token);
    if (hold.ttl_ms == 0) {
      if (holds.erase(holder) != 0 && holds.empty()) views_.erase(view);
    } else if (holds.contains(holder) ||
               WhyNotFor(hold.caller, view->first).empty()) {
      holds[holder] = After(std::min(hold.ttl_ms, kv::kMaxViewTtl));
      reply.held.push_back(hold.token);
    }
  }
  if (!context_.core().IsLeader()) {
    // A leader that has restarted lacks the views that its followers have.
    const auto is_renewed = [&](uint64_t token) {
      return kv::ViewId(token) != entry.id;
    };
    if (absl::c_none_of(reply.held, is_renewed)) return;
    reply.round = ~reply.round;
  }
  context_.Send(entry.sender, EncodeCutMessage(kv::kDirectoryGroup, reply));
}

void ViewTask::Tick() {
  const uint64_t now = ticked_nanos_ = context_.turn().now_nanos;
  const LoopContext& loop = context_.loop();
  const auto is_past = [&](const End& end) {
    return end.nanos <= now || end.clock <= context_.machine().clock().now;
  };
  for (auto next = views_.begin(); next != views_.end();) {
    View& view = next->second;
    const size_t ended = std::erase_if(
        view.holds, [&](const auto& hold) { return is_past(hold.second); });
    // The most that compactions have to keep for it.
    const auto kept = static_cast<int64_t>(
        std::min(loop.snapshots->engine->written_bytes() - view.memory->end,
                 view.store_bytes));
    ViewStats::Reason reason =
        ended > 0 ? ViewStats::kExpired : ViewStats::kUnused;
    if (!context_.snapshots().fault().empty()) {
      reason = ViewStats::kFault;
    } else if ((loop.space->full() ||
                kept > loop.space->Above(kv::SpaceLedger::Line::kFull) / 4) &&
               !KV739_PLANTED(F3_full_disk_keeps_its_views)) {
      reason = ViewStats::kDisk;
    } else if (!view.holds.empty() || (ended == 0 && !is_past(view.unused))) {
      ++next;
      continue;
    }
    ++stats_.dropped[reason];
    next = views_.erase(next);
  }
}

void ViewTask::AddStats(ReplicaStats* stats) const {
  stats->views = stats_;
  stats->views.open = views_.size();
  stats->views.memory_bytes = context_.loop().snapshots->view_memory->bytes();
  for (const auto& [id, view] : views_) {
    stats->views.oldest_ms =
        std::max(stats->views.oldest_ms,
                 (ticked_nanos_ - std::min(ticked_nanos_, view.opened_nanos)) /
                     1'000'000);
  }
}

const TaskType kViewTask{NewTask<ViewTask>, kv::Op::kView, std::nullopt,
                         kv::ActionRow::Kind::kViewHold};

}  // namespace kv739::server
