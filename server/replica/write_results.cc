// How the writes of a WriteQueue end.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/format/write_batch.h"
#include "kv/request/frames.h"
#include "kv/request/roots.h"
#include "kv/request/transaction.h"
#include "raft/planted.h"
#include "server/replica/write_queue.h"

namespace kv739::server {
namespace {

kv::Result ReplyOf(kv::ApplyResult result, bool conditional, bool of_session) {
  kv::Result reply;
  reply.found = result.existed;
  reply.version = result.version;
  reply.session = result.session;
  reply.value = std::move(result.old_value);
  reply.type = result.type;
  if (const std::optional<kv::Code> code = kv::RejectionOf(result.code)) {
    return kv::Failure(
        *code,
        kv::DescribeRejection(
            *code, reply.found ? std::optional<absl::string_view>(reply.value)
                               : std::nullopt));
  }
  switch (result.code) {
    case kv::ApplyCode::kOk:
      reply.swapped = conditional;
      break;
    case kv::ApplyCode::kCompareFailed:
    case kv::ApplyCode::kFirstRejection:  // not a code itself
      break;
    case kv::ApplyCode::kValueTooLarge:
      reply.code = kv::Code::kValueTooLarge;
      reply.message = kv::DescribeRejection(reply.code, std::nullopt);
      break;
    case kv::ApplyCode::kSessionUnknown:
      reply.code = kv::Code::kSessionUnknown;
      reply.message =
          "the session has expired, was never opened, or belongs to another "
          "caller; open a new one";
      break;
    case kv::ApplyCode::kSequenceStale:
      reply.code = kv::Code::kSequenceRefused;
      reply.message = "the sequence is below the session's floor";
      break;
    case kv::ApplyCode::kSequenceReused:
      reply.code = kv::Code::kSequenceRefused;
      reply.message =
          "the sequence was used for another write; a retry must name the same "
          "key, and a new write needs a new sequence";
      break;
    case kv::ApplyCode::kRefused:
      reply.code = kv::Code::kRefused;
      reply.message = std::exchange(reply.value, "");
      break;
    case kv::ApplyCode::kSessionWindow:
      reply.code = kv::Code::kSequenceRefused;
      reply.subcode = kv::Subcode::kSessionFull;
      reply.message = absl::StrCat(
          "the session is full: the sequence is more than ", kv::kSessionWindow,
          " above the floor, or its unacknowledged answers hold ",
          kv::kMaxBytesOfSession >> 20, " MiB of old values; raise the floor");
      break;
    case kv::ApplyCode::kBusy:
      reply.code = kv::Code::kRefused;
      reply.message = "a key has an intent";
      break;
    case kv::ApplyCode::kNotOwned:
      reply.code = kv::Code::kWrongGroup;
      reply.message = kSlotNotHere;
      reply.settled = of_session;
      break;
  }
  return reply;
}

// Each write counts in the metrics as if it had come alone.
kv::Result ReplyOfBatch(absl::string_view answers, LoopStats* stats) {
  kv::Result all;
  all.value.reserve(answers.size());
  for (kv::Reader in(answers); !in.done();) {
    kv::BatchAnswer answer;
    // An answer without a fingerprint may be that of another write.
    if (!kv::ReadBatchAnswer(&in, &answer)) {
      return ReplyOf({.code = kv::ApplyCode::kSequenceReused}, false, true);
    }
    kv::Result reply = ReplyOf(std::move(answer.result), answer.label.variant,
                               /*of_session=*/true);
    if (kv::MayHaveRoots(reply)) kv::HideRoots(/*of_read=*/false, &reply);
    reply.tag = answer.position;
    ++stats->replies[answer.label.index()][static_cast<int>(reply.code)];
    kv::AppendResult(reply, &all.value);
  }
  return all;
}

// An answer that an earlier release has stored can be the root of a large hash.
void JoinHashesOfWrite(const kv::StateReader& machine, const raft::Entry& entry,
                       const Operation& write, bool is_retry,
                       kv::Result* reply) {
  const auto is_root = [](const kv::Item& item) {
    return item.type == kv::ValueType::kLargeHash;
  };
  if (is_root(*reply)) {
    machine.JoinReturned(write.key, !write.IsConditional() || reply->swapped,
                         reply);
  }
  if (write.action != kv::Action::kTransaction ||
      reply->transaction == nullptr ||
      std::ranges::none_of(reply->transaction->results, is_root)) {
    return;
  }
  const kv::Request request = kv::RequestOf(*kv::DecodeCommand(*entry.data));
  const auto& steps =
      request.As<kv::Transaction>()
          ->branches[reply->transaction->succeeded ? kv::kThen : kv::kElse];
  std::vector<kv::StepResult>& results = reply->transaction->results;
  uint64_t bytes = 0;
  for (const kv::Item& item : results) bytes += item.value.size();
  for (size_t n = 0; n < std::min(steps.size(), results.size()); ++n) {
    if (!is_root(results[n])) continue;
    const auto replaces = [&key = steps[n].key](const kv::Step& step) {
      return step.key == key && (step.action == kv::Action::kPut ||
                                 step.action == kv::Action::kDelete);
    };
    kv::Item item = results[n];
    machine.JoinReturned(
        steps[n].key, !is_retry && std::ranges::any_of(steps, replaces), &item);
    bytes = bytes - results[n].value.size() + item.value.size();
    if (bytes > kv::kMaxTransactionResultBytes) return;
    results[n].item() = std::move(item);
  }
}

}  // namespace

// What an answer needs of the oldest proposal.
Operation WriteQueue::TakeInFlight() {
  InFlight pending = std::move(in_flight_.front());
  in_flight_.pop_front();
  if (!KV739_PLANTED(V1_large_window_never_reopens) ||
      pending.share.lane != kv::Pacer::kLarge) {
    backlog_.End(pending.share);
  }
  Operation operation;
  operation.action = pending.label.action;
  if (pending.label.variant) operation.options.Set(kv::Option::kIfVersion);
  operation.tag = pending.tag;
  operation.adds_data = pending.adds_data;
  operation.start_nanos = pending.start_nanos;
  operation.deadline_nanos = pending.deadline_nanos;
  if (!KV739_PLANTED(B7_repeated_write_forgets_its_map)) {
    operation.map_epoch = pending.map_epoch;
  }
  operation.session = pending.session;
  operation.sequence = pending.sequence;
  operation.retries = pending.retries;
  operation.charge = pending.charge;
  operation.sink = std::move(pending.sink);
  operation.group = replica_.group;
  operation.key = std::move(pending.key);
  operation.proposed_bytes = pending.value_bytes;
  operation.timeline = pending.timeline;
  return operation;
}

void WriteQueue::EnterPhase(Phase phase, raft::Index last, raft::Index* reached,
                            uint64_t now_nanos) {
  if (in_flight_.empty() || last <= *reached) return;
  auto write = std::partition_point(
      in_flight_.begin(), in_flight_.end(),
      [reached](const InFlight& p) { return p.position.index <= *reached; });
  for (; write != in_flight_.end() && write->position.index <= last; ++write) {
    write->timeline.Enter(phase,
                          now_nanos - std::min(now_nanos, write->start_nanos));
  }
  *reached = last;
}

void WriteQueue::AnswerApplied(const raft::Entry& entry, kv::ApplyResult result,
                               Turn& turn) {
  if (in_flight_.empty() || in_flight_.front().position.index > entry.index) {
    return;
  }
  const raft::LogPosition proposed = in_flight_.front().position;
  const bool extended = in_flight_.front().extended;
  backlog_.Committed(in_flight_.front().share);
  if (const InFlight& last = in_flight_.front(); last.mark) {
    backlog_.Measure(last.share, *last.mark, last.timeline, turn);
  }
  Operation operation = TakeInFlight();
  if (proposed != raft::LogPosition{entry.term, entry.index}) {
    // Replaced by another leader's entry: it has not and will not happen.
    turn.Answer(operation, replica_.NotLeader(operation));
    return;
  }
  if (result.code == kv::ApplyCode::kBusy && !operation.IsOwn()) {
    // The request itself was not kept, but the entry has all of it.
    const kv::Command command = *kv::DecodeCommand(*entry.data);
    static_cast<kv::Request&>(operation) = kv::RequestOf(command);
    if (extended) operation.extension = kv::Extend();
    operation.group = replica_.group;
    operation.session_caller = command.caller.value_or(kv::SessionCaller());
    return replica_.Block(std::move(operation), turn);
  }
  const bool is_transaction = operation.action == kv::Action::kTransaction ||
                              operation.action == kv::Action::kDecide;
  const bool is_retry = result.duplicate;
  const bool executed = result.code == kv::ApplyCode::kOk;
  kv::Result reply = is_transaction && executed
                         ? kv::ResultOfTransaction(result.old_value)
                     : operation.IsBatch() && executed
                         ? ReplyOfBatch(result.old_value, turn.stats)
                         : ReplyOf(std::move(result), operation.IsConditional(),
                                   operation.session != 0);
  if (!extended) {
    JoinHashesOfWrite(*replica_.machine, entry, operation, is_retry, &reply);
  } else if (kv::MayHaveRoots(reply)) {
    operation.extension = kv::Extend();  // so that it gets them
  }
  reply.group = replica_.group;
  reply.map_epoch = replica_.maps->epoch();
  turn.Answer(operation, std::move(reply));
}

void WriteQueue::FailUpTo(raft::Index index, Turn& turn) {
  while (!in_flight_.empty() && in_flight_.front().position.index <= index) {
    Operation operation = TakeInFlight();
    replica_.Refuse(operation,
                    KV739_PLANTED(K4_failed_but_perhaps_done)
                        ? kv::Code::kUnavailable
                        : kv::Code::kUnknown,
                    "leadership changed while the write was in flight", turn);
  }
}

void WriteQueue::OnPersisted(raft::Index index, const Turn& turn) {
  if (in_flight_.empty()) return;
  // A majority of other servers may have been faster.
  synced_to_ = std::max(synced_to_, committed_to_);
  EnterPhase(Phase::kReplication, index, &synced_to_, turn.now_nanos);
}

// Another leader, or this one again in a later term, decides what becomes of
// the writes in flight; their clients retry in their sessions.
void WriteQueue::OnDeposed(Turn& turn) {
  FailUpTo(raft::Index(UINT64_MAX), turn);
  backlog_.OnDeposed();
  credit_.OnDeposed();
  wait_ = Phase::kQueue;
  synced_to_ = committed_to_ = {};
  expiry_.Expect({});
}

void WriteQueue::RejectWaiting(const std::string& why, Turn& turn) {
  ReleaseFitting(/*all=*/true, turn);
  for (const Operation& write : requested_.waiting()) backlog_.End(write.share);
  replica_.RefuseAll(requested_.Take(), why, turn);
}

}  // namespace kv739::server
