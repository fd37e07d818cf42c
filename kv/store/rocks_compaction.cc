#include "kv/store/rocks_compaction.h"

#include <rocksdb/db.h>
#include <rocksdb/snapshot.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "kv/store/rocks_read_watch.h"
#include "kv/store/rocks_support.h"
#include "raft/planted.h"

namespace kv739::kv {
namespace {

using TableFile = rocksdb::SstFileMetaData;
using TableFiles = std::vector<TableFile>;

// Automatic compactions wait for a step, and writers for them.
constexpr uint64_t kMaxStepBytes = uint64_t{1} << 30;
constexpr uint64_t kMaxStepFileBytes = 64 << 20;
// Attempts at a step whose key range an ingestion is using.
constexpr int kStepAttempts = 100;
// Each step that does not fit fills the disk for a moment.
constexpr int kMaxStepsWithoutSpace = 4;

// While this thread runs a step: the files of the level below its output.
constinit thread_local const TableFiles* files_below_step = nullptr;

class StepPartitioner : public rocksdb::SstPartitioner {
 public:
  explicit StepPartitioner(const TableFiles* below) : below_(below) {}

  const char* Name() const override { return "kv739"; }
  rocksdb::PartitionerResult ShouldPartition(
      const rocksdb::PartitionerRequest& request) override {
    Reach(*request.prev_user_key);
    return Reach(*request.current_user_key) ? rocksdb::kRequired
                                            : rocksdb::kNotRequired;
  }
  bool CanDoTrivialMove(const rocksdb::Slice& /*smallest*/,
                        const rocksdb::Slice& /*largest*/) override {
    return true;
  }

 private:
  // True if another file below begins at or before `key`.
  bool Reach(const rocksdb::Slice& key) {
    const size_t before = next_;
    while (next_ < below_->size() &&
           key.compare((*below_)[next_].smallestkey) >= 0) {
      ++next_;
    }
    return next_ != before;
  }

  const TableFiles* const below_;
  size_t next_ = 0;
};

class StepPartitionerFactory : public rocksdb::SstPartitionerFactory {
 public:
  const char* Name() const override { return "kv739"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& /*context*/) const override {
    if (files_below_step == nullptr) return nullptr;
    return std::make_unique<StepPartitioner>(files_below_step);
  }
};

using JobFunction = void (*)(void*);

class SteppingEnv : public rocksdb::EnvWrapper {
 public:
  SteppingEnv(std::unique_ptr<rocksdb::Env> env,
              std::shared_ptr<CompactionRoom> room)
      : EnvWrapper(std::move(env)), room_(std::move(room)) {
    // The defaults are adapters for an older interface.
    file_system_ = target()->GetFileSystem();
    system_clock_ = target()->GetSystemClock();
  }

  void Schedule(JobFunction run, void* argument, Priority pool, void* tag,
                JobFunction cancel) override {
    if (pool != LOW)
      return target()->Schedule(run, argument, pool, tag, cancel);
    room_->AddJob([=, this] {
      target()->Schedule(&Finish<&Job::run>,
                         new Job{run, cancel, argument, room_}, pool, tag,
                         &Finish<&Job::cancel>);
    });
  }

 private:
  struct Job {
    JobFunction run;
    JobFunction cancel;
    void* argument;
    std::shared_ptr<CompactionRoom> room;  // the store may close before the end
  };
  template <JobFunction Job::*kFunction>
  static void Finish(void* pointer) {
    const std::unique_ptr<Job> job(static_cast<Job*>(pointer));
    if (kFunction == &Job::run) job->room->AwaitShortViews();
    if (const JobFunction function = (*job).*kFunction) function(job->argument);
    job->room->EndJob();
  }

  const std::shared_ptr<CompactionRoom> room_;
};

class StepwiseCompaction {
 public:
  StepwiseCompaction(rocksdb::DB* db, CompactionRoom* room,
                     absl::FunctionRef<absl::Status()> after_step)
      : db_(db), room_(room), after_step_(after_step) {}
  ~StepwiseCompaction() { room_->ReleaseAutomatic(); }
  StepwiseCompaction(const StepwiseCompaction&) = delete;
  StepwiseCompaction& operator=(const StepwiseCompaction&) = delete;

  absl::Status Run(uint64_t live_bytes) {
    Refresh();
    for (const rocksdb::LevelMetaData& level : store_.levels) {
      for (const TableFile& file : level.files) old_files_.insert(file.name);
    }
    // One step is least work. On a full disk it also needs least space, if most
    // of the data was deleted.
    if (KV739_PLANTED(D7_compaction_needs_space_for_all) ||
        (live_bytes <= writable_ &&
         (store_.size <= kMaxStepBytes || budget_ < kMaxStepBytes))) {
      Execute([this] { return PlanAll(); });
      if (steps_without_space_ == 0 ||
          KV739_PLANTED(D7_compaction_needs_space_for_all)) {
        return Result();
      }
      steps_without_space_ = 0;
    }
    EmptyLevelZero();
    for (int level = 1; level < last_level(); ++level) EmptyLevel(level);
    ForEachStep(last_level(), [this](Rest rest) { return PlanRewrite(rest); });
    return Result();
  }

 private:
  struct Step {
    std::vector<std::string> files;  // empty: nothing is left to do
    int output_level = 0;
    std::string last_key;

    void Add(const TableFile& file) {
      files.push_back(file.name);
      last_key = file.largestkey;
    }
  };
  using Rest = absl::Span<const TableFile>;  // of a level

  absl::Status Result() const {
    if (!error_.ok() || steps_without_space_ == 0) return error_;
    return absl::ResourceExhaustedError(
        "not enough free disk space to compact all files; delete more keys or "
        "enlarge the disk");
  }

  void Refresh() {
    store_ = {};
    db_->GetColumnFamilyMetaData(&store_);
    room_->space()->Measure();
    writable_ = std::max<int64_t>(
        room_->space()->Writable(SpaceLedger::Line::kLast), 0);
    budget_ = std::min(writable_ / 2, kMaxStepBytes);
  }
  int last_level() const { return static_cast<int>(store_.levels.size()) - 1; }
  const TableFiles& FilesOf(int level) const {
    return store_.levels[level].files;
  }
  // The next level that has files, or the last one.
  int LevelBelow(int level) const {
    int below = std::min(level + 1, last_level());
    while (below < last_level() && FilesOf(below).empty()) ++below;
    return below;
  }
  // Of consecutive files of `level`, and those that they overlap below.
  uint64_t InputBytes(int level, Rest files) const {
    uint64_t bytes = 0;
    for (const TableFile& file : files) bytes += file.size;
    for (const TableFile& file : FilesOf(LevelBelow(level))) {
      if (file.largestkey >= files.front().smallestkey &&
          file.smallestkey <= files.back().largestkey) {
        bytes += file.size;
      }
    }
    return bytes;
  }

  Step PlanAll() const {
    Step step;
    step.output_level = last_level();
    for (const rocksdb::LevelMetaData& level : store_.levels) {
      for (const TableFile& file : level.files) step.Add(file);
    }
    return step;
  }
  // The oldest files of level 0, into an empty level if there is one.
  Step PlanLevelZero() const {
    Step step;
    step.output_level = std::max(LevelBelow(0) - 1, 1);
    uint64_t bytes = 0;
    for (auto file = FilesOf(0).rbegin(); file != FilesOf(0).rend(); ++file) {
      bytes += file->size;
      if (!old_files_.contains(file->name)) break;
      if (!step.files.empty() && bytes > budget_) break;
      step.Add(*file);
    }
    return step;
  }
  // Cuts the next file that overlaps too much of the level below.
  Step PlanSplit(int level, Rest rest) const {
    Step step;
    step.output_level = level;
    for (; !rest.empty() && step.files.empty(); rest.remove_prefix(1)) {
      if (old_files_.contains(rest.front().name) &&
          InputBytes(level, rest.first(1)) > budget_) {
        step.Add(rest.front());
      }
    }
    return step;
  }
  Step PlanMerge(int level, Rest rest) const {
    Step step;
    step.output_level = LevelBelow(level);
    for (size_t count = 1; count <= rest.size(); ++count) {
      if (count > 1 && InputBytes(level, rest.first(count)) > budget_) break;
      step.Add(rest[count - 1]);
    }
    return step;
  }
  // The last level's next file that is pending, or may have kept garbage.
  Step PlanRewrite(Rest rest) const {
    Step step;
    step.output_level = last_level();
    for (; !rest.empty() && step.files.empty(); rest.remove_prefix(1)) {
      if (old_files_.contains(rest.front().name) &&
          (rest.front().largest_seqno != 0 ||
           room_->IsPending(rest.front().name))) {
        step.Add(rest.front());
      }
    }
    return step;
  }

  // Collects all in one level, so that the levels below are rewritten once.
  void EmptyLevelZero() {
    std::optional<int> collecting;
    while (true) {
      const int failed = steps_without_space_;
      const Step step = Execute([this] { return PlanLevelZero(); });
      if (step.files.empty() || steps_without_space_ > failed) return;
      if (!collecting) collecting = step.output_level;
      if (step.output_level < *collecting) EmptyLevel(step.output_level);
    }
  }
  void EmptyLevel(int level) {
    ForEachStep(level, [&](Rest rest) { return PlanSplit(level, rest); });
    ForEachStep(level, [&](Rest rest) { return PlanMerge(level, rest); });
  }
  // Passes once over the keys of a level. Skips steps that do not fit.
  void ForEachStep(int level, absl::FunctionRef<Step(Rest)> plan) {
    std::optional<std::string> done;
    while (true) {
      const Step step = Execute([&] {
        Rest rest = FilesOf(level);
        while (done && !rest.empty() && rest.front().smallestkey <= *done) {
          rest.remove_prefix(1);
        }
        return plan(rest);
      });
      if (step.files.empty()) return;
      done = step.last_key;
    }
  }

  // Between steps. On a nearly full disk only if writers need it, because
  // RocksDB merges the steps' small files into large ones that no later step
  // has room for.
  bool AutomaticMayRun() const {
    return budget_ == kMaxStepBytes ||
           std::ssize(FilesOf(0)) >
               db_->GetOptions().level0_file_num_compaction_trigger;
  }

  // Returns the step that was tried; an empty one after an error.
  Step Execute(absl::FunctionRef<Step()> plan) {
    for (int attempt = 1;
         error_.ok() && steps_without_space_ < kMaxStepsWithoutSpace;
         ++attempt) {
      if (attempt > 1) room_->WaitAfterConflict();
      room_->HoldAutomatic();
      if (room_->stopped()) {
        error_ = absl::CancelledError("the compaction was stopped");
        break;
      }
      Refresh();
      Step step = plan();
      if (step.files.empty()) return step;
      const rocksdb::Status status = CompactFiles(step);
      if (AutomaticMayRun()) room_->ReleaseAutomatic();
      error_ = after_step_();
      if (room_->stopped()) continue;
      if (status.IsNoSpace()) ++steps_without_space_;
      if (status.ok() || status.IsNoSpace()) return step;
      const bool conflict = status.IsAborted() || status.IsInvalidArgument();
      if (!conflict || attempt == kStepAttempts) {
        error_.Update(ToStatus(status));
      }
    }
    return {};
  }

  rocksdb::Status CompactFiles(const Step& step) {
    rocksdb::CompactionOptions options;
    options.compression = db_->GetOptions().compression_per_level.back();
    // Smaller files on a small disk keep later steps small.
    options.output_file_size_limit =
        std::clamp<uint64_t>(budget_ / 8, 1 << 20, kMaxStepFileBytes);
    if (step.output_level < last_level()) {
      files_below_step = &FilesOf(LevelBelow(step.output_level));
    }
    room_->BeginStep();
    rocksdb::Status status =
        db_->CompactFiles(options, step.files, step.output_level);
    room_->EndStep();
    files_below_step = nullptr;
    return status;
  }

  rocksdb::DB* const db_;
  CompactionRoom* const room_;
  const absl::FunctionRef<absl::Status()> after_step_;
  std::set<std::string> old_files_;  // that existed at the start
  // As of the last Refresh().
  rocksdb::ColumnFamilyMetaData store_;
  uint64_t writable_ = 0;  // a step can write this much,
  uint64_t budget_ = 0;    // but is planned with a margin
  int steps_without_space_ = 0;
  absl::Status error_;
};

// Whether `snapshot` sees none of the entries of `file`.
bool HasOnlyGarbage(rocksdb::DB* db, const rocksdb::Snapshot* snapshot,
                    const TableFile& file) {
  if (file.largest_seqno > snapshot->GetSequenceNumber()) return false;
  const std::string end = file.largestkey + '\0';
  const rocksdb::Slice bound(end);
  rocksdb::ReadOptions options;
  options.snapshot = snapshot;
  options.iterate_upper_bound = &bound;
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> keys(db->NewIterator(options));
  ReadWatch::Begin();
  keys->Seek(file.smallestkey);
  return !keys->Valid() && keys->status().ok() && ReadWatch::AllRead();
}

// Deletes the files of the last level that have no live key, which needs no
// disk space. Returns whether there were any.
absl::StatusOr<bool> DeleteGarbageFiles(rocksdb::DB* db,
                                        const CompactionRoom& room) {
  rocksdb::ColumnFamilyMetaData store;
  db->GetColumnFamilyMetaData(&store);
  rocksdb::ManagedSnapshot now(db);
  std::vector<std::string> garbage;
  for (const TableFile& file : store.levels.back().files) {
    if (room.stopped()) return false;
    if (HasOnlyGarbage(db, now.snapshot(), file)) garbage.push_back(file.name);
  }
  if (garbage.empty()) return false;
  // The deletions must survive a crash, and no view may precede them.
  rocksdb::Status status = db->Flush(rocksdb::FlushOptions());
  if (!status.ok()) return ToStatus(status);
  uint64_t oldest = 0;
  if (!db->GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotSequence,
                          &oldest) ||
      oldest < now.snapshot()->GetSequenceNumber()) {
    return false;
  }
  for (const std::string& name : garbage) {
    status = db->PauseBackgroundWork();
    if (!status.ok()) return ToStatus(status);
    status = db->DeleteFile(name);
    db->ContinueBackgroundWork().PermitUncheckedError();
    // An automatic compaction may have replaced the file.
    if (!status.ok() && !status.IsInvalidArgument()) return ToStatus(status);
  }
  return true;
}

}  // namespace

std::shared_ptr<rocksdb::SstPartitionerFactory> NewStepPartitioner() {
  return std::make_shared<StepPartitionerFactory>();
}

std::unique_ptr<rocksdb::Env> NewSteppingEnv(
    std::unique_ptr<rocksdb::Env> env, std::shared_ptr<CompactionRoom> room) {
  return std::make_unique<SteppingEnv>(std::move(env), std::move(room));
}

absl::Status CompactInSteps(rocksdb::DB* db, CompactionRoom* room,
                            uint64_t live_bytes,
                            absl::FunctionRef<absl::Status()> after_step) {
  absl::Status status =
      StepwiseCompaction(db, room, after_step).Run(live_bytes);
  if (absl::IsResourceExhausted(status) && after_step().ok() &&
      !KV739_PLANTED(D7_deleted_range_needs_space_for_the_rest)) {
    const absl::StatusOr<bool> deleted = DeleteGarbageFiles(db, *room);
    if (!deleted.ok()) return deleted.status();
    if (*deleted) {
      status = StepwiseCompaction(db, room, after_step).Run(live_bytes);
    }
  }
  if (status.ok()) room->ForgetFailure();
  return status;
}

}  // namespace kv739::kv
