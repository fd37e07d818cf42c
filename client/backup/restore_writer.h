// Writes and deletes the keys of a restore, as transactions of one group each.
// No key is named twice between two Drain(), so one whose outcome is unknown is
// simply sent again. Their order does not matter, except that roots which have
// pages wait for Drain(), and are written after all pages.
#ifndef KV739_CLIENT_BACKUP_RESTORE_WRITER_H_
#define KV739_CLIENT_BACKUP_RESTORE_WRITER_H_

#include <cstdint>
#include <list>
#include <map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/cluster.h"
#include "client/backup/restore_source.h"
#include "kv/request/transaction.h"

namespace kv739::backup {

class RestoreWriter {
 public:
  RestoreWriter(Cluster* cluster, uint64_t restore, uint64_t batch_bytes)
      : cluster_(*cluster), restore_(restore), batch_bytes_(batch_bytes) {}

  // An outdated map only makes transactions span groups.
  void SetOwners(std::vector<raft::GroupId> owners) {
    owners_ = std::move(owners);
  }

  // These block while too much is in flight.
  absl::Status Put(const RestoredKey& key);
  absl::Status Delete(kv::Slot slot, std::string key);
  // Returns when all is written. Each root's pages must have been Put().
  absl::Status Drain();
  // Enough roots wait to call it.
  bool is_full() const { return roots_.size() >= kMaxWaitingRoots; }

 private:
  static constexpr size_t kMaxWaitingRoots = 8192;  // of about 2 KiB

  struct Root {
    kv::Slot slot = 0;
    kv::Step step;
    uint64_t expires_unix_ms = 0;
  };
  struct Batch {
    kv::Transaction transaction;
    std::vector<uint64_t> dates;  // when each step's key expires; 0: never
    uint64_t bytes = 0;
  };
  struct InFlight {
    Batch batch;
    Call call;
    uint64_t send_at = 0;
  };

  absl::Status Add(kv::Slot slot, kv::Step step, uint64_t expires_unix_ms);
  absl::Status Submit(Batch batch);
  absl::Status Send(InFlight* flight);
  void Split(Batch batch);
  absl::Status Flush();
  absl::Status WaitUntilAtMost(size_t batches);

  Cluster& cluster_;
  const uint64_t restore_;
  const uint64_t batch_bytes_;
  std::vector<raft::GroupId> owners_;
  std::map<raft::GroupId, Batch> open_;
  std::list<InFlight> in_flight_;
  std::vector<Root> roots_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_RESTORE_WRITER_H_
