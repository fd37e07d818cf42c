// Reads the events of all groups into a buffer. Their order does not matter: a
// slot's serials rise across moves, and files are sorted by them.
#ifndef KV739_CLIENT_BACKUP_FEED_READER_H_
#define KV739_CLIENT_BACKUP_FEED_READER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/cluster.h"
#include "client/backup/files/manifest.h"
#include "client/backup/files/record_file.h"

namespace kv739::backup {

// Events, with the memory that their views point into.
struct EventBatch {
  std::vector<Record> events;
  std::deque<std::string> answers;
  uint64_t bytes = 0;
};

class FeedReader {
 public:
  // Continues after `position.saved`.
  FeedReader(Cluster* cluster, const ChainHead& head,
             const ChainPosition& position);

  // Does not block. DATA_LOSS if events are gone.
  absl::Status Advance();
  uint64_t wake_at() const;

  // Read up to this cut without pauses.
  void Hurry(const Cut& cut);
  // All events up to the cut have been read.
  bool HasReached(const Cut& cut) const;

  uint64_t buffered_bytes() const { return batch_.bytes; }
  // Sorted, and complete up to read().
  EventBatch TakeEvents();
  const Serials& read() const { return read_; }
  const Serials& needed() const { return needed_; }

  std::vector<raft::GroupId> groups() const;
  // The highest one that a leader has answered with.
  uint64_t newest_epoch() const { return newest_epoch_; }
  bool clients_busy() const;
  // When a group that was behind the cut last came closer to it.
  uint64_t progressed_at() const { return progressed_at_; }
  const absl::Status& last_failure() const { return last_failure_; }

 private:
  struct Feed {
    Call call;
    uint64_t poll_at = 0;
    kv::Version wanted = 0;
    bool clients_busy = false;
  };

  kv::Version ReadOf(raft::GroupId group) const;
  void Poll(raft::GroupId group, Feed* feed);
  absl::Status OnResult(raft::GroupId group, Feed* feed, kv::Result result);
  absl::Status TakeIn(kv::Reader in);
  void OnTopology(const kv::Topology& topology);
  void Want(raft::GroupId group, kv::Version serial);

  Cluster& cluster_;
  const std::string prefix_;
  const uint64_t generation_;
  const kv::SlotFunction function_;
  Serials read_;
  Serials needed_;
  std::map<raft::GroupId, Feed> feeds_;
  std::set<raft::GroupId> closed_;
  uint64_t newest_epoch_ = 0;
  uint64_t map_epoch_ = 0;
  EventBatch batch_;
  uint64_t progressed_at_ = 0;
  absl::Status last_failure_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FEED_READER_H_
