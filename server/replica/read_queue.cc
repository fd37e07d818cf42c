#include "server/replica/read_queue.h"

#include "absl/strings/str_cat.h"
#include "kv/request/request_keys.h"
#include "raft/planted.h"
#include "server/replica/loop_context.h"

namespace kv739::server {
namespace {

// How many of the first reads have about that many keys together.
size_t ReadsWithKeys(absl::Span<const Operation> reads, size_t keys) {
  size_t count = 0;
  for (size_t sum = 0; count < reads.size() && sum < keys; ++count) {
    sum += reads[count].weight;
  }
  return count;
}

}  // namespace

// A transaction's writes have their versions from its Prepare on.
bool ReadQueue::HasReached(const Operation& get) const {
  const kv::Intents& intents = replica_.machine->transactions().intents();
  return replica_.machine->last_version() >= *get.at_least &&
         (intents.empty() || !intents.Blocks({get.key}) ||
          KV739_PLANTED(F1_session_read_passes_intent));
}

void ReadQueue::Add(Operation&& read, Turn& turn) {
  if (readable_.size() >= replica_.options.raft.max_pending_reads) {
    replica_.Refuse(
        read, kv::Code::kOverloaded,
        absl::StrCat("more than ", replica_.options.raft.max_pending_reads,
                     " reads are queued in this group"),
        turn);
  } else if (read.stale) {
    readable_.Add(std::move(read));
  } else if (!LeaveToWitnesses(read, turn)) {
    read.Enter(Phase::kConfirmation, turn.now_nanos);
    requested_.Add(std::move(read));
  }
}

bool ReadQueue::LeaveToWitnesses(Operation& read, const Turn& turn) {
  ReadCrowd& crowd = replica_.loop->read_crowd;
  crowd.Count(read.sink.get(), turn.now_nanos);
  if (!read.has_witnesses || crowd.IsCrowded(turn.now_nanos)) return false;
  const raft::Core& core = *replica_.core;
  const std::vector<raft::NodeId>* const voters = core.ReadWitnesses();
  if (voters == nullptr) return false;
  const uint64_t generation = replica_.maps->Get()->generation;
  if (condition_.term != core.term() || condition_.generation != generation ||
      condition_voters_ != *voters) {
    condition_voters_ = *voters;
    condition_ = {generation, replica_.group, core.term(),
                  static_cast<uint32_t>(voters->size() / 2), *voters};
    std::erase(condition_.others, replica_.options.self);
    encoded_condition_ =
        std::make_shared<const std::string>(kv::EncodeFields(condition_));
  }
  read.condition = encoded_condition_;
  read.Enter(Phase::kApply, turn.now_nanos);
  if (confirmed_.empty() || confirmed_.back().first != core.commit()) {
    confirmed_.emplace_back(core.commit(), std::vector<Operation>());
  }
  confirmed_.back().second.push_back(std::move(read));
  return true;
}

void ReadQueue::StartRound(Turn& turn) {
  if (requested_.empty()) return;
  // All reads of a turn share one id: they began before its round does.
  const raft::ReadId id = next_round_++;
  turn.stats->reads_per_round.Observe(requested_.size());
  unconfirmed_.emplace(id, requested_.Take());
  replica_.core->ReadIndex(id);
}

void ReadQueue::OnReady(const raft::Ready& ready, Turn& turn) {
  for (const raft::ReadReady& read : ready.reads) {
    auto it = unconfirmed_.find(read.id);
    if (it == unconfirmed_.end()) continue;
    for (Operation& operation : it->second) {
      operation.Enter(Phase::kApply, turn.now_nanos);
    }
    confirmed_.emplace_back(read.index, std::move(it->second));
    unconfirmed_.erase(it);
  }
  for (raft::ReadId id : ready.failed_reads) {
    auto it = unconfirmed_.find(id);
    if (it == unconfirmed_.end()) continue;
    for (Operation& operation : it->second) {
      turn.Answer(operation, replica_.NotLeader(operation));
    }
    unconfirmed_.erase(it);
  }
}

// A get that finds no intent now may read any later state: its value was then
// the current one at some moment in between.
void ReadQueue::OnApplied(Turn& turn) {
  if (confirmed_.empty() || (!replica_.Ready() && replica_.ClockRuns())) return;
  const raft::Index applied = replica_.core->applied();
  while (!confirmed_.empty() && (confirmed_.front().first <= applied ||
                                 KV739_PLANTED(R5_read_before_it_is_applied))) {
    std::vector<Operation> reads = std::move(confirmed_.front().second);
    confirmed_.pop_front();
    const kv::Intents& intents = replica_.machine->transactions().intents();
    std::erase_if(reads, [&](Operation& read) {
      if (read.IsOwn()) {
        turn.Answer(read, {});
        return true;
      }
      read.Enter(Phase::kQueue, turn.now_nanos);
      const auto must_wait = [&intents](const kv::Step& get) {
        return intents.Blocks({get.key});
      };
      if (intents.empty() || !kv::AnyStep(read, must_wait)) return false;
      if (read.IsBatch()) {
        if (KV739_PLANTED(X6_batch_passes_intent)) return false;
        turn.Answer(read, {});  // its gets come again, one by one
        return true;
      }
      replica_.Block(std::move(read), turn);
      return true;
    });
    readable_.Add(std::move(reads));
  }
}

void ReadQueue::Release(kv::Millis next_expiry, Turn& turn) {
  if (readable_.empty()) return;
  std::vector<Operation> reads =
      readable_.Take(ReadsWithKeys(readable_.waiting(), turn.keys_each));
  replica_.RefuseOutdated(&reads, turn);
  // A former leader's clock goes back to each entry that it applies, so a key
  // that was due when the read began could appear alive.
  if (replica_.machine->clock().has_expiries && !replica_.Ready() &&
      !KV739_PLANTED(T2_former_leader_reads_by_an_earlier_clock)) {
    std::erase_if(reads, [&](Operation& read) {
      if (read.stale || read.IsOwn()) return false;
      turn.Answer(read, replica_.NotLeader(read));
      return true;
    });
  }
  ReadyReads& ready =
      turn.reads.emplace_back(ReadyReads{replica_.machine, std::move(reads)});
  ready.reloads = replica_.machine->reloads();
  if (replica_.machine->clock().has_expiries) {
    ready.now = replica_.Now(turn.now_nanos);
    ready.slots = replica_.machine->slots();
    ready.removals_pending =
        !replica_.Ready() || next_expiry <= replica_.machine->clock().now;
  } else if (replica_.Ready() &&
             !KV739_PLANTED(T8_scan_misses_the_first_expiry)) {
    // A scan reads a later state, which may have the group's first expiry.
    ready.now = replica_.Now(turn.now_nanos);
  }
  if (!readable_.empty()) turn.cut_short = true;
}

void ReadQueue::RejectUnready(const std::string& why, Turn& turn) {
  replica_.RefuseAll(requested_.Take(), why, turn);
  for (auto& [id, reads] : std::exchange(unconfirmed_, {})) {
    replica_.RefuseAll(std::move(reads), why, turn);
  }
  for (auto& [index, reads] : std::exchange(confirmed_, {})) {
    replica_.RefuseAll(std::move(reads), why, turn);
  }
}

void ReadQueue::RejectAll(const std::string& why, Turn& turn) {
  replica_.RefuseAll(readable_.Take(), why, turn);
  RejectUnready(why, turn);
}

size_t ReadQueue::size() const {
  size_t size = readable_.size();
  for (const auto& [id, reads] : unconfirmed_) size += reads.size();
  for (const auto& [index, reads] : confirmed_) size += reads.size();
  return size;
}

}  // namespace kv739::server
