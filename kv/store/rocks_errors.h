// What keeps RocksDB from working in the background.
//
// - A compaction that finds no room is no such error: writes and reads go on,
//   and RocksDB tries it again after a second (kv/store/compaction_room.h).
// - Other writes wait for space (kv/store/rocks_file_system.h). A failed sync
//   stops the store until it is reopened: RocksDB 7.8 goes on
//   believing that it is stopped after it has recovered.
#ifndef KV739_KV_ROCKS_ERRORS_H_
#define KV739_KV_ROCKS_ERRORS_H_

#include <rocksdb/listener.h>

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "kv/store/compaction_room.h"

namespace kv739::kv {

// RocksDB calls it from its own threads; all others may, too.
class RocksErrors : public rocksdb::EventListener {
 public:
  explicit RocksErrors(std::shared_ptr<CompactionRoom> room)
      : room_(std::move(room)) {}

  // Until a compaction has made `behind` false, or there is an error.
  void WaitForCompactions(absl::FunctionRef<bool()> behind);

  // Wakes that call after a compaction that RocksDB does not report.
  void CountCompaction();
  uint64_t compactions() const;  // that have ended

  // ABORTED: the disk works again, and the store must be opened anew.
  absl::Status error() const;
  void Set(absl::Status status);

  void OnBackgroundError(rocksdb::BackgroundErrorReason reason,
                         rocksdb::Status* status) override;
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason reason,
                            rocksdb::Status status,
                            bool* auto_recovery) override;
  void OnErrorRecoveryEnd(
      const rocksdb::BackgroundErrorRecoveryInfo& info) override;
  void OnCompactionBegin(rocksdb::DB* db,
                         const rocksdb::CompactionJobInfo& info) override;
  void OnCompactionCompleted(rocksdb::DB* db,
                             const rocksdb::CompactionJobInfo& info) override;

 private:
  const std::shared_ptr<CompactionRoom> room_;
  std::atomic<bool> failed_{false};  // spares Apply the lock
  mutable std::mutex mutex_;         // guards what follows
  std::condition_variable wake_;
  absl::Status error_;
  uint64_t compactions_ = 0;  // that have ended
};

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_ERRORS_H_
