#include "client/backup/chain_check.h"

namespace kv739::backup {

absl::Status ChainCheck::Advance() {
  const absl::StatusOr<bool> counted = collector_.Advance();
  if (absl::IsUnavailable(counted.status())) {
    count_failure_ = counted.status();
    return absl::OkStatus();
  }
  if (!counted.ok()) return counted.status();
  counted_ = *counted;
  if (state_ != nullptr) return ReadSome();
  if (reading_ && !counted_) {
    cluster_.environment().OnProgress({.phase = Progress::Phase::kCounting});
  }
  return absl::OkStatus();
}

absl::Status ChainCheck::ReadSome() {
  constexpr uint64_t kKeysOfStep = 16384;
  constexpr uint64_t kBytesOfStep = 4 << 20;
  const absl::StatusOr<bool> prepared = state_->Prepare();
  if (!prepared.ok() || !*prepared) return prepared.status();
  const uint64_t end = bytes_ + kBytesOfStep;
  uint64_t slot = 0;
  for (uint64_t keys = 0; keys < kKeysOfStep && bytes_ < end; ++keys) {
    const absl::StatusOr<const Record*> next = state_->Next();
    if (!next.ok()) return next.status();
    const Record* const record = *next;
    slot = record != nullptr ? record->slot : kv::kSlotCount;
    if (record == nullptr) {
      state_.reset();
      break;
    }
    of_files_.Add(record->key, *record);
    bytes_ += record->key.size() + record->value.size();
  }
  cluster_.environment().OnProgress({Progress::Phase::kVerifying, slot,
                                     kv::kSlotCount, of_files_.all.keys,
                                     bytes_});
  return absl::OkStatus();
}

}  // namespace kv739::backup
