#include "kv/store/rocks_errors.h"

#include <rocksdb/db.h>

#include <chrono>
#include <utility>

#include "kv/store/rocks_support.h"

namespace kv739::kv {
namespace {

constexpr auto kTryInterval = std::chrono::milliseconds(500);
// Beside what the memtables hold: filters, indexes and a manifest.
constexpr uint64_t kSmallFilesBytes = 1 << 20;

}  // namespace

void RocksErrors::Start(rocksdb::DB* db) {
  db_ = db;
  thread_ = std::thread([this] { Run(); });
}

void RocksErrors::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  if (thread_.joinable()) thread_.join();
}

absl::Status RocksErrors::error() const {
  if (!failed_.load(std::memory_order_acquire)) return absl::OkStatus();
  const std::lock_guard lock(mutex_);
  return error_;
}

void RocksErrors::Set(absl::Status status, bool full) {
  {
    const std::lock_guard lock(mutex_);
    error_ = std::move(status);
    full_ = full;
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
  Set(ToStatus(*status), status->IsNoSpace());
}

void RocksErrors::OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason,
                                       rocksdb::Status, bool* auto_recovery) {
  *auto_recovery = false;  // Run() does it
}

void RocksErrors::OnErrorRecoveryEnd(
    const rocksdb::BackgroundErrorRecoveryInfo& info) {
  if (!info.new_bg_error.ok()) {
    Set(ToStatus(info.new_bg_error), info.new_bg_error.IsNoSpace());
    return;
  }
  Set(absl::AbortedError("the disk has recovered; the store must be reopened"),
      false);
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
    wake_.wait(lock, [&] {
      return compactions_ != seen || !error_.ok() || stopping_;
    });
    if (!error_.ok() || stopping_) return;
  }
}

void RocksErrors::Run() {
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [this] { return stopping_ || full_; });
    if (wake_.wait_for(lock, kTryInterval, [this] { return stopping_; }))
      return;
    lock.unlock();
    TryToResume();
    lock.lock();
  }
}

void RocksErrors::TryToResume() {
  uint64_t held = 0;
  uint64_t free = 0;
  db_->GetIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &held);
  // Where a quota is used up, or nobody knows, trying is all that tells.
  if (db_->GetEnv()->GetFreeSpace(db_->GetName(), &free).ok() &&
      free < held + kSmallFilesBytes + room_to_open_) {
    return;
  }
  // OnErrorRecoveryEnd() hears of a success.
  db_->Resume().PermitUncheckedError();
}

}  // namespace kv739::kv
