// Background work. Segments are freed oldest first and only oldest first: what
// a record voids was always written before it, so a stream that begins later
// can never bring back what a freed record had voided.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/wal/wal_impl.h"

namespace kv739::wal {
namespace {

// So many old segments may lie around before live records are moved.
constexpr size_t kUnhurriedSegments = 2;
// Segments that are kept for use beyond spare_segments, when freed. A snapshot
// frees up to this many, and each new one would first be filled with zeros.
constexpr uint32_t kExtraSpares = 4;
// How much of an old segment is looked at in one read.
constexpr uint64_t kScanBytes = 1 << 20;
// Between two pieces of a new segment, while the log does not need it soon.
constexpr std::chrono::milliseconds kFillingPause(50);

}  // namespace

absl::Status WalImpl::Maintain() {
  {
    std::lock_guard lock(mu_);
    if (!failure_.ok()) return failure_;
  }
  const auto fail_unless_full = [this](const absl::Status& s) {
    return s.ok() || absl::IsResourceExhausted(s) ? s : Fail(s);
  };
  if (absl::Status s = FreeDeadSegments(); !s.ok()) return fail_unless_full(s);
  if (absl::Status s = RemoveExtraSpare(); !s.ok()) return fail_unless_full(s);
  // A damaged live record does not stop the log: it is safe where it is, as
  // far as it can be. The caller decides.
  if (absl::Status s = NoteLiveRecords(); !s.ok()) return s;
  return fail_unless_full(FillSpares());
}

bool WalImpl::wants_maintenance() const {
  std::lock_guard lock(mu_);
  if (!failure_.ok()) return false;
  return LacksSpare() || FrontIsDead() || HasSpareToRemove() ||
         (noted_.empty() && FrontIsToBeEmptied());
}

bool WalImpl::wants_append() const {
  std::lock_guard lock(mu_);
  return failure_.ok() &&
         (!noted_.empty() ||
          (!segments_.empty() && segments_.back().segment->pending));
}

void WalImpl::SetTrimming(bool trimming) {
  std::lock_guard lock(mu_);
  trimming_ = trimming;
}

bool WalImpl::LacksSpare() const {
  const size_t reserved = reserves_ && !reserved_spare_.empty() ? 1 : 0;
  return spares_.size() + reserved < options_.spare_segments &&
         !filling_blocked_ && IsSurplus(options_.segment_bytes - filled_bytes_);
}

bool WalImpl::HasSpareToRemove() const {
  return (trimming_ && spares_.size() > options_.spare_segments) ||
         (!reserved_spare_.empty() &&
          spares_.size() >= options_.spare_segments);
}

absl::Status WalImpl::RemoveExtraSpare() {
  std::string spare;
  {
    std::lock_guard lock(mu_);
    if (!HasSpareToRemove()) return absl::OkStatus();
    spare = std::exchange(reserved_spare_, {});
    if (spare.empty()) {
      spare = std::move(spares_.back());
      spares_.pop_back();
    }
  }
  absl::Status s = fs_->Remove(spare);
  std::lock_guard lock(mu_);
  if (!s.ok()) spares_.push_back(std::move(spare));
  return s;
}

bool WalImpl::IsConverting() const {
  return !segments_.empty() &&
         segments_.front().segment->number <= last_pending_;
}

// The newest segment never goes: it says where the log ends, and the numbers
// go on from it.
bool WalImpl::FrontIsDead() const {
  return segments_.size() > 1 &&
         index_.live(segments_.front().segment->number).records == 0;
}

// The oldest segment holds up all others. It is emptied when little in it is
// alive, or when the old segments together hold more dead than live bytes.
bool WalImpl::FrontIsToBeEmptied() const {
  if (segments_.size() <= 1) return false;
  const Segment& front = *segments_.front().segment;
  const LogIndex::Usage live = index_.live(front.number);
  if (live.records == 0 ||
      static_cast<int64_t>(live.bytes) >
          UnusedBytes() +
              options_.space->Writable(kv::SpaceLedger::Line::kLast)) {
    return false;
  }
  if (IsConverting() || (trimming_ && live.bytes <= front.size / 4))
    return true;
  if (segments_.size() <= 1 + kUnhurriedSegments) return false;
  uint64_t used = 0;
  for (size_t n = 0; n < segments_.size() - 1 - kUnhurriedSegments; ++n) {
    used += segments_[n].segment->size;
  }
  return live.bytes <= front.size / 4 || used > 2 * index_.live_bytes();
}

absl::Status WalImpl::FreeDeadSegments() {
  while (true) {
    Sealed dead;
    {
      std::lock_guard lock(mu_);
      if (!FrontIsDead()) return absl::OkStatus();
      dead = std::move(segments_.front());
      segments_.pop_front();
      index_.ForgetSegment(dead.segment->number);
      filling_blocked_ = false;
    }
    if (absl::Status s = Dispose(std::move(dead)); !s.ok()) return s;
  }
}

// Recycles the file, or removes it when it is not needed or somebody still
// reads in it. Durable on return, so that an older segment never outlives a
// younger one. If the disk is too full even for that, the segment stays first.
absl::Status WalImpl::Dispose(Sealed dead) {
  std::shared_ptr<Segment>& segment = dead.segment;
  std::string spare;
  // Nobody can come by this segment any more, so a count of one stays.
  if (segment.use_count() == 1 && segment->size == options_.segment_bytes &&
      !segment->left_early && !segment->pending) {
    std::lock_guard lock(mu_);
    if (spares_.size() < options_.spare_segments + kExtraSpares) {
      spare = Path(SpareName(next_file_id_++));
    }
  }
  absl::Status s = spare.empty() ? fs_->Remove(segment->path)
                                 : fs_->Rename(segment->path, spare);
  if (!s.ok()) {
    std::lock_guard lock(mu_);
    segments_.push_front(std::move(dead));
    return s;
  }
  segment.reset();  // closes it, unless it is read
  if (s = fs_->SyncDir(dir_); !s.ok()) return Fail(s);
  std::lock_guard lock(mu_);
  if (spare.empty()) {
    ++stats_.removed_segments;
  } else {
    ++stats_.recycled_segments;
    spares_.push_back(std::move(spare));
  }
  return absl::OkStatus();
}

std::string WalImpl::NewFillingPath() {
  std::lock_guard lock(mu_);
  return Path(FillingName(next_file_id_++));
}

// One piece per call. The file's name need not be durable: a spare that is lost
// is made again, and one that is taken has its directory synced then.
absl::Status WalImpl::FillSpares() {
  bool reserve = false;
  {
    std::unique_ptr<Filling> unneeded;  // removes its file, without the lock
    std::lock_guard lock(mu_);
    if (!LacksSpare()) {
      if (trimming_) unneeded = std::move(filling_);
      if (trimming_) filled_bytes_ = 0;
      return absl::OkStatus();
    }
    reserve = reserves_ && reserved_spare_.empty() && filling_ == nullptr;
  }
  absl::Status s = reserve ? ReserveSpare() : FillPiece();
  options_.space->Measure();
  if (!s.ok()) {
    filling_.reset();
    filled_bytes_ = 0;
    std::lock_guard lock(mu_);
    filling_blocked_ = true;
    return s;
  }
  if (reserve || filled_bytes_ < options_.segment_bytes) return s;
  filling_.reset();
  filled_bytes_ = 0;
  std::string spare;
  {
    std::lock_guard lock(mu_);
    spare = Path(SpareName(next_file_id_++));
  }
  s = fs_->Rename(filling_path_, spare);
  std::lock_guard lock(mu_);
  spares_.push_back(s.ok() ? spare : filling_path_);  // either name will do
  return s;
}

absl::Status WalImpl::ReserveSpare() {
  std::string path = NewFillingPath();
  absl::Status s = fs_->CreateReserved(path, options_.segment_bytes);
  std::lock_guard lock(mu_);
  if (s.ok()) reserved_spare_ = std::move(path);
  return s;
}

absl::Status WalImpl::FillPiece() {
  if (filling_ == nullptr) {
    filling_path_ = NewFillingPath();
    auto filling = fs_->BeginFilling(filling_path_, options_.segment_bytes);
    if (!filling.ok()) return filling.status();
    filling_ = *std::move(filling);
  }
  const absl::StatusOr<uint64_t> missing = filling_->Next();
  if (!missing.ok()) return missing.status();
  filled_bytes_ = options_.segment_bytes - *missing;
  return absl::OkStatus();
}

// The spare is ready when half of the segment in use is.
std::chrono::milliseconds WalImpl::maintenance_pause() const {
  const bool behind = filled_bytes_ < 2 * used_bytes_.load();
  return filling_ == nullptr || behind ? std::chrono::milliseconds(0)
                                       : kFillingPause;
}

// The records that `window`, which begins at `offset` of the segment, begins
// with. Their payloads point into it.
std::vector<WalImpl::Rewrite> WalImpl::DecodeAll(absl::string_view window,
                                                 uint64_t offset,
                                                 const Segment& segment) {
  std::vector<Rewrite> records;
  uint64_t at = 0;
  while (at < window.size()) {
    const std::optional<Record> record =
        segment.seal.Decode(window.substr(at), offset + at);
    if (!record) break;
    const Location from{static_cast<uint32_t>(segment.number),
                        static_cast<uint32_t>((offset + at) / kRecordAlignment),
                        static_cast<uint32_t>(record->payload.size())};
    records.push_back({from, *record, std::string()});
    at += from.bytes();
  }
  return records;
}

// Adds the live ones to `found` until it is full. Returns the offset behind
// the last one that was looked at.
uint64_t WalImpl::KeepLive(const std::vector<Rewrite>& candidates,
                           std::vector<Rewrite>* found,
                           uint64_t* found_bytes) const {
  std::lock_guard lock(mu_);
  for (const Rewrite& candidate : candidates) {
    const Record& record = candidate.record;
    const Location from = candidate.from;
    if (!index_.IsLive(record.kind, record.group, record.index, from)) {
      continue;
    }
    if (!found->empty() && *found_bytes + from.bytes() > kMaxRewriteBytes) {
      *found_bytes = kMaxRewriteBytes;  // full; this one opens the next turn
      return from.offset();
    }
    *found_bytes += from.bytes();
    found->push_back(candidate);
  }
  return candidates.back().from.offset() + candidates.back().from.bytes();
}

// Collects live records of the oldest segment for the next Append to move,
// going on where the last call stopped.
absl::Status WalImpl::NoteLiveRecords() {
  std::shared_ptr<Segment> front;
  uint64_t end = 0;
  {
    std::lock_guard lock(mu_);
    if (!noted_.empty() || !FrontIsToBeEmptied()) return absl::OkStatus();
    front = segments_.front().segment;
    end = segments_.front().end;
  }
  if (scan_segment_ != front->number || scan_offset_ >= end) {
    scan_segment_ = front->number;
    scan_offset_ = kFirstRecord;
  }
  std::vector<Rewrite> found;
  uint64_t found_bytes = 0;
  uint64_t want = kScanBytes;
  while (scan_offset_ < end && found_bytes < kMaxRewriteBytes) {
    std::string window(std::min(want, end - scan_offset_), '\0');
    absl::Status s =
        front->file->ReadAt(scan_offset_, window.size(), window.data());
    if (!s.ok()) return s;
    const std::vector<Rewrite> candidates =
        DecodeAll(window, scan_offset_, *front);
    if (!candidates.empty()) {
      want = kScanBytes;
      const size_t known = found.size();
      const uint64_t next = KeepLive(candidates, &found, &found_bytes);
      for (Rewrite& rewrite : absl::MakeSpan(found).subspan(known)) {
        s = front->ReadPayload(rewrite.record, rewrite.from.offset(),
                               &rewrite.payload);
        if (!s.ok()) return s;
        rewrite.record.payload = absl::string_view();
        rewrite.record.flags = kFlagMoved;
      }
      scan_offset_ = next;
    } else if (window.size() < end - scan_offset_) {
      want *= 4;  // a record larger than the window
    } else {
      return absl::DataLossError(absl::StrCat(front->path, " at offset ",
                                              scan_offset_,
                                              ": record fails its checksum"));
    }
  }
  std::lock_guard lock(mu_);
  noted_ = std::move(found);
  return absl::OkStatus();
}

}  // namespace kv739::wal
