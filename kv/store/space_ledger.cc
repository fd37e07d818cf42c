#include "kv/store/space_ledger.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>

#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

SpaceLedger::Probe ProbeOf(std::string directory) {
  return [directory = std::move(directory)]() -> std::optional<uint64_t> {
    struct statvfs disk = {};
    if (statvfs(directory.c_str(), &disk) != 0) return std::nullopt;
    return SpaceLedger::FreeBytes(disk);
  };
}

int64_t ResizeBallastFile(const std::string& path, int64_t by_bytes) {
  const int create = by_bytes > 0 ? O_CREAT : 0;
  const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC | create, 0644);
  if (file < 0) return 0;
  const off_t size = lseek(file, 0, SEEK_END);
  if (by_bytes < 0 ||
      (by_bytes > 0 && posix_fallocate(file, size, by_bytes) != 0)) {
    [[maybe_unused]] const int ignored =
        ftruncate(file, std::clamp<off_t>(size + by_bytes, 0, size));
  }
  const off_t new_size = lseek(file, 0, SEEK_END);
  close(file);
  return new_size;
}

}  // namespace

SpaceLedger::SpaceLedger(Probe probe, uint64_t reserve_bytes,
                         ResizeBallast resize_ballast)
    : probe_(std::move(probe)),
      reserve_(static_cast<int64_t>(reserve_bytes)),
      resize_ballast_(std::move(resize_ballast)) {
  if (resize_ballast_) ballast_ = resize_ballast_(0);
}

std::unique_ptr<SpaceLedger> SpaceLedger::Open(const std::string& store,
                                               const std::string& log,
                                               uint64_t reserve_bytes) {
  auto ledger = std::make_unique<SpaceLedger>(
      ProbeOf(store), reserve_bytes,
      std::bind_front(ResizeBallastFile, store + "/ballast"));
  // A new store will be on the disk of its parent directory.
  const std::string parent = store.substr(0, store.rfind('/'));
  struct stat of_store = {};
  struct stat of_log = {};
  struct statvfs disk = {};
  if ((stat(store.c_str(), &of_store) == 0 ||
       stat(parent.c_str(), &of_store) == 0) &&
      stat(log.c_str(), &of_log) == 0 && of_log.st_dev != of_store.st_dev &&
      statvfs(log.c_str(), &disk) == 0) {
    // A disk for the WAL alone may be small.
    ledger->log_ = std::make_unique<SpaceLedger>(
        ProbeOf(log),
        std::min<uint64_t>(reserve_bytes, disk.f_blocks * disk.f_frsize / 8),
        std::bind_front(ResizeBallastFile, log + "/ballast"));
  }
  return ledger;
}

SpaceLedger* SpaceLedger::Unlimited() {
  static auto* const ledger = new SpaceLedger([] { return std::nullopt; }, 0);
  return ledger;
}

// A file system that runs out of inodes is full too, so each free inode stands
// for at most one small table file. Some report no inodes, or no size.
std::optional<uint64_t> SpaceLedger::FreeBytes(const struct statvfs& disk) {
  constexpr uint64_t kBytesPerInode = 8 << 20;
  if (disk.f_blocks == 0) return std::nullopt;
  const uint64_t free = uint64_t{disk.f_bavail} * disk.f_frsize;
  return disk.f_files > 0 && disk.f_favail < free / kBytesPerInode
             ? disk.f_favail * kBytesPerInode
             : free;
}

int64_t SpaceLedger::BytesOf(Line line) const {
  if (line == Line::kLast || reserve_ == 0) return Sixteenth();
  // A step rewrites the largest table beside the ballast and the last line.
  const int64_t least_step = largest_table_ + 2 * Sixteenth();
  const int64_t floor = std::max(Half(), least_step + Sixteenth());
  if (line == Line::kFull) return floor + reserve_ - Half();
  // If that step cannot run anyway, only deletes can help.
  return Room() < least_step ? Half() : floor;
}

int64_t SpaceLedger::Above(Line line) const {
  const int64_t above = Room() - BytesOf(line);
  return log_ == nullptr ? above
                         : std::min(above, log_->Room() - log_->BytesOf(line));
}

uint64_t SpaceLedger::free_bytes() const {
  const bool comparable = log_ != nullptr && log_->reserve_ == reserve_;
  return std::min<int64_t>(free_, comparable ? log_->free_ : free_);
}

std::string SpaceLedger::Describe() const {
  const SpaceLedger& disk = log_ != nullptr && log_->full_ ? *log_ : *this;
  const int64_t line = disk.BytesOf(Line::kFull);
  const int64_t missing = line + disk.Eighth() - disk.Room();
  return absl::StrCat(
      kDiskIsFull, ": ", disk.free_ >> 20, " MiB are free, ", line >> 20,
      " MiB are kept in reserve; only reads and deletes are accepted until ",
      (std::max<int64_t>(missing, 0) >> 20) + 1, " MiB more are free",
      Above(Line::kFloor) > 0 ? ""
                              : "; deletes wait too, so remove other files "
                                "or enlarge the disk");
}

int64_t SpaceLedger::Measure() {
  if (const std::optional<uint64_t> free = probe_()) {
    free_ = static_cast<int64_t>(std::min<uint64_t>(*free, kUnknown - 1));
  }
  return free_;
}

bool SpaceLedger::Check() {
  bool full = false;
  for (SpaceLedger* disk : {log_.get(), this}) {
    if (disk == nullptr) continue;
    disk->Measure();
    if (disk->resize_ballast_) {
      const int64_t missing = disk->Sixteenth() - disk->resize_ballast_(0);
      const bool fits = disk->Writable(Line::kLast) > disk->Sixteenth();
      disk->ballast_ = disk->resize_ballast_(fits ? missing : 0);
      disk->Measure();
    }
    const int64_t above = disk->Room() - disk->BytesOf(Line::kFull);
    full = full || above <= 0 || (disk->full_ && above < disk->Eighth());
    if (disk != this) disk->full_ = full;
  }
  return full_.exchange(full) != full;
}

absl::Status SpaceLedger::Allocate(uint64_t bytes,
                                   absl::FunctionRef<absl::Status()> allocate) {
  constexpr int64_t kMetadataBytes = 16 << 10;
  absl::Status status = allocate();
  while (absl::IsResourceExhausted(status) && ballast_ > 0) {
    const int64_t size =
        resize_ballast_(-static_cast<int64_t>(bytes) - kMetadataBytes);
    if (ballast_.exchange(size) == size) break;
    status = allocate();
  }
  return status;
}

void SpaceLedger::WaitUntil(absl::FunctionRef<bool()> done) {
  if (done()) return;
  // Nothing announces that another program has freed space.
  constexpr std::chrono::milliseconds kRetryAfter(100);
  const auto ended = [&] {
    std::unique_lock lock(mutex_);
    return waits_ended_.wait_for(lock, kRetryAfter, [this] { return !waits_; });
  };
  ++waiters_;
  while (!ended() && !done()) {
  }
  --waiters_;
}

void SpaceLedger::SetWaiting(bool waits) {
  for (SpaceLedger* disk : {this, log()}) {
    const std::lock_guard lock(disk->mutex_);
    disk->waits_ = waits;
    disk->waits_ended_.notify_all();
  }
}

}  // namespace kv739::kv
