// Merges a base and event files by slot, key and serial, and keeps the records
// that are a key's newest at any of several cuts. Restore and verification are
// both built on it. A call that failed because of a storage may be repeated.
#ifndef KV739_CLIENT_BACKUP_FILES_MERGE_H_
#define KV739_CLIENT_BACKUP_FILES_MERGE_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/files/repository.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

struct MergeInput {
  struct EventFile {
    FileRef file;
    // The earlier cuts must do without the file, so its events up to them are
    // ignored.
    uint32_t first_cut = 0;
  };
  kv::SlotFunction function = kv::SlotFunction::kHash;
  std::vector<FileRef> base;
  std::vector<EventFile> events;
  // Cut::SlotSerials() of each cut. No slot's serial falls from cut to cut.
  std::vector<std::vector<kv::Version>> cuts;
  uint32_t first_slot = 0;
  MergeLimits limits;
};

struct MergedRecord {
  Record record;
  // It is the key's newest at the cuts [first_cut, end_cut).
  uint32_t first_cut = 0;
  uint32_t end_cut = 0;
};

// Whether the key has a value when its slot's clock shows this time.
inline bool IsAlive(const Record& record, kv::Millis clock) {
  return record.exists() && (record.expiry == 0 || record.expiry >= clock);
}

class Merge {
 public:
  Merge(Repository* repository, Storage* scratch, MergeInput input);
  ~Merge();

  // As those of StateReader.
  absl::StatusOr<bool> Prepare();
  absl::StatusOr<const MergedRecord*> Next();

  uint64_t bytes_read() const { return bytes_read_; }  // from the repository

 private:
  // Files whose records are in one order.
  struct Run {
    enum class Kind : uint8_t { kBase, kEvents, kScratch };
    Kind kind = Kind::kScratch;
    std::deque<FileRef> files;
    uint32_t first_cut = 0;
    uint64_t largest_file = 0;
  };
  class Cursor;
  class Pass;

  absl::Status Step();
  void BeginPass();
  absl::Status WriteScratchFile();
  absl::StatusOr<std::string> Fetch(const Run& run);
  absl::Status Fail(absl::Status status);

  Repository& repository_;
  Storage& scratch_;
  MergeInput input_;
  std::deque<Run> runs_;  // of events, that no pass has taken
  std::unique_ptr<Pass> pass_;
  bool last_pass_ = false;
  bool prepared_ = false;
  absl::Status corruption_;
  uint64_t bytes_read_ = 0;

  // Of the passes before the last.
  Run output_;
  std::unique_ptr<RecordWriter> writer_;
  std::string unwritten_;  // a finished file
  const std::string scratch_prefix_;
  uint64_t scratch_count_ = 0;
  std::set<std::string> scratch_files_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_MERGE_H_
