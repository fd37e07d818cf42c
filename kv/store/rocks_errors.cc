#include "kv/store/rocks_errors.h"

#include <utility>

#include "kv/store/rocks_support.h"

namespace kv739::kv {

absl::Status RocksErrors::error() const {
  if (!failed_.load(std::memory_order_acquire)) return absl::OkStatus();
  const std::lock_guard lock(mutex_);
  return error_;
}

void RocksErrors::Set(absl::Status status) {
  {
    const std::lock_guard lock(mutex_);
    error_ = std::move(status);
    failed_.store(!error_.ok(), std::memory_order_release);
  }
  wake_.notify_all();
}

void RocksErrors::OnBackgroundError(rocksdb::BackgroundErrorReason reason,
                                    rocksdb::Status* status) {
  if (reason == rocksdb::BackgroundErrorReason::kCompaction &&
      status->severity() < rocksdb::Status::Severity::kHardError) {
    *status = rocksdb::Status::OK();  // no error for RocksDB either
    return;
  }
  Set(ToStatus(*status));
}

void RocksErrors::OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason,
                                       rocksdb::Status, bool* auto_recovery) {
  *auto_recovery = false;
}

void RocksErrors::OnErrorRecoveryEnd(
    const rocksdb::BackgroundErrorRecoveryInfo& info) {
  Set(info.new_bg_error.ok()
          ? absl::AbortedError(
                "the disk has recovered; the store must be reopened")
          : ToStatus(info.new_bg_error));
}

void RocksErrors::OnCompactionBegin(rocksdb::DB*,
                                    const rocksdb::CompactionJobInfo&) {
  room_->Begin();
}

void RocksErrors::OnCompactionCompleted(
    rocksdb::DB*, const rocksdb::CompactionJobInfo& info) {
  using Outcome = CompactionRoom::Outcome;
  room_->End(info.status.ok()          ? Outcome::kDone
             : info.status.IsNoSpace() ? Outcome::kNoRoom
                                       : Outcome::kOther);
  CountCompaction();
}

void RocksErrors::CountCompaction() {
  {
    const std::lock_guard lock(mutex_);
    ++compactions_;
  }
  wake_.notify_all();
}

uint64_t RocksErrors::compactions() const {
  const std::lock_guard lock(mutex_);
  return compactions_;
}

void RocksErrors::WaitForCompactions(absl::FunctionRef<bool()> behind) {
  while (true) {
    const uint64_t seen = compactions();
    if (!behind()) return;
    std::unique_lock lock(mutex_);
    wake_.wait(lock, [&] { return compactions_ != seen || !error_.ok(); });
    if (!error_.ok()) return;
  }
}

}  // namespace kv739::kv
