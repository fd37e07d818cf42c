#include "server/request/result_queue.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kv/base/invariant.h"

namespace kv739::server {
namespace {

// A result without its value.
constexpr uint64_t kResultOverhead = 64;
// A read is easily done again, a write is not: its old value may wait in so
// many times the room.
constexpr uint64_t kWriteRoom = 4;
// A queue with less does not count towards the total, and is not limited by it.
constexpr uint64_t kExemptBytes = 256 << 10;

uint64_t CountedOf(uint64_t bytes) { return bytes < kExemptBytes ? 0 : bytes; }

bool ChangedNothing(const kv::Result& reply) {
  return reply.label.IsRead() ||
         (reply.label.IsConditional() && !reply.swapped);
}

uint64_t RoomFactor(const kv::Result& reply) {
  return ChangedNothing(reply) ? 1 : kWriteRoom;
}

}  // namespace

bool TotalHasRoomFor(const StreamLimits& limits, const kv::Result& reply) {
  return limits.total_bytes->load(std::memory_order_relaxed) +
             reply.data_bytes() <=
         limits.max_total_bytes * RoomFactor(reply);
}

void DropResult(kv::Result* reply) {
  reply->code =
      ChangedNothing(*reply) ? kv::Code::kOverloaded : kv::Code::kUnknown;
  reply->message =
      "too many results wait for their clients to read them; read faster, or "
      "send fewer large requests at once";
  std::string().swap(reply->value);
  reply->page = nullptr;
  reply->transaction = nullptr;
}

uint32_t ResultQueue::Admit(uint32_t count) {
  const uint32_t held = unanswered_ + waiting_results_;
  const uint32_t room =
      held < limits_.max_operations ? limits_.max_operations - held : 0;
  const uint32_t admitted = std::min(room, count);
  unanswered_ += admitted;
  return admitted;
}

void ResultQueue::Answer(kv::Result* reply) {
  KV739_KV_CHECK(unanswered_ > 0, "more results than requests");
  --unanswered_;
  Add(reply);
}

bool ResultQueue::HasRoomFor(const kv::Result& reply) const {
  const uint64_t data = reply.data_bytes();
  if (data == 0) return true;
  if (reply.label.action == kv::Action::kWatch &&
      !limits_.events->HasRoomFor(data)) {
    return false;
  }
  if (waiting_bytes_ + data > limits_.max_waiting_bytes * RoomFactor(reply))
    return false;
  return waiting_bytes_ < kExemptBytes || TotalHasRoomFor(limits_, reply);
}

void ResultQueue::SetWaitingBytes(uint64_t bytes) {
  // Wraps around when it shrinks.
  const uint64_t change = CountedOf(bytes) - CountedOf(waiting_bytes_);
  if (change != 0) {
    limits_.total_bytes->fetch_add(change, std::memory_order_relaxed);
  }
  waiting_bytes_ = bytes;
}

void ResultQueue::ReleaseEvents(uint64_t bytes) {
  if (bytes == 0) return;
  limits_.events->used -= bytes;
  event_bytes_ -= bytes;
  taken_event_bytes_ = 0;
}

void ResultQueue::Add(kv::Result* reply) {
  if (broken_) return;
  if (reply->code == kv::Code::kOk && !HasRoomFor(*reply)) {
    DropResult(reply);
  }
  const uint64_t bytes =
      kResultOverhead + reply->data_bytes() + reply->message.size();
  const bool large = bytes >= kv::kLargeValueBytes;
  auto& waiting = large ? large_ : small_;
  const uint64_t most = std::min(limits_.max_message_bytes,
                                 large ? kLargeResultsBytes : UINT64_MAX);
  if (waiting.empty() || waiting.back()->bytes + bytes > most) {
    waiting.push_back(spare_ != nullptr ? std::move(spare_)
                                        : std::make_unique<Batch>());
  }
  Batch* const batch = waiting.back().get();
  if (reply->label.action == kv::Action::kWatch) {
    const uint64_t charged = limits_.events->Charge(reply->data_bytes());
    batch->event_bytes += charged;
    event_bytes_ += charged;
  }
  batch->replies.push_back(std::move(*reply));
  batch->bytes += bytes;
  SetWaitingBytes(waiting_bytes_ + bytes);
  ++waiting_results_;
}

std::unique_ptr<ResultQueue::Batch> ResultQueue::Take() {
  ReleaseEvents(taken_event_bytes_);
  if (broken_ || waiting_results_ == 0) return nullptr;
  const bool large = small_.empty() || (large_is_next_ && !large_.empty());
  large_is_next_ = !large;
  auto& waiting = large ? large_ : small_;
  std::unique_ptr<Batch> batch = std::move(waiting.front());
  waiting.pop_front();
  taken_event_bytes_ = std::exchange(batch->event_bytes, 0);
  SetWaitingBytes(waiting_bytes_ - batch->bytes);
  waiting_results_ -= static_cast<uint32_t>(batch->replies.size());
  // One atomic operation for all that succeeded.
  uint64_t succeeded = batch->replies.size();
  for (const kv::Result& reply : batch->replies) {
    if (reply.ok()) continue;
    --succeeded;
    counts_->Add(front_end_, reply.code);
  }
  counts_->Add(front_end_, kv::Code::kOk, succeeded);
  return batch;
}

void ResultQueue::Recycle(std::unique_ptr<Batch> batch) {
  if (spare_ != nullptr || batch->replies.size() > size_t{kMaxKeptOperations}) {
    return;
  }
  batch->replies.clear();
  batch->bytes = 0;
  spare_ = std::move(batch);
}

void ResultQueue::Break() {
  broken_ = true;
  ReleaseEvents(event_bytes_);
  small_.clear();
  large_.clear();
  SetWaitingBytes(0);
  waiting_results_ = 0;
}

}  // namespace kv739::server
