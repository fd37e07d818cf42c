// How requests end: the answers of a replica.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "raft/planted.h"
#include "server/log/slow_log.h"
#include "server/replica/replica.h"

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
      reply.session_full = true;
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

}  // namespace

void Turn::Answer(Operation& operation, kv::Result reply) {
  KV739_KV_CHECK(operation.sink != nullptr, "a request is answered twice");
  reply.tag = operation.tag;
  if (operation.IsOwn()) [[unlikely]] {
    return std::exchange(operation.sink, nullptr)->Deliver(std::move(reply));
  }
  reply.label = kv::Label::Of(operation);
  if (reply.code == kv::Code::kWrongGroup && reply.map_epoch == 0) {
    reply.map_epoch = map_epoch;
  }
  const size_t kind = reply.label.index();
  ++stats->replies[kind][static_cast<int>(reply.code)];
  if (now_nanos > operation.start_nanos) {
    stats->latency_us[kind].Observe((now_nanos - operation.start_nanos) / 1000);
  }
  if (slow_log != nullptr) {
    slow_log->Observe(operation, reply, std::max(now_nanos, read_nanos));
  }
  replies.emplace_back(std::move(operation.sink), std::move(reply));
}

// What an answer needs of the oldest proposal.
Operation Replica::TakePending() {
  Pending pending = std::move(pending_.front());
  pending_.pop_front();
  if (!KV739_PLANTED(V1_large_window_never_reopens)) {
    large_writes_.Answered(pending.paced_bytes);
  }
  Operation operation;
  operation.action = pending.label.action;
  if (pending.label.variant) operation.options.Set(kv::Option::kIfVersion);
  operation.tag = pending.tag;
  operation.start_nanos = pending.start_nanos;
  operation.deadline_nanos = pending.deadline_nanos;
  operation.session = pending.of_session ? 1 : 0;  // which one is forgotten
  operation.sink = std::move(pending.sink);
  operation.group = group_;
  operation.key = std::move(pending.key);
  operation.proposed_bytes = pending.value_bytes;
  operation.timeline = pending.timeline;
  return operation;
}

void Replica::EnterPhase(Phase phase, raft::Index last, raft::Index* reached,
                         uint64_t now_nanos) {
  if (pending_.empty() || last <= *reached) return;
  auto write = std::partition_point(
      pending_.begin(), pending_.end(),
      [reached](const Pending& p) { return p.position.index <= *reached; });
  for (; write != pending_.end() && write->position.index <= last; ++write) {
    write->timeline.Enter(phase,
                          now_nanos - std::min(now_nanos, write->start_nanos));
  }
  *reached = last;
}

void Replica::AnswerApplied(const raft::Entry& entry, kv::ApplyResult result,
                            Turn& turn) {
  if (pending_.empty() || pending_.front().position.index > entry.index) {
    return;
  }
  const raft::LogPosition proposed = pending_.front().position;
  Operation operation = TakePending();
  if (proposed != raft::LogPosition{entry.term, entry.index}) {
    // Replaced by another leader's entry: it has not and will not happen.
    turn.Answer(operation, NotLeader(operation));
    return;
  }
  if (result.code == kv::ApplyCode::kBusy && !operation.IsOwn()) {
    // The request itself was not kept, but the entry has all of it.
    const kv::Command command = *kv::DecodeCommand(*entry.data);
    static_cast<kv::Request&>(operation) = kv::RequestOf(command);
    operation.group = group_;
    operation.session_caller = command.caller.value_or(kv::SessionCaller());
    return Blocked(std::move(operation));
  }
  const bool is_transaction = operation.action == kv::Action::kTransaction ||
                              operation.action == kv::Action::kDecide;
  kv::Result reply = is_transaction && result.code == kv::ApplyCode::kOk
                         ? kv::ResultOfTransaction(std::move(result.old_value))
                         : ReplyOf(std::move(result), operation.IsConditional(),
                                   operation.session != 0);
  reply.group = group_;
  reply.map_epoch = maps_->epoch();
  turn.Answer(operation, std::move(reply));
}

void Replica::FailPending(Turn& turn) {
  if (!pending_.empty()) FailPendingTo(pending_.back().position.index, turn);
}

void Replica::FailPendingTo(raft::Index index, Turn& turn) {
  while (!pending_.empty() && pending_.front().position.index <= index) {
    Operation operation = TakePending();
    Refuse(operation,
           KV739_PLANTED(K4_failed_but_perhaps_done) ? kv::Code::kUnavailable
                                                     : kv::Code::kUnknown,
           "leadership changed while the write was in flight", turn);
  }
}

void Replica::RefuseAll(std::vector<Operation> operations,
                        const std::string& why, Turn& turn) {
  for (Operation& operation : operations) {
    Refuse(operation, kv::Code::kUnavailable, why, turn);
  }
}

void Replica::RefuseReads(const std::string& why, Turn& turn) {
  RefuseAll(requested_reads_.Take(), why, turn);
  for (auto& [id, reads] : unconfirmed_) RefuseAll(std::move(reads), why, turn);
  unconfirmed_.clear();
  for (auto& [index, reads] : confirmed_) {
    RefuseAll(std::move(reads), why, turn);
  }
  confirmed_.clear();
}

kv::Result Replica::Refusal(const Operation& operation, kv::Code code,
                            std::string message) const {
  kv::Result reply = operation.Rejection(code, std::move(message));
  reply.group = group_;
  reply.map_epoch = maps_->epoch();
  return reply;
}

kv::Result Replica::NotLeader(const Operation& operation) const {
  const std::shared_ptr<const kv::ClusterMap> map = maps_->Get();
  const kv::NodeInfo* leader =
      core_->IsLeader() ? nullptr : map->FindNode(core_->leader());
  if (leader == nullptr) {
    return Refusal(
        operation, kv::Code::kNotLeader,
        absl::StrCat("group ", group_.value(), " has no known leader"));
  }
  std::string address = leader->address.ToString();
  kv::Result reply = Refusal(
      operation, kv::Code::kNotLeader,
      absl::StrCat("the leader of group ", group_.value(), " is ", address));
  reply.leader = std::move(address);
  return reply;
}

}  // namespace kv739::server
