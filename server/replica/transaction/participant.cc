#include "server/replica/transaction/participant.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "raft/planted.h"

namespace kv739::server {
namespace {

using ReplyStatus = PartReply::Status;

constexpr uint64_t kStuckNanos = 500'000'000;
constexpr uint64_t kNanosPerMilli = 1'000'000;

size_t BytesOf(const kv::Transaction& part) {
  size_t bytes = 0;
  for (const kv::Comparison& one : part.comparisons) {
    bytes += sizeof one + one.key.size() + one.value.size();
  }
  for (const auto& steps : part.branches) {
    for (const kv::Step& one : steps)
      bytes += sizeof one + one.key.size() + one.value.size();
  }
  return bytes;
}

PartReply ReplyFor(const kv::TransactionId& id, kv::Result result) {
  PartReply reply{id, ReplyStatus::kRetry};
  reply.detail = std::move(result.ok() ? result.value : result.message);
  if (result.ok()) reply.status = ReplyStatus::kDone;
  if (result.code == kv::Code::kRefused) reply.status = ReplyStatus::kConflict;
  if (result.code == kv::Code::kWrongGroup)
    reply.status = ReplyStatus::kNotOwned;
  if (result.code == kv::Code::kOverloaded)
    reply.status = ReplyStatus::kRejected;
  return reply;
}

}  // namespace

void TransactionParticipant::OnRequest(raft::NodeId from, PartRequest request) {
  const kv::TransactionId id = request.prepare.id;
  if (calls_.contains(id)) return;
  const kv::Transaction& part = request.prepare.part;
  const auto call =
      std::make_shared<Call>(Call{.from = from, .bytes = BytesOf(part)});
  const kv::OpenTransactions& open = context_.open();
  call->adds_data = !request.only_removes && part.NeedsDiskSpace();
  call->joins_hashes = request.joins_hashes;
  std::string why = context_.WhyRejected(part.SetsExpiry() ? part.size() : 0,
                                         calls_.size() + open.prepared().size(),
                                         call_bytes_ + open.prepared_bytes());
  if (id.piece() != 0 && open.piece_bytes() >= context_.options().piece_bytes) {
    why = absl::StrCat("the large transactions in group ",
                       context_.group().value(),
                       " exceed its leader's redis.transaction_bytes");
  }
  if (request.mode == PartRequest::Mode::kPrepare && id.piece() == 0 &&
      context_.writes().backlog().IsJammed(context_.turn())) {
    why = absl::StrCat("group ", context_.group().value(), " is overloaded");
  }
  if (!why.empty()) {
    return context_.mail().Tell(
        from, id.home,
        PartReply{.id = id, .status = ReplyStatus::kRejected, .detail = why});
  }
  // Home has sampled its own part with the request. A peek follows a read.
  if (LoadSample* const load = context_.turn().load;
      load != nullptr && id.home != context_.group() &&
      request.mode != PartRequest::Mode::kPeek) {
    load->Observe(context_.group(), part, context_.nanos());
  }
  calls_[id] = call;
  call_bytes_ += call->bytes;
  const auto kept = std::make_shared<PartRequest>(std::move(request));
  context_.WhenCached(kept->prepare.part, call->joins_hashes, /*blind=*/false,
                      [this, call, kept] { Begin(call, std::move(*kept)); });
}

void TransactionParticipant::Begin(const CallPointer& call,
                                   PartRequest request) {
  const kv::TransactionId id = request.prepare.id;
  if (!context_.leads()) return Reply(call, {id, ReplyStatus::kNotLeader});
  constexpr uint64_t kLongestMs =
      TransactionContext::kLongestWaitNanos / kNanosPerMilli;
  const uint64_t now = context_.nanos();
  const uint64_t since =
      now -
      std::min(now, std::min(request.waited_ms, kLongestMs) * kNanosPerMilli);
  const uint64_t deadline =
      now + std::min(request.timeout_ms, kLongestMs) * kNanosPerMilli;
  call->deadline_nanos = deadline;
  if (request.mode != PartRequest::Mode::kPrepare)
    return Read(call, std::move(request), since, deadline);
  call->part = std::make_unique<kv::Prepared>(std::move(request.prepare));
  // A commit takes the place of its reservation, at the front of the queue.
  const kv::Age age = call->part->age;
  const bool reserved = IsAgeOfHolder(age);
  context_.Claim(
      {.keys = ClaimedKeys(call->part->part, request.after_conflict),
       .age = request.holds_intents ? std::optional(call->part->age)
                                    : std::nullopt,
       .reserves = call->part.get(),
       .since_nanos = reserved ? 0 : since,
       .deadline_nanos = deadline,
       .bytes = call->bytes,
       .done = [this, call](LockQueue::Outcome outcome, std::string text) {
         OnClaimed(call, outcome, std::move(text));
       }});
  if (reserved && id.piece() == 0) {
    reservations_.Release(age);
  }
}

void TransactionParticipant::Read(const CallPointer& call, PartRequest request,
                                  uint64_t since, uint64_t deadline) {
  const kv::TransactionId id = request.prepare.id;
  const auto part =
      std::make_shared<kv::Transaction>(std::move(request.prepare.part));
  PartReader::Read confirmed{
      .part = part,
      .time = {.joins_hashes = request.joins_hashes},
      .since_nanos = since,
      .deadline_nanos = deadline,
      .done = [this, call, id](kv::Result result, const kv::PartRead& read) {
        if (result.ok()) kv::AppendPartOutcome(read.outcome, &result.value);
        PartReply reply = ReplyFor(id, std::move(result));
        reply.digest = read.digest;
        Reply(call, std::move(reply));
      }};
  if (request.mode == PartRequest::Mode::kRead)
    return reader_.Start(std::move(confirmed));
  reader_.Peek(part, [this, call, id, mode = request.mode,
                      confirmed =
                          std::move(confirmed)](uint64_t digest) mutable {
    PartReply reply{.id = id, .status = ReplyStatus::kPeeked, .digest = digest};
    if (mode == PartRequest::Mode::kPeek || context_.stopped())
      return Reply(call, std::move(reply));
    context_.mail().Tell(call->from, id.home, std::move(reply));
    reader_.Start(std::move(confirmed));
  });
}

void TransactionParticipant::OnClaimed(const CallPointer& call,
                                       LockQueue::Outcome outcome,
                                       std::string why) {
  const kv::Prepared& part = *call->part;
  if (outcome != LockQueue::Outcome::kGranted) {
    const ReplyStatus status =
        outcome == LockQueue::Outcome::kConflict    ? ReplyStatus::kConflict
        : outcome == LockQueue::Outcome::kCancelled ? ReplyStatus::kRetry
                                                    : ReplyStatus::kRejected;
    return Reply(call,
                 {.id = part.id, .status = status, .detail = std::move(why)});
  }
  // Through the same path as any result, so that the queue is not re-entered.
  auto done = [this, call](kv::Result result) {
    const raft::Index index(result.ok() ? result.version : 0);
    PartReply reply = ReplyFor(call->part->id, std::move(result));
    reply.prepared = index;
    Reply(call, std::move(reply));
    context_.locks().Unreserve(call->part.get());
  };
  if (context_.IsOutdated(part.part)) {
    return context_.Defer({}, [this, call](const kv::Result& /*empty*/) {
      Reply(call, {call->part->id, ReplyStatus::kOutdated});
      context_.locks().Unreserve(call->part.get());
    });
  }
  if (call->aborted || !context_.leads() ||
      context_.fences().Concern(part.keys)) {
    return context_.Defer(
        kv::Failure(kv::Code::kUnavailable, "a key's slot is moving"),
        std::move(done));
  }
  call->proposed = true;
  Operation entry;
  entry.action = kv::Action::kControl;
  entry.value = kv::EncodeControl(static_cast<const kv::Prepare&>(part));
  entry.weight = static_cast<uint32_t>(part.keys.size());
  entry.adds_data = call->adds_data;
  entry.joins_hashes = call->joins_hashes;
  entry.deadline_nanos = call->deadline_nanos;
  context_.Propose(std::move(entry), std::move(done));
}

void TransactionParticipant::Reply(const CallPointer& call, PartReply reply) {
  const kv::TransactionId id = reply.id;
  calls_.erase(id);
  call_bytes_ -= call->bytes;
  context_.mail().Tell(call->from, id.home, std::move(reply));
}

void TransactionParticipant::OnFinish(raft::NodeId from,
                                      const kv::Finish& finish) {
  const kv::OpenTransactions::PreparedByIndex& prepared =
      context_.open().prepared();
  if (!finish.prepared) {
    // If it is prepared already, home has been told its index, or will be
    // asked.
    const auto call = calls_.find(finish.id);
    if (call != calls_.end()) call->second->aborted = true;
    return;
  }
  const auto found = prepared.find(finish.prepared);
  if (found != prepared.end() &&
      found->second->id.whole() == finish.id.whole()) {
    return Finish(finish, finish.branch ? from : raft::NodeId());
  }
  if (KV739_PLANTED(X5_late_prepare_finished_again)) {
    for (const auto& [index, part] : prepared) {
      if (part->id == finish.id)
        return Finish({finish.id, index, finish.branch}, from);
    }
  }
  if (finish.branch && context_.machine().applied().index >= finish.prepared) {
    context_.mail().Tell(from, finish.id.home, Finished{finish.id});
  }
}

void TransactionParticipant::Finish(const kv::Finish& finish,
                                    raft::NodeId confirm_to) {
  if (!finishing_.insert(finish.prepared).second) return;
  std::shared_ptr<const kv::Prepared> part =
      context_.open().prepared().at(finish.prepared);
  const auto weight = static_cast<uint32_t>(part->keys.size());
  context_.Propose(finish, weight,
                   [this, confirm_to, id = finish.id,
                    part = std::move(part)](const kv::Result& result) {
                     finishing_.erase(part->index);
                     if (!result.ok()) return;
                     if (confirm_to) {
                       context_.mail().Tell(confirm_to, id.home, Finished{id});
                     }
                     context_.locks().OnReleased(part->keys);
                   });
}

void TransactionParticipant::Sweep() {
  swept_nanos_ = context_.nanos();
  for (const auto& [id, call] : calls_) {
    context_.mail().Tell(call->from, id.home,
                         PartReply{id, ReplyStatus::kWaiting});
  }
  std::map<raft::Index, uint64_t> seen;
  for (const auto& [index, part] : context_.open().prepared()) {
    const auto before = seen_nanos_.find(index);
    const bool is_new = before == seen_nanos_.end();
    seen.emplace_hint(seen.end(), index,
                      is_new ? swept_nanos_ : before->second);
    if (is_new || finishing_.contains(index)) continue;
    // A group is closed only when it has no decisions.
    if (context_.mail().IsClosed(part->id.home) ||
        (KV739_PLANTED(X4_intent_ends_by_time) && IsStuck(*part))) {
      Finish({part->id, index}, {});
    } else {
      context_.mail().Ask(part->id.home, OutcomeInquiry{part->id, index});
    }
  }
  seen_nanos_ = std::move(seen);
}

void TransactionParticipant::Reset() { seen_nanos_.clear(); }

bool TransactionParticipant::IsStuck(const kv::Prepared& prepared) const {
  const auto seen = seen_nanos_.find(prepared.index);
  return seen != seen_nanos_.end() &&
         swept_nanos_ - seen->second >= kStuckNanos;
}

bool TransactionParticipant::IsPreparing(const std::vector<kv::Slot>& slots,
                                         kv::SlotFunction function) const {
  for (const auto& [id, call] : calls_) {
    if (!call->proposed) continue;
    for (const kv::KeyUse& use : call->part->keys) {
      if (absl::c_binary_search(slots, kv::SlotOf(function, use.key)))
        return true;
    }
  }
  return false;
}

std::optional<OldestIntent> TransactionParticipant::Oldest() const {
  const kv::OpenTransactions::PreparedByIndex& prepared =
      context_.open().prepared();
  if (prepared.empty()) return std::nullopt;
  const kv::Prepared& part = *prepared.begin()->second;
  const auto seen = seen_nanos_.find(part.index);
  if (seen == seen_nanos_.end() || part.keys.empty()) return std::nullopt;
  uint64_t keys = 0;
  for (const auto& [index, other] : prepared) {
    if (index == part.index ||
        (other->id.home == part.id.home && IsStuck(*other))) {
      keys += other->keys.size();
    }
  }
  return OldestIntent{(swept_nanos_ - seen->second) / kNanosPerMilli,
                      part.id.home, std::string(part.keys.front().key), keys};
}

}  // namespace kv739::server
