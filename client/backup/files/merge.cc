#include "client/backup/files/merge.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/backup/files/block_file.h"
#include "client/backup/files/record_reader.h"
#include "kv/base/cipher.h"

namespace kv739::backup {

// Reads a run, one file at a time.
class Merge::Cursor {
 public:
  Cursor(Merge* merge, Run run)
      : merge_(*merge),
        run_(std::move(run)),
        reader_(run_.kind == Run::Kind::kBase, merge->input_.function) {}

  // False at the end.
  absl::StatusOr<bool> Next() {
    while (true) {
      absl::StatusOr<bool> more = reader_.Next();
      if (!more.ok() || *more || run_.files.empty()) return more;
      absl::StatusOr<std::string> file = merge_.Fetch(run_);
      if (!file.ok()) return file.status();
      absl::Status status = reader_.Open(
          run_.files.front().name, *std::move(file), merge_.repository_.key());
      if (!status.ok()) return status;
      run_.files.pop_front();
    }
  }
  const Record& record() const { return reader_.record(); }
  bool at_end_of_block() const { return reader_.at_end_of_block(); }
  uint32_t first_cut() const { return run_.first_cut; }

  bool IsBefore(const Cursor& other) const {
    const int order = CompareKeys(record(), other.record());
    return order != 0 ? order < 0 : record().serial < other.record().serial;
  }

 private:
  Merge& merge_;
  Run run_;
  RecordReader reader_;
};

// Merges the runs that fit into memory together.
class Merge::Pass {
 public:
  explicit Pass(const MergeInput* input)
      : input_(*input), cuts_(static_cast<uint32_t>(input->cuts.size())) {}

  void Add(std::unique_ptr<Cursor> cursor) {
    cursors_.push_back(std::move(cursor));
  }
  bool open() const { return opened_ == cursors_.size(); }

  absl::Status OpenOne() {
    Cursor* cursor = cursors_[opened_].get();
    const absl::StatusOr<bool> more = cursor->Next();
    if (!more.ok()) return more.status();
    if (*more) heap_.push_back(cursor);
    if (++opened_ == cursors_.size()) {
      for (size_t n = heap_.size() / 2; n > 0; --n) SiftDown(n - 1);
    }
    return absl::OkStatus();
  }

  // A record is returned when its successor shows that it is not superseded.
  absl::StatusOr<const MergedRecord*> Next() {
    while (true) {
      if (top_is_used_) {
        if (absl::Status status = AdvanceTop(); !status.ok()) return status;
      }
      if (heap_.empty()) return has_held_ ? Release(cuts_) : nullptr;
      const Cursor* top = heap_[0];
      const uint32_t cut = FirstCutWith(top->record());
      if (cut < cuts_ && cut >= top->first_cut()) {
        if (has_held_) {
          if (CompareKeys(held_.record, top->record()) != 0) {
            return Release(cuts_);
          }
          if (cut != held_.first_cut) return Release(cut);
        }
        held_.record = top->record();
        held_.first_cut = cut;
        held_from_ = top;
        has_held_ = true;
      }
      top_is_used_ = true;
    }
  }

 private:
  // The number of cuts if there is none.
  uint32_t FirstCutWith(const Record& record) const {
    if (record.slot < input_.first_slot) return cuts_;
    const auto cut = std::partition_point(
        input_.cuts.begin(), input_.cuts.end(), [&](const auto& serials) {
          return serials[record.slot] < record.serial;
        });
    return static_cast<uint32_t>(cut - input_.cuts.begin());
  }

  const MergedRecord* Release(uint32_t end_cut) {
    held_.end_cut = end_cut;
    held_from_ = nullptr;
    has_held_ = false;
    return &held_;
  }

  absl::Status AdvanceTop() {
    Cursor* top = heap_[0];
    if (top == held_from_ && top->at_end_of_block()) {
      held_.record.key =
          key_copy_.assign(held_.record.key.data(), held_.record.key.size());
      held_.record.value = value_copy_.assign(held_.record.value.data(),
                                              held_.record.value.size());
      held_from_ = nullptr;
    }
    const absl::StatusOr<bool> more = top->Next();
    if (!more.ok()) return more.status();
    if (!*more) {
      heap_[0] = heap_.back();
      heap_.pop_back();
    }
    SiftDown(0);
    top_is_used_ = false;
    return absl::OkStatus();
  }

  // Two comparisons if the cursor stays on top, as the base mostly does.
  void SiftDown(size_t at) {
    for (size_t child = 2 * at + 1; child < heap_.size(); child = 2 * at + 1) {
      if (child + 1 < heap_.size() &&
          heap_[child + 1]->IsBefore(*heap_[child])) {
        ++child;
      }
      if (!heap_[child]->IsBefore(*heap_[at])) return;
      std::swap(heap_[at], heap_[child]);
      at = child;
    }
  }

  const MergeInput& input_;
  const uint32_t cuts_;
  std::vector<std::unique_ptr<Cursor>> cursors_;
  size_t opened_ = 0;
  std::vector<Cursor*> heap_;
  bool top_is_used_ = false;

  MergedRecord held_;
  bool has_held_ = false;
  const Cursor* held_from_ = nullptr;  // its views point into this one's block
  std::string key_copy_;
  std::string value_copy_;
};

Merge::Merge(Repository* repository, Storage* scratch, MergeInput input)
    : repository_(*repository),
      scratch_(*scratch),
      input_(std::move(input)),
      scratch_prefix_("merge-" + absl::BytesToHexString(kv::RandomBytes(8))) {
  for (MergeInput::EventFile& events : std::exchange(input_.events, {})) {
    Run& run = runs_.emplace_back();
    run.kind = Run::Kind::kEvents;
    run.first_cut = events.first_cut;
    run.largest_file = events.file.bytes;
    run.files.push_back(std::move(events.file));
  }
}

Merge::~Merge() {
  for (const std::string& name : scratch_files_) {
    scratch_.Delete(name).IgnoreError();
  }
}

absl::StatusOr<bool> Merge::Prepare() {
  if (!corruption_.ok()) return corruption_;
  if (prepared_) return true;
  if (absl::Status status = Step(); !status.ok()) {
    return Fail(std::move(status));
  }
  prepared_ = last_pass_ && pass_->open();
  return prepared_;
}

absl::StatusOr<const MergedRecord*> Merge::Next() {
  while (!prepared_) {
    const absl::StatusOr<bool> done = Prepare();
    if (!done.ok()) return done.status();
  }
  absl::StatusOr<const MergedRecord*> next = pass_->Next();
  if (!next.ok()) return Fail(next.status());
  return next;
}

// A reader cannot go on after corruption without skipping records.
absl::Status Merge::Fail(absl::Status status) {
  if (absl::IsDataLoss(status)) {
    corruption_ = status;
    prepared_ = false;
  }
  return status;
}

absl::Status Merge::Step() {
  if (!unwritten_.empty()) return WriteScratchFile();
  if (!pass_) BeginPass();
  if (!pass_->open()) return pass_->OpenOne();
  // Small enough that the next pass can open many of them together.
  const uint64_t file_bytes =
      std::min(input_.limits.memory_bytes, kMaxFileBytes) / 16;
  if (!writer_) writer_ = RecordWriter::Create(repository_.key());
  while (writer_->raw_bytes() <= file_bytes) {
    const absl::StatusOr<const MergedRecord*> next = pass_->Next();
    if (!next.ok()) return next.status();
    if (*next == nullptr) {
      pass_.reset();
      break;
    }
    writer_->Add((*next)->record);
  }
  unwritten_ = std::exchange(writer_, nullptr)->Finish();
  return WriteScratchFile();
}

void Merge::BeginPass() {
  pass_ = std::make_unique<Pass>(&input_);
  uint64_t bytes = 0;
  for (uint32_t count = 0; !runs_.empty(); ++count, runs_.pop_front()) {
    bytes += runs_.front().largest_file;
    if (count >= 2 &&
        (count >= input_.limits.fan_in || bytes > input_.limits.memory_bytes)) {
      return;
    }
    pass_->Add(std::make_unique<Cursor>(this, std::move(runs_.front())));
  }
  last_pass_ = true;
  Run base;
  base.kind = Run::Kind::kBase;
  base.files.assign(input_.base.begin(), input_.base.end());
  pass_->Add(std::make_unique<Cursor>(this, std::move(base)));
}

absl::Status Merge::WriteScratchFile() {
  FileRef file;
  file.name = absl::StrCat(scratch_prefix_, "-", scratch_count_++);
  // A write that fails may still leave the file.
  scratch_files_.insert(file.name);
  if (absl::Status status = scratch_.Put(file.name, unwritten_); !status.ok()) {
    return status;
  }
  output_.largest_file =
      std::max<uint64_t>(output_.largest_file, unwritten_.size());
  output_.files.push_back(std::move(file));
  std::string().swap(unwritten_);
  if (!pass_) runs_.push_back(std::exchange(output_, Run()));
  return absl::OkStatus();
}

absl::StatusOr<std::string> Merge::Fetch(const Run& run) {
  const FileRef& file = run.files.front();
  if (run.kind != Run::Kind::kScratch) {
    absl::StatusOr<std::string> bytes = repository_.Read(file);
    if (bytes.ok()) bytes_read_ += file.bytes;
    return bytes;
  }
  absl::StatusOr<std::string> bytes = scratch_.Get(file.name);
  if (bytes.ok() && scratch_.Delete(file.name).ok()) {
    scratch_files_.erase(file.name);
  }
  return bytes;
}

}  // namespace kv739::backup
