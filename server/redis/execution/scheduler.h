// Lets batches that would get in each other's way run one after the other. A
// batch holds a turn, and jobs that want the same wait in its queue. All that
// have waited then form one batch, and share one read and one commit.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_EXECUTION_SCHEDULER_H_
#define KV739_SERVER_REDIS_EXECUTION_SCHEDULER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "server/redis/execution/batch.h"

namespace kv739::redis {

// A way to a group, which all keys of the group share.
struct Lane {
  // Pops wait longer for their outcome, which should not delay other jobs.
  enum class Kind : uint8_t {
    kNone,
    kToLeader,
    kPopsToLeader,
    kAtLeader,
    kReads
  };
  Kind kind = Kind::kNone;
  raft::GroupId group;
  bool has_other_groups = false;  // which may be lost
  bool operator==(const Lane&) const = default;
};

struct QueueKey {
  Lane lane;
  std::string credentials;  // jobs with others cannot share a transaction
  std::string key;          // empty for the lane itself

  bool operator==(const QueueKey&) const = default;
  template <typename H>
  friend H AbslHashValue(H hash, const QueueKey& of) {
    return H::combine(std::move(hash), of.lane.kind, of.lane.group.value(),
                      of.credentials, of.key);
  }
};

struct Turn : std::enable_shared_from_this<Turn> {
  std::vector<QueueKey> keys;
  std::deque<std::vector<Job>> waiting;
  size_t expected = 0;  // after its batch: it ends once this many wait
};

class Scheduler {
 public:
  Scheduler(Backend* backend, std::function<void(BatchPtr)> start)
      : backend_(backend), start_(std::move(start)) {}

  // Gives the batch its turn in the lane or, without a lane, on its keys.
  // Returns false if it has moved the jobs to a queue instead.
  bool Admit(Batch* batch, const Lane& lane,
             const std::vector<std::string>& keys);
  // Starts the jobs at the end of the listener's turn, together with all others
  // that only read this key and begin with the same command, so that an HGET
  // does not wait behind the HGETALLs of other connections.
  void GatherReads(Batch* batch, const std::string& key);
  // Starts the jobs of one owner, which wait for no others.
  void StartAlone(BatchPtr batch);
  // Starts the next jobs of a batch that has ended.
  void Continue(const Batch& ended, BatchPtr rest);
  // Called last, so that the next batch includes what the owners have submitted
  // meanwhile. `expected` owners have waited, or have just had their replies.
  void EndTurn(const Batch& ended, size_t expected);

 private:
  bool TakeTurn(Batch* batch, std::shared_ptr<Turn>* held, const Lane& lane,
                absl::Span<const std::string> keys);
  void End(Turn* turn);

  Backend* const backend_;
  const std::function<void(BatchPtr)> start_;
  absl::flat_hash_map<QueueKey, Turn*> turns_;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_EXECUTION_SCHEDULER_H_
