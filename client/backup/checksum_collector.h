// Asks the groups what their replicas have counted at a cut. Two of them
// must agree.
#ifndef KV739_CLIENT_BACKUP_CHECKSUM_COLLECTOR_H_
#define KV739_CLIENT_BACKUP_CHECKSUM_COLLECTOR_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/backup/cluster.h"
#include "client/backup/files/manifest.h"

namespace kv739::backup {

class ChecksumCollector {
 public:
  // `cut` was made with a kv::ChecksumScope, which had `all_replicas` or not.
  ChecksumCollector(Cluster* cluster, const Cut& cut, bool all_replicas);

  // Does not block. True: total() is complete. UNAVAILABLE: this cut's count
  // has failed; all replicas should count at the next one.
  absl::StatusOr<bool> Advance();
  uint64_t wake_at() const;
  const kv::StateChecksum& total() const { return total_; }

 private:
  struct Group {
    raft::LogPosition at;
    kv::Version serial = 0;
    Call call;
    uint64_t ask_at = 0;
    uint64_t interval_ms = 2;
    uint32_t idle_answers = 0;  // in a row, in which no replica was counting
  };

  // None: it is too early to tell.
  absl::StatusOr<std::optional<kv::StateChecksum>> Judge(
      raft::GroupId id, Group* group, const kv::Result& result);

  Cluster& cluster_;
  const bool all_replicas_;
  std::map<raft::GroupId, Group> open_;
  kv::StateChecksum total_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CHECKSUM_COLLECTOR_H_
