// The writes of a WriteQueue that wait for disk space.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/transaction/most_bytes.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "server/replica/loop_context.h"
#include "server/replica/write_queue.h"

namespace kv739::server {
namespace {

constexpr char kNoSpaceYet[] =
    "the write has waited in vain for disk space; retry, write less at a time, "
    "or free space on the servers of this group";
// A decision keeps the intents of other groups in place, which block reads.
constexpr uint64_t kDecisionWaitNanos = 1'000'000'000;
constexpr uint64_t kLongestSpaceWaitNanos = 10'000'000'000;
// By then a compaction has begun, if one can help.
constexpr uint64_t kSecondsBeforeClosingSessions = 5;

std::string NoSpaceYet(const kv::SpaceLedger& space) {
  return absl::StrCat(kNoSpaceYet,
                      space.over_quota() ? "; a disk quota is exceeded" : "");
}

}  // namespace

bool WriteQueue::RefuseIfFull(Operation& write, Turn& turn) {
  const NodeConditions& conditions = *replica_.loop->conditions;
  if (!write.adds_data || (!turn.disk_low && !conditions.AnyPeerIsLow())) {
    return false;
  }
  const std::vector<raft::NodeId>& voters =
      replica_.machine->configuration().voters;
  const auto full = std::ranges::count_if(
      voters, [&](raft::NodeId voter) { return conditions.IsLow(voter); });
  if (!turn.disk_low && 2 * full < std::ssize(voters)) return false;
  kv::Result rejection = replica_.Refusal(
      write, kv::Code::kOverloaded,
      turn.disk_low
          ? replica_.loop->space->Describe()
          : absl::StrCat(kv::kDiskIsFull, " on ", full,
                         " servers of this group; only reads and deletes are "
                         "accepted"));
  rejection.subcode = kv::Subcode::kDiskFull;
  turn.Answer(write, std::move(rejection));
  return true;
}

bool WriteQueue::HoldSpace(Operation& write, Turn& turn) {
  write.most_bytes = 0;
  if (!replica_.core->IsLeader()) return true;
  if (RefuseIfFull(write, turn)) return false;
  const kv::Command command = kv::CommandOf(write, 0);
  write.most_bytes = static_cast<int64_t>(
      kv::MostBytes(command, nullptr, write.As<kv::Transaction>()));
  if (write.most_bytes == 0) return true;
  const GroupCredit::Verdict verdict = draining_
                                           ? GroupCredit::Verdict::kAfterOthers
                                           : credit_.TryHold(command, &write);
  if (verdict == GroupCredit::Verdict::kHeld) return true;
  // Some of its writes may fit, and its deletes free space for the others.
  if (write.IsBatch() && RejectBatch(&write)) return false;
  draining_ = verdict == GroupCredit::Verdict::kAfterOthers;
  KV739_PROBE(server_write_waits_for_disk_space);
  if (starved_bytes_ >= replica_.options.raft.max_uncommitted_bytes) {
    replica_.Refuse(write, kv::Code::kOverloaded,
                    NoSpaceYet(*replica_.loop->space), turn);
    return false;
  }
  // The rejection must reach the client while it still waits.
  const uint64_t left =
      write.deadline_nanos - std::min(write.deadline_nanos, turn.now_nanos);
  write.deadline_nanos =
      turn.now_nanos +
      std::min(left / 4 * 3, write.action == kv::Action::kDecide
                                 ? kDecisionWaitNanos
                                 : kLongestSpaceWaitNanos);
  starved_bytes_ += write.payload().size();
  starved_.push_back(std::move(write));
  return false;
}

// Oldest first, but a write that does not fit at all holds up no other.
void WriteQueue::ReleaseStarved(bool all, Turn& turn) {
  const bool ticked =
      std::exchange(released_at_, replica_.ticks) != replica_.ticks;
  if (!std::exchange(credit_returned_, false) && !ticked && !all) return;
  int64_t deficit = INT64_MAX;
  draining_ = false;
  for (auto write = starved_.begin();
       write != starved_.end() && (ticked || !draining_);) {
    const size_t bytes = write->payload().size();
    if (all) {
      write->most_bytes = 0;
      Request(std::move(*write));
    } else if (turn.now_nanos >= write->deadline_nanos) {
      replica_.Refuse(*write, kv::Code::kOverloaded,
                      NoSpaceYet(*replica_.loop->space), turn);
    } else if (!RefuseIfFull(*write, turn)) {
      const GroupCredit::Verdict verdict =
          draining_ ? GroupCredit::Verdict::kAfterOthers
                    : credit_.TryHold(kv::CommandOf(*write, 0), &*write);
      draining_ = verdict == GroupCredit::Verdict::kAfterOthers;
      if (verdict == GroupCredit::Verdict::kNoRoom && !write->adds_data) {
        deficit = std::min(deficit, credit_.Deficit(*write));
      }
      if (verdict != GroupCredit::Verdict::kHeld) {
        ++write;
        continue;
      }
      starved_ticks_ = 0;
      Request(std::move(*write));
    }
    starved_bytes_ -= bytes;
    write = starved_.erase(write);
  }
  if (ticked && deficit < INT64_MAX) CloseIdleSessions(deficit);
}

// Only its own later writes free the answers that a session stores.
void WriteQueue::CloseIdleSessions(int64_t deficit) {
  if (++starved_ticks_ < kSecondsBeforeClosingSessions *
                             replica_.options.raft.ticks_per_second ||
      replica_.loop->space->compacting() || paused() ||
      KV739_PLANTED(D7_idle_sessions_keep_the_last_credit)) {
    return;
  }
  starved_ticks_ = 0;
  for (const kv::SessionId session :
       replica_.machine->IdlestSessions(deficit)) {
    LogInfo(EventType::kStorage, replica_.group, ": closing session ", session,
            ", because writes need the disk space of its stored answers");
    ProposeNow({.op = kv::Op::kCloseSession, .session = session}).IgnoreError();
  }
}

}  // namespace kv739::server
