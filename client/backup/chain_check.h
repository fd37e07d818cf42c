// Compares what a chain's files come to, as they are read back, with what the
// replicas have counted at a cut. It works in short steps, so that a continuous
// backup keeps making restore points meanwhile.
#ifndef KV739_CLIENT_BACKUP_CHAIN_CHECK_H_
#define KV739_CLIENT_BACKUP_CHAIN_CHECK_H_

#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "client/backup/checksum_collector.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

class ChainCheck {
 public:
  ChainCheck(Cluster* cluster, Cut cut, bool all_replicas)
      : cluster_(*cluster),
        cut_(std::move(cut)),
        collector_(cluster, cut_, all_replicas) {}

  const Cut& cut() const { return cut_; }
  // The files have all events up to the cut; `state` reads them.
  void BeginReading(std::unique_ptr<StateReader> state) {
    state_ = std::move(state);
    reading_ = true;
  }
  bool reading() const { return reading_; }

  // The errors are the repository's, or the cluster's lasting ones.
  absl::Status Advance();
  uint64_t wake_at() const {
    return state_ != nullptr ? 0 : collector_.wake_at();
  }

  // Not OK: the replicas gave no count, and another cut is needed.
  const absl::Status& count_failure() const { return count_failure_; }
  bool done() const { return counted_ && reading_ && state_ == nullptr; }
  // Once it is done.
  const kv::StateChecksum& of_replicas() const { return collector_.total(); }
  const kv::StateChecksum& of_files() const { return of_files_; }
  uint64_t bytes() const { return bytes_; }

 private:
  absl::Status ReadSome();

  Cluster& cluster_;
  const Cut cut_;
  ChecksumCollector collector_;
  bool counted_ = false;
  absl::Status count_failure_;
  bool reading_ = false;
  std::unique_ptr<StateReader> state_;  // null before and after
  kv::StateChecksum of_files_;
  uint64_t bytes_ = 0;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CHAIN_CHECK_H_
