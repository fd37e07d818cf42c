// Copies the keys into a chain's base, one page at a time and from any replica
// that has reached the chain's start. It yields to clients.
#ifndef KV739_CLIENT_BACKUP_BASE_COPIER_H_
#define KV739_CLIENT_BACKUP_BASE_COPIER_H_

#include <cstdint>

#include "absl/status/status.h"
#include "client/backup/chain_writer.h"
#include "client/backup/cluster.h"

namespace kv739::backup {

struct CopyOptions {
  uint64_t bytes_per_second = 0;  // 0: no limit
  uint32_t page_keys = 0;
  bool from_leaders = false;
};

class BaseCopier {
 public:
  BaseCopier(Cluster* cluster, ChainWriter* writer, const CopyOptions& options)
      : cluster_(*cluster), writer_(*writer), options_(options) {}

  // Does not block.
  absl::Status Advance(bool clients_busy);
  void OnEventsSaved(uint64_t bytes) { event_bytes_ += bytes; }
  uint64_t wake_at() const {
    return writer_.has_base() ? kNever : call_.WakeAt(send_at_);
  }

  uint64_t progressed_at() const { return progressed_at_; }
  const absl::Status& last_failure() const { return last_failure_; }

 private:
  void Send(uint32_t slot, const std::string& from);
  bool IsRecent(const kv::ScanPage& page) const;
  absl::Status OnResult(const kv::Result& result, bool clients_busy);

  Cluster& cluster_;
  ChainWriter& writer_;
  const CopyOptions options_;
  Call call_;
  bool asks_leader_ = false;  // for one page, after another replica has failed
  uint64_t sent_at_ = 0;
  uint64_t send_at_ = 0;
  uint64_t event_bytes_ = 0;
  Progress progress_{.phase = Progress::Phase::kCopying,
                     .total = kv::kSlotCount};
  uint64_t progressed_at_ = 0;
  absl::Status last_failure_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_BASE_COPIER_H_
