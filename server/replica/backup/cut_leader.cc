#include "server/replica/backup/cut_leader.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "kv/base/fields.h"
#include "kv/request/cut_run.h"
#include "raft/planted.h"
#include "server/replica/backup/backup_reply.h"
#include "server/replica/backup/cut_message.h"

namespace kv739::server {
namespace {

constexpr char kPauseEnded[] =
    "its pause ended before the other groups were ready";
// A pause whose time is over holds nothing up. It is forgotten this much later.
constexpr uint64_t kForgetPauseNanos = 2'000'000'000;
constexpr size_t kMaxCutsAlone = 16;

// Followers first, since the leader has the most work.
std::vector<raft::NodeId> ChooseCounters(raft::CoreStatus core,
                                         raft::NodeId self, bool all) {
  std::erase_if(core.peers, [self](const raft::PeerProgress& peer) {
    return peer.id == self || peer.learner || !peer.recently_active ||
           peer.needs_snapshot;
  });
  absl::c_stable_sort(core.peers, [](const auto& a, const auto& b) {
    return a.match > b.match;
  });
  std::vector<raft::NodeId> counters;
  for (const raft::PeerProgress& peer : core.peers) counters.push_back(peer.id);
  counters.push_back(self);
  if (!all && counters.size() > 2) counters.resize(2);
  return counters;
}

}  // namespace

bool IsFinishingPieces(const kv::StateMachine& machine) {
  const kv::OpenTransactions& open = machine.transactions();
  const auto is_decided = [&open](const auto& part) {
    return open.FindDecision(part.second->id.whole()) != nullptr;
  };
  return absl::c_any_of(open.prepared(), is_decided) &&
         !KV739_PLANTED(X8_cut_between_pieces);
}

void CutLeader::OnRound(Operation request, const kv::CutRound& round) {
  using Round = kv::CutRound::Round;
  switch (round.round) {
    case Round::kProbe:
      return Probe(std::move(request));
    case Round::kPause:
      return BeginPause(std::move(request), round);
    case Round::kRead:
      return Read(std::move(request), round);
    case Round::kResume:
      return Resume(std::move(request), round);
    case Round::kAlone:
      return CutAlone(std::move(request), round);
  }
}

uint32_t CutLeader::MillisToWait() const {
  const uint64_t now = context_.turn().now_nanos;
  const uint64_t pause_ends = pause_ ? std::max(pause_->ends_nanos, now) : now;
  const uint64_t nanos = std::max(budget_.NanosToWait(now), pause_ends - now);
  return static_cast<uint32_t>((nanos + 999'999) / 1'000'000);
}

void CutLeader::Probe(Operation request) {
  context_.ConfirmLeadership(
      [this, request = std::move(request)](kv::Result result) mutable {
        if (!result.ok()) {
          return FailBackupRequest(context_, request, std::move(result));
        }
        ReplyToBackup(context_, request, {.retry_after_ms = MillisToWait()});
      });
}

void CutLeader::BeginPause(Operation request, const kv::CutRound& round) {
  if (!pause_ || pause_->id != round.id) {
    if (const uint32_t wait = MillisToWait()) {
      return ReplyToBackup(context_, request, {kv::CutRun::kTooRecent, wait});
    }
    EndPause();
    const uint64_t now = context_.turn().now_nanos;
    pause_ = {round.id, now, now + uint64_t{round.pause_ms} * 1'000'000};
    context_.writes().Pause(pause_->ends_nanos);
    task_->Poll(true);
  } else if (pause_->waiting) {
    ReplyToBackup(context_, *pause_->waiting, {"the request was repeated"});
  }
  pause_->waiting = std::move(request);
  task_->Wake();
}

void CutLeader::Advance() {
  // A snapshot may have hidden the entry.
  std::erase_if(alone_, [this](Alone& cut) {
    if (cut.at.index > context_.machine().applied().index) return false;
    ReplyToBackup(context_, cut.request, {"its leader changed"});
    return true;
  });
  if (!pause_) return;
  if ((!context_.writes().paused() && !KV739_PLANTED(B1_broken_pause_counts)) ||
      (context_.turn().now_nanos > pause_->ends_nanos + kForgetPauseNanos &&
       !KV739_PLANTED(B4_pause_never_ends))) {
    ++stats_.broken_pauses;
    return EndPause();
  }
  if (pause_->waiting && context_.IsDrained()) {
    ReplyToBackup(context_, *pause_->waiting, {.pause = pause_->name()});
    pause_->waiting.reset();
  }
}

bool CutLeader::IsUnbroken(const kv::CutRound& round) const {
  return pause_ && pause_->id == round.id && !pause_->waiting &&
         (context_.writes().paused() || KV739_PLANTED(B1_broken_pause_counts));
}

void CutLeader::Read(Operation request, const kv::CutRound& round) {
  if (!IsUnbroken(round))
    return ReplyToBackup(context_, request, {kPauseEnded});
  if (!pause_->cut) {
    const kv::Millis now = context_.now();
    kv::GroupCut cut = Describe(now);
    ProposeView(round);
    if (round.checksum) {
      const auto at = ProposeCount(*round.checksum, now);
      if (!at.ok()) {
        return ReplyToBackup(context_, request,
                             {std::string(at.status().message())});
      }
      cut.counted_at = *at;
    }
    pause_->cut = std::move(cut);
  }
  ReplyToBackup(context_, request,
                {.pause = pause_->name(), .cut = pause_->cut});
}

void CutLeader::Resume(Operation request, const kv::CutRound& round) {
  const bool counts = IsUnbroken(round) && pause_->cut;
  const uint64_t name = counts ? pause_->name() : 0;
  if (IsPausedFor(round.id)) EndPause();
  if (!counts) return ReplyToBackup(context_, request, {kPauseEnded});
  if (KV739_PLANTED(B1_deposed_leader_answers)) {
    return ReplyToBackup(context_, request, {.pause = name});
  }
  context_.ConfirmLeadership(
      [this, name, term = context_.core().term(),
       request = std::move(request)](const kv::Result& result) mutable {
        const bool led = result.ok() && context_.core().term() == term;
        ReplyToBackup(
            context_, request,
            {.rejection = led ? "" : "its leader changed", .pause = name});
      });
}

void CutLeader::EndPause() {
  if (!pause_) return;
  Pause pause = *std::exchange(pause_, std::nullopt);
  // A pause whose time is over has already released its writes.
  const bool delayed_writes =
      context_.writes().has_unproposed() || !context_.writes().paused();
  context_.writes().Resume();
  task_->Poll(false);
  const uint64_t nanos = std::clamp(context_.turn().now_nanos,
                                    pause.began_nanos, pause.ends_nanos) -
                         pause.began_nanos;
  if (delayed_writes) budget_.Spend(pause.began_nanos, nanos);
  ++stats_.pauses;
  stats_.paused_micros += nanos / 1000;
  if (!pause.waiting) return;
  ReplyToBackup(context_, *pause.waiting,
                {"its writes and transactions did not end within the pause"});
}

void CutLeader::CutAlone(Operation request, const kv::CutRound& round) {
  ProposeView(round);
  if (!round.checksum) {
    return context_.ConfirmLeadership(
        [this, request = std::move(request)](kv::Result result) mutable {
          if (!result.ok()) {
            return FailBackupRequest(context_, request, std::move(result));
          }
          ReplyAlone(request, Describe(context_.now()));
        });
  }
  const absl::StatusOr<raft::LogPosition> at =
      alone_.size() < kMaxCutsAlone
          ? ProposeCount(*round.checksum, context_.now())
          : absl::ResourceExhaustedError("too many cuts are waiting");
  if (!at.ok()) {
    return ReplyToBackup(context_, request,
                         {std::string(at.status().message())});
  }
  alone_.push_back({*at, std::move(request)});
}

void CutLeader::ReplyAlone(Operation& request, kv::GroupCut cut) {
  if (IsFinishingPieces(context_.machine())) {
    return ReplyToBackup(context_, request,
                         {"it is finishing a large transaction"});
  }
  ReplyToBackup(context_, request, {.cut = std::move(cut)});
}

void CutLeader::OnCountApplied(const kv::CountKeys& entry) {
  std::erase_if(alone_, [&](Alone& waiting) {
    if (waiting.at != context_.machine().applied()) return false;
    kv::GroupCut cut = Describe(entry.now);
    cut.counted_at = waiting.at;
    ReplyAlone(waiting.request, std::move(cut));
    return true;
  });
}

void CutLeader::Reset() {
  EndPause();
  for (Alone& cut : std::exchange(alone_, {})) {
    ReplyToBackup(context_, cut.request, {"its leader changed"});
  }
}

kv::GroupCut CutLeader::Describe(kv::Millis now) const {
  const kv::RestoreState restore = context_.map()->restore;
  kv::GroupCut cut{.serial = context_.machine().last_version(),
                   .restoring = restore.ClosesKeys()};
  const std::shared_ptr<const kv::SlotTable> table = context_.machine().slots();
  for (kv::Slot slot = 0; table != nullptr && slot < kv::kSlotCount; ++slot) {
    if (!table->served[slot]) continue;
    const kv::Millis clock = kv::SlotClock(table.get(), slot, now);
    if (cut.served.empty() || cut.served.back().clock != clock ||
        cut.served.back().first + cut.served.back().count != slot) {
      cut.served.push_back({slot, 0, clock});
    }
    ++cut.served.back().count;
  }
  return cut;
}

// The view's first hold finds out whether this has succeeded.
void CutLeader::ProposeView(const kv::CutRound& round) {
  if (!round.opens_view) return;
  context_
      .Propose(kv::Op::kView, kv::EncodeFields(ViewEntry(OpenView{round.id})))
      .IgnoreError();
}

absl::StatusOr<raft::LogPosition> CutLeader::ProposeCount(
    const kv::ChecksumScope& scope, kv::Millis now) {
  const kv::CountKeys entry{
      scope, now,
      ChooseCounters(context_.core().Status(), context_.options().self,
                     scope.all_replicas)};
  return context_.Propose(kv::Op::kCountKeys, kv::EncodeFields(entry));
}

void CutLeader::AddStats(BackupStats* stats) const {
  stats->pauses = stats_.pauses;
  stats->paused_micros = stats_.paused_micros;
  stats->broken_pauses = stats_.broken_pauses;
}

}  // namespace kv739::server
