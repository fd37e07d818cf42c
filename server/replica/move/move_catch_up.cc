#include "server/replica/move/move_catch_up.h"

#include <algorithm>

#include "raft/planted.h"

namespace kv739::server {

void MoveCatchUp::Begin(uint64_t now) {
  if (allowed_ticks_ == 0) StartRound(now, now - started_at_);
}

void MoveCatchUp::Behind(const kv::SlotPage& page, uint64_t bytes,
                         uint64_t now) {
  bytes_ += bytes + page.records.size() * kv::kSlotRecordOverhead;
  records_ += page.records.size();
  if (!last_version_) last_version_ = page.last_version;
  const bool complete =
      page.done || kv::VersionOfChangeCursor(page.cursor) >= *last_version_;
  if (!slow_ && now - started_at_ >= allowed_ticks_) {
    slow_ = true;
    if (!KV739_PLANTED(H9_writers_are_never_slowed)) Tighten(now);
  }
  // The shortest rounds must end the backlog, not just shrink it.
  if (complete && (slow_ || allowed_ticks_ > min_round_ticks_)) {
    StartRound(now, now - started_at_);
  }
}

void MoveCatchUp::Reset(uint64_t now) {
  limit_ = WriteLimit();
  if (allowed_ticks_ != 0) StartRound(now, 0);
}

void MoveCatchUp::StartRound(uint64_t now, uint64_t previous_ticks) {
  started_at_ = now;
  allowed_ticks_ = std::max(min_round_ticks_, previous_ticks * 3 / 4);
  last_version_.reset();
  bytes_ = records_ = 0;
  slow_ = false;
}

void MoveCatchUp::Tighten(uint64_t now) {
  uint64_t rate = bytes_ * 1000 / ((now - started_at_) * tick_ms_);
  if (limit_.bytes_per_second > 0) {
    rate = std::min(rate, limit_.bytes_per_second);
  }
  limit_.bytes_per_second = std::max(rate / 2, kMinBytesPerSecond);
  if (records_ > 0) limit_.append_bytes = bytes_ / records_;
}

}  // namespace kv739::server
