#include "server/replica/retry_table.h"

#include <string>

#include "kv/base/checksum.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::server {
namespace {

constexpr char kFirstAttemptRuns[] =
    "an earlier attempt of this write was in progress; retry";

// As in a session, a retry must name the same key and kind of write.
uint64_t RetryFingerprint(const Operation& write) {
  const uint64_t kind = (uint64_t{write.options.mask()} << 8) +
                        static_cast<uint64_t>(write.action);
  return kv::ChecksumOf(write.key) + (kind << 24) + write.group.value();
}

}  // namespace

RetryTable::FirstAttempt& RetryTable::SlotOf(Id id) {
  constexpr uint64_t kStride = 1265;  // spreads consecutive sessions evenly
  return slots_[(id.first * kStride + id.second) % kSlots];
}

RetryTable::FirstAttempt& RetryTable::Find(Id id) {
  FirstAttempt& slot = SlotOf(id);
  const bool is_free = slot.id.first == 0;
  if (slot.id == id ||
      (is_free && (others_.empty() || !others_.contains(id)))) {
    return slot;
  }
  return others_[id];
}

bool RetryTable::Join(Operation* write, Turn& turn) {
  if (write->session == 0 || KV739_PLANTED(V5_retry_is_proposed_again) ||
      KV739_PLANTED(V6_retries_multiply_the_backlog)) {
    return false;
  }
  const uint64_t fingerprint = RetryFingerprint(*write);
  const Id id = {write->session, write->sequence};
  FirstAttempt& first = Find(id);
  if (first.id != id) [[likely]] {
    first.id = id;
    first.fingerprint = fingerprint;
    first.floor = write->floor;
    first.caller = write->session_caller;
    first.body = write->body;
    write->retries = this;
    return false;
  }
  // The log rejects what only claims to be a retry.
  if (fingerprint != first.fingerprint ||
      write->session_caller != first.caller ||
      (first.body != nullptr && write->payload() != first.body->encoded)) {
    return false;
  }
  KV739_PROBE(server_retry_joins_its_first_attempt);
  if (first.copies.size() >= kMaxCopies) {
    turn.Reject(*write, kv::Code::kOverloaded, kFirstAttemptRuns);
    return true;
  }
  std::string().swap(write->value);
  write->body = first.body;
  first.copies.push_back(std::move(*write));
  return true;
}

void RetryTable::OnAnswer(const Operation& write, const kv::Result& result,
                          Turn& turn) {
  const Id id = {write.session, write.sequence};
  FirstAttempt& first = Find(id);
  for (Operation& copy : first.copies) {
    // A session that is full at one floor may have room at another.
    if (result.code == kv::Code::kSequenceRefused &&
        copy.floor != first.floor) {
      turn.Reject(copy, kv::Code::kOverloaded, kFirstAttemptRuns);
      continue;
    }
    kv::Result own = result;
    if (own.transaction != nullptr) {  // front ends move its values away
      own.transaction =
          std::make_shared<kv::TransactionResult>(*own.transaction);
    }
    turn.Answer(copy, std::move(own));
  }
  first.id = {};
  first.body = nullptr;
  if (!first.copies.empty()) first.copies = std::vector<Operation>();
  if (&first != &SlotOf(id)) others_.erase(id);
}

}  // namespace kv739::server
