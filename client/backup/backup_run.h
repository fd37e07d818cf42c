// One run of a backup, from the files that are durable until it is done or
// fails. After any failure a new run starts from the files again, as it does
// after a crash.
//
// One loop reads the events, copies a base, makes cuts, compares the files with
// the replicas, and writes manifests. A continuous backup has two chains while
// it copies its next base, so that its restore points continue.
#ifndef KV739_CLIENT_BACKUP_BACKUP_RUN_H_
#define KV739_CLIENT_BACKUP_BACKUP_RUN_H_

#include <cstdint>
#include <deque>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/backup.h"
#include "client/backup/base_copier.h"
#include "client/backup/chain_check.h"
#include "client/backup/chain_writer.h"
#include "client/backup/cut_maker.h"
#include "client/backup/feed_reader.h"
#include "client/backup/name_holder.h"
#include "client/backup/resumption.h"

namespace kv739::backup {

// What outlasts a run.
struct BackupJob {
  Cluster* cluster = nullptr;
  Repository* repository = nullptr;
  Storage* scratch = nullptr;
  const BackupOptions* options = nullptr;
  NameHolder* holder = nullptr;

  std::string why_new_base;     // not empty: the newest chain cannot continue
  bool from_leaders = false;    // a base from other replicas was wrong
  bool name_was_known = false;  // to the cluster, before this program
  bool has_started = false;
  bool has_written = false;
  bool prune_is_due = false;
  std::deque<std::vector<std::string>> to_delete;  // see PlanPrune()
  BackupResult result;
};

class BackupRun {
 public:
  explicit BackupRun(BackupJob* job);

  // OK: `create` is done. DATA_LOSS: the chain cannot continue.
  absl::Status Run();

 private:
  struct ActiveChain {
    ActiveChain(BackupRun* run, std::string folder, Chain chain);
    bool has_point() const { return writer.chain().position.has_point; }

    ChainWriter writer;
    BaseCopier base;
  };
  using Contents = ChainWriter::Contents;

  bool IsDatedAhead(const kv::ClusterFacts& facts) const;
  absl::StatusOr<bool> CheckOwner(const kv::ClusterFacts& facts);
  absl::Status CheckStillOwner();
  absl::StatusOr<Resumption> PlanAndAcquire(const kv::ClusterFacts& facts);
  absl::Status Start();
  void BeginChain(const Cut& start);
  absl::Status Step();
  uint64_t WakeAt() const;

  bool MakesPoints() const;  // without comparing the files first
  bool NeedsCheck() const;
  bool NeedsBase() const;
  // When the next cut is wanted.
  uint64_t CutAt() const;
  absl::Status MakeCut();
  void HurryIfDemoted();

  bool ReadsEvents() const;
  absl::Status CommitIfDue();
  absl::Status AfterPoint();
  // `contents` go into the manifest of `chain`; the other one gets only files.
  absl::Status Commit(ActiveChain* chain, Contents contents);
  void CloseChain();
  absl::Status AdvanceCheck();
  absl::Status EndCheck();
  void RemoveLoneNotices();
  void PlanPruning();
  void DeleteBatch();

  void Progressed();
  absl::Status CheckPatience();

  BackupJob& job_;
  Cluster& cluster_;
  Environment& environment_;
  const BackupOptions& options_;
  const bool continuous_;
  FileSequence files_;
  CutMaker cuts_;
  std::optional<FeedReader> feed_;
  std::list<ActiveChain> chains_;       // one or two; the newest is the last
  std::optional<Cut> point_;            // it waits for its events
  std::optional<ChainCheck> check_;     // of the newest chain
  std::vector<FileName> lone_notices_;  // of earlier runs
  uint64_t map_epoch_ = 0;              // as of HurryIfDemoted()
  uint64_t demoted_term_ = 0;
  bool all_replicas_count_ = false;
  bool doubts_history_ = false;  // until the next comparison
  bool can_close_ =
      false;  // this run has made a point, and no write has failed
  bool done_ = false;

  uint64_t point_at_ = 0;
  uint64_t commit_at_ = 0;
  uint64_t list_at_ = 0;
  uint64_t progressed_at_ = 0;
  uint64_t warn_at_ = 0;
  absl::Status last_failure_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_BACKUP_RUN_H_
