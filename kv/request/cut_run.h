// The rounds of a cut: one instant of the whole cluster
// (docs/internals/backup.md). It only computes: the caller sends Next() to all
// groups(), and passes their answers to Add(). Not thread-safe.
#ifndef KV739_KV_REQUEST_CUT_RUN_H_
#define KV739_KV_REQUEST_CUT_RUN_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/request/backup.h"

namespace kv739::kv {

// Whether exactly one group serves each slot.
bool CoversAllSlots(const GroupCuts& cuts);

class CutRun {
 public:
  using Answers = std::map<raft::GroupId, absl::StatusOr<BackupAnswer>>;
  static constexpr uint64_t kRetryMs = 100;
  // Attempts take long while a group is down, and their callers have more work.
  static constexpr uint64_t kRetryWhileDownMs = 2000;
  static constexpr char kTooRecent[] = "the last pause was too recent";

  // Begins an attempt. The limit of its pause follows from the earlier ones.
  void Begin(ClusterFacts facts, uint64_t id, uint64_t now_micros);
  bool done() const { return done_; }
  // Unless done().
  const std::vector<raft::GroupId>& groups() const { return facts_.groups; }
  const CutRound& Next() const { return round_; }
  void Add(const Answers& answers, uint64_t now_micros);

  // Once done(). UNAVAILABLE says why the attempt does not count.
  const absl::Status& status() const { return status_; }
  const GroupCuts& cuts() const { return cuts_; }
  uint64_t retry_after_ms() const { return retry_after_ms_; }

 private:
  void AddProbe(raft::GroupId group,
                const absl::StatusOr<BackupAnswer>& answer);
  void AddOther(raft::GroupId group,
                const absl::StatusOr<BackupAnswer>& answer);
  void Fail(const absl::Status& why, uint64_t retry_after_ms = 0);

  ClusterFacts facts_;
  CutRound round_;
  bool done_ = true;
  uint64_t began_micros_ = 0;  // of the probe, then of the pause
  uint64_t pause_ms_ = 0;
  std::map<raft::GroupId, uint64_t> pauses_;  // their names
  GroupCuts cuts_;
  absl::Status status_;
  uint64_t retry_after_ms_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_CUT_RUN_H_
