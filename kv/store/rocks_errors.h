// What keeps RocksDB from working in the background, and the way back.
//
// - A compaction that finds no room is no such error: writes and reads go on,
//   and RocksDB tries it again after a second (kv/store/compaction_room.h).
// - Where something else finds no room, nothing is written until there is as
//   much as the memtables hold and a new start needs. RocksDB's own look at the
//   disk comes every five seconds and asks for more than that.
// - After that, RocksDB 7.8 goes on believing that it is stopped: flushes are
//   not waited for, and ingestions not refused but made with file number 0.
#ifndef KV739_KV_ROCKS_ERRORS_H_
#define KV739_KV_ROCKS_ERRORS_H_

#include <rocksdb/listener.h>

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "kv/store/compaction_room.h"

namespace rocksdb {
class DB;
}

namespace kv739::kv {

// RocksDB calls it from its own threads; all others may, too.
class RocksErrors : public rocksdb::EventListener {
 public:
  RocksErrors(std::shared_ptr<CompactionRoom> room, uint64_t room_to_open)
      : room_(std::move(room)), room_to_open_(room_to_open) {}
  ~RocksErrors() override { Stop(); }

  // From when `db` is open until it is closed.
  void Start(rocksdb::DB* db);
  void Stop();

  // Until a compaction has made `behind` false, or there is an error.
  void WaitForCompactions(absl::FunctionRef<bool()> behind);

  // Wakes that call after a compaction that RocksDB does not report.
  void CountCompaction();
  uint64_t compactions() const;  // that have ended

  // ABORTED: the disk has room again, and the store must be opened anew.
  absl::Status error() const;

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
  void Set(absl::Status status, bool full);
  void Run();
  void TryToResume();

  const std::shared_ptr<CompactionRoom> room_;
  const uint64_t room_to_open_;  // bytes
  rocksdb::DB* db_ = nullptr;

  std::atomic<bool> failed_{false};  // spares Apply the lock
  mutable std::mutex mutex_;         // guards what follows
  std::condition_variable wake_;
  absl::Status error_;
  bool full_ = false;         // error_ ends when there is room
  uint64_t compactions_ = 0;  // that have ended
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_ERRORS_H_
