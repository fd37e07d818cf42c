#include "server/replica/write_backlog.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::server {
namespace {

using Lane = kv::Pacer::Lane;

constexpr uint64_t kLongestBacklogNanos = 10'000'000'000;
// A burst of small writes holds up those of all other clients.
constexpr uint64_t kLongestSmallBacklogNanos = 3'000'000'000;
// A queue that has proved too long is kept to this. It is more than the
// client's target, so a client that paces its writes meets no rejection.
constexpr uint64_t kStandingBacklogNanos = 600'000'000;
// As for a slow disk in raft/health.cc.
constexpr uint64_t kSlowCommitNanos = 50'000'000;
// Overload is reported after a second of such waits, and for a little longer.
constexpr uint64_t kLongWaitNanos = 200'000'000;
constexpr uint64_t kOverloadAfterNanos = 1'000'000'000;
constexpr uint64_t kOverloadReportNanos = 2'000'000'000;

kv::Pacer::Micros MicrosOf(uint64_t nanos) {
  return static_cast<kv::Pacer::Micros>(nanos / 1000);
}

uint64_t NanosOf(kv::Pacer::Micros micros) {
  return 1000 * static_cast<uint64_t>(micros);
}

uint64_t NanosLeft(const Operation& write, const Turn& turn) {
  return write.deadline_nanos - std::min(write.deadline_nanos, turn.now_nanos);
}

uint64_t LongestWait(Lane lane) {
  return lane == Lane::kSmall ? kLongestSmallBacklogNanos
                              : kLongestBacklogNanos;
}

// Only its result ends the doubt about an earlier attempt, so a retry goes
// first.
kv::Pacer::Share ShareAtLeader(const Operation& write) {
  kv::Pacer::Share share = kv::Pacer::ShareOf(write);
  if (write.in_doubt && share.lane == Lane::kSmall) {
    share.lane = Lane::kUrgent;
  }
  return share;
}

}  // namespace

// ---- waiting ----

void WriteBacklog::Count(const Operation& write, const Turn& turn) {
  ++arrived_;
  large_.CountWrite(write, turn.now_nanos);
  if (!write.sender_is_overloaded) return;
  senders_overloaded_until_ = turn.now_nanos + kOverloadAfterNanos;
  // With nothing in flight here, the client's own link may be the limit.
  if (SilentNanos(turn) > 0) NoteLongWait(turn);
}

bool WriteBacklog::RejectIfFull(Operation& write, Turn& turn) {
  if (empty()) return false;
  const Lane lane = ShareAtLeader(write).lane;
  if (lanes_[lane].empty()) return false;
  const HostOptions& options = replica_.options;
  const uint64_t left = std::min(NanosLeft(write, turn), LongestWait(lane));
  if (lanes_[lane].size() >= options.max_pending_proposals ||
      pacer_.waiting().cost(lane) >= options.raft.max_uncommitted_bytes ||
      turn.now_nanos - lanes_[lane].front().since_nanos > left) {
    pacer_.NoteOverload();
  } else if (!pacer_.Rejects(
                 lane, MicrosOf(left),
                 MicrosOf(std::min(left / 2, kStandingBacklogNanos)),
                 MicrosOf(turn.now_nanos))) {
    return false;
  }
  Reject(write, turn);
  return true;
}

bool WriteBacklog::Hold(Operation* write, Turn& turn) {
  const Share share = write->share = ShareAtLeader(*write);
  // A large write lets the small ones of its turn go first.
  if (share.lane != Lane::kLarge && lanes_[share.lane].empty() &&
      HasRoom(share.lane, turn)) {
    return false;
  }
  if (RejectIfFull(*write, turn)) return true;
  if (share.lane == Lane::kLarge) large_numbers_.push_back(arrived_);
  write->Enter(Phase::kQueue, turn.now_nanos);
  pacer_.Wait(share, MicrosOf(turn.now_nanos));
  lanes_[share.lane].push_back({std::move(*write), turn.now_nanos});
  return true;
}

void WriteBacklog::Release(bool all, const uint64_t& starved_bytes, Turn& turn,
                           absl::FunctionRef<void(Operation&&)> enqueue) {
  const auto fits = [&](Lane lane) {
    if (lane != Lane::kLarge) return HasRoom(lane, turn);
    return KV739_PLANTED(V1_leader_proposes_all_large_writes) ||
           (HasRoom(lane, turn) &&
            pacer_.in_flight().cost(lane) + starved_bytes < LargeWindow(turn));
  };
  for (const Lane lane : kv::Pacer::kLanes) {
    std::deque<Waiting>& queue = lanes_[lane];
    while (!queue.empty()) {
      const bool late = !all && HasRunOutOfTime(queue.front(), turn);
      if (turn.now_nanos > queue.front().since_nanos + kLongWaitNanos) {
        NoteLongWait(turn);
      }
      if (!all && !late && !fits(lane)) {
        queued_until_ = turn.now_nanos + kOverloadAfterNanos;
        break;
      }
      Waiting next = std::move(queue.front());
      queue.pop_front();
      if (late) pacer_.NoteOverload();
      pacer_.Leave(next.write.share);
      late ? Reject(next.write, turn) : enqueue(std::move(next.write));
    }
  }
}

bool WriteBacklog::HasRoom(Lane lane, const Turn& turn) const {
  const kv::Pacer::Micros now = MicrosOf(turn.now_nanos);
  return pacer_.HasRoom(lane, now, /*stalled=*/pacer_.SilentFor(now) >
                                       2 * pacer_.target()) ||
         KV739_PLANTED(V6_leader_proposes_every_write) ||
         KV739_PLANTED(V6_retries_multiply_the_backlog);
}

// The rejection must reach the caller while it still waits, and a write that
// is proposed must be committed by then.
bool WriteBacklog::HasRunOutOfTime(const Waiting& waiting,
                                   const Turn& turn) const {
  const uint64_t waited = turn.now_nanos - waiting.since_nanos;
  const uint64_t left = NanosLeft(waiting.write, turn);
  if (waited >= LongestWait(waiting.write.share.lane)) return true;
  // Otherwise one slow commit could reject all later writes unmeasured.
  if (waited == 0) return left == 0;
  return left <= waited / 16 + 2 * NanosOf(pacer_.latency());
}

void WriteBacklog::Reject(Operation& write, Turn& turn) {
  KV739_PROBE(server_rejects_a_write_for_its_backlog);
  overloaded_until_ = turn.now_nanos + kOverloadReportNanos;
  // It is short, because rejections share the link that may be the limit.
  kv::Result rejection =
      replica_.Refusal(write, kv::Code::kOverloaded,
                       absl::StrCat("group ", replica_.group.value(),
                                    " is overloaded; retry later"));
  rejection.subcode = kv::Subcode::kBacklog;
  turn.Answer(write, std::move(rejection));
}

// ---- in flight ----

void WriteBacklog::Start(Share share, const Turn& turn) {
  pacer_.Start(share, MicrosOf(turn.now_nanos));
  if (share.lane == Lane::kLarge) large_.Started(share.cost);
}

void WriteBacklog::End(Share share) {
  pacer_.End(share);
  if (share.lane != Lane::kLarge) return;
  large_.Ended(share.cost);
  while (large_numbers_.size() > pacer_.in_flight().writes(Lane::kLarge) +
                                     lanes_[Lane::kLarge].size()) {
    large_numbers_.pop_front();
  }
}

void WriteBacklog::Measure(Share share, kv::Pacer::Mark mark,
                           const Timeline& timeline, const Turn& turn) {
  pacer_.Measure(share, mark, MicrosOf(turn.now_nanos));
  if (empty() && share.lane != Lane::kLarge) return;
  const Timeline::Micros phases = timeline.Until(0);
  const uint32_t replication = phases[static_cast<size_t>(Phase::kReplication)];
  if (share.lane == Lane::kLarge) large_.Replicated(replication);
  const double disk = phases[static_cast<size_t>(Phase::kDisk)];
  disk_share_ += (std::min(disk / pacer_.latency(), 1.0) - disk_share_) / 8;
}

void WriteBacklog::OnDeposed() {
  overloaded_until_ = slow_store_until_ = 0;
  pacer_.Forget();
}

size_t WriteBacklog::size() const {
  size_t writes = 0;
  for (const auto& lane : lanes_) writes += lane.size();
  return writes;
}

uint64_t WriteBacklog::writes_since_oldest_large() const {
  const bool none = pacer_.in_flight().writes(Lane::kLarge) == 0 &&
                    lanes_[Lane::kLarge].empty();
  return none || large_numbers_.empty() ? 0
                                        : arrived_ - large_numbers_.front() + 1;
}

uint64_t WriteBacklog::LargeWindow(const Turn& turn) const {
  const raft::Options& raft = replica_.options.raft;
  return large_.Window(
      std::min(raft.max_inflight_bytes, raft.max_uncommitted_bytes),
      turn.now_nanos);
}

uint64_t WriteBacklog::SilentNanos(const Turn& turn) const {
  return NanosOf(pacer_.SilentFor(MicrosOf(turn.now_nanos)));
}

uint64_t WriteBacklog::CommitNanos(const Turn& turn) const {
  return std::max(SilentNanos(turn), NanosOf(pacer_.latency()));
}

bool WriteBacklog::IsJammed(const Turn& turn) const {
  return pacer_.in_flight().total() >
             4 * std::max(pacer_.window(), kv::Pacer::kLeastWindow) &&
         CommitNanos(turn) > 4 * NanosOf(pacer_.target());
}

bool WriteBacklog::CommitsAreSlow(const Turn& turn) const {
  return pacer_.in_flight().total() > 0 &&
         CommitNanos(turn) >= kSlowCommitNanos;
}

bool WriteBacklog::IsStarved(const Turn& turn) const {
  return turn.now_nanos < senders_overloaded_until_ &&
         turn.now_nanos >= queued_until_;
}

// ---- reporting ----

void WriteBacklog::NoteLongWait(const Turn& turn) {
  const uint64_t now = turn.now_nanos;
  if (now > std::exchange(long_waits_to_, now) + kOverloadAfterNanos / 2) {
    long_waits_from_ = now;
  }
  if (now >= long_waits_from_ + kOverloadAfterNanos) {
    overloaded_until_ = now + kOverloadReportNanos;
  }
}

void WriteBacklog::NoteSlowStore(const Turn& turn) {
  slow_store_until_ = turn.now_nanos + kOverloadReportNanos;
  NoteLongWait(turn);
}

Bottleneck WriteBacklog::Overload(uint64_t now_nanos) const {
  if (now_nanos >= overloaded_until_) return Bottleneck::kNone;
  return now_nanos < slow_store_until_ || disk_share_ > 2.0 / 3
             ? Bottleneck::kDisk
             : Bottleneck::kCpu;
}

}  // namespace kv739::server
