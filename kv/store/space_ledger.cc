#include "kv/store/space_ledger.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

// A new file needs an inode as well as blocks, so the ballast includes this
// many empty files. A start creates about five files.
constexpr int kSpareInodes = 16;

bool CreateSpareInode(const std::string& ballast, int number) {
  const std::string path = absl::StrCat(ballast, ".", number);
  const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC | O_CREAT, 0644);
  return file >= 0 && close(file) == 0;
}

bool RemoveSpareInode(const std::string& ballast) {
  for (int number = 0; number < kSpareInodes && !ballast.empty(); ++number) {
    if (unlink(absl::StrCat(ballast, ".", number).c_str()) == 0) return true;
  }
  return false;
}

SpaceLedger::Probe ProbeOf(std::string directory) {
  return [directory = std::move(directory)]() -> std::optional<uint64_t> {
    struct statvfs disk = {};
    if (statvfs(directory.c_str(), &disk) != 0) return std::nullopt;
    return SpaceLedger::FreeBytes(disk);
  };
}

using Clock = std::chrono::steady_clock;

// Follows links, and counts each file once. Hidden names, such as `.snapshot`,
// belong to the file system.
uint64_t BytesBelow(const std::string& directory, dev_t device,
                    std::set<ino_t>* seen) {
  uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end;
       !error && it != end; it.increment(error)) {
    struct stat file = {};
    if (it->path().filename().native().starts_with('.') ||
        stat(it->path().c_str(), &file) != 0 ||
        (S_ISDIR(file.st_mode) && file.st_dev != device) ||
        !seen->insert(file.st_ino).second) {
      continue;
    }
    bytes += std::max<uint64_t>(file.st_size, file.st_blocks * S_BLKSIZE);
    if (S_ISDIR(file.st_mode)) bytes += BytesBelow(it->path(), device, seen);
  }
  return bytes;
}

struct Count {
  uint64_t used = 0;
  uint64_t disk_free = 0;  // at that time
  Clock::time_point valid_until;
};

// Limits the free space to what the files below `directory` on `device` leave
// of `max_bytes`. The ledger measures at every write of a table, so a count
// stays valid for about twenty times as long as it takes. Meanwhile, all space
// that the disk loses is assumed to go to this directory.
SpaceLedger::Probe WithSpaceLimit(SpaceLedger::Probe disk,
                                  std::string directory, dev_t device,
                                  uint64_t max_bytes) {
  if (max_bytes == 0) return disk;
  constexpr std::chrono::microseconds kValidPerFile(50);
  return [=, disk = std::move(disk), directory = std::move(directory),
          last = std::make_shared<std::pair<std::mutex, Count>>()] {
    const uint64_t free = disk().value_or(max_bytes);
    std::unique_lock lock(last->first);
    Count count = last->second;
    lock.unlock();
    if (Clock::now() >= count.valid_until) {
      std::set<ino_t> seen;
      count = {BytesBelow(directory, device, &seen), free, Clock::now()};
      count.valid_until += kValidPerFile * seen.size();
      lock.lock();
      last->second = count;
    }
    const uint64_t used = count.used + std::max(count.disk_free, free) - free;
    return std::min(free, max_bytes - std::min(max_bytes, used));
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
                                               uint64_t reserve_bytes,
                                               uint64_t max_bytes) {
  const auto make = [](Probe probe, uint64_t reserve, const std::string& dir) {
    auto ledger = std::make_unique<SpaceLedger>(
        std::move(probe), reserve,
        std::bind_front(ResizeBallastFile, dir + "/ballast"));
    ledger->ballast_path_ = dir + "/ballast";
    return ledger;
  };
  // A new store will be on the disk of its parent directory.
  const std::string parent = store.substr(0, store.rfind('/'));
  struct stat of_store = {};
  const bool found = stat(store.c_str(), &of_store) == 0 ||
                     stat(parent.c_str(), &of_store) == 0;
  auto ledger =
      make(WithSpaceLimit(ProbeOf(store), parent, of_store.st_dev, max_bytes),
           reserve_bytes, store);
  ledger->max_bytes_ = max_bytes;
  struct stat of_log = {};
  struct statvfs disk = {};
  if (found && stat(log.c_str(), &of_log) == 0 &&
      of_log.st_dev != of_store.st_dev && statvfs(log.c_str(), &disk) == 0) {
    // A disk for the WAL alone may be small.
    ledger->log_ = make(
        ProbeOf(log),
        std::min<uint64_t>(reserve_bytes, disk.f_blocks * disk.f_frsize / 8),
        log);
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
  if (line == Line::kLast || reserve_ == 0) return SafetyMargin();
  // A step rewrites the largest table beside the ballast and the last line.
  const int64_t least_step = largest_table_ + 2 * SafetyMargin();
  const int64_t floor = std::max(LowestFloor(), least_step + SafetyMargin());
  if (line == Line::kFull) return floor + reserve_ - LowestFloor();
  // If that step cannot run anyway, only deletes can help.
  return Room() < least_step ? LowestFloor() : floor;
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
  if (disk.over_quota_) {
    return absl::StrCat(
        kDiskIsFull,
        ": a disk quota is exceeded; only reads are accepted until the quota "
        "has room. Raise it, and set storage.max_bytes a little below it");
  }
  const int64_t line = disk.BytesOf(Line::kFull);
  const int64_t missing = line + disk.ResumeMargin() - disk.Room();
  return absl::StrCat(
      kDiskIsFull, ": ", disk.Granted() >> 20, " MiB are free, ", line >> 20,
      " MiB are kept in reserve; only reads and deletes are accepted until ",
      (std::max<int64_t>(missing, 0) >> 20) + 1, " MiB more are free",
      Above(Line::kFloor) > 0 ? ""
                              : "; deletes wait too, so remove other files "
                                "or enlarge the disk",
      disk.max_bytes_ == 0 ? ""
                           : absl::StrCat("; storage.max_bytes is ",
                                          disk.max_bytes_ >> 20, " MiB"));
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
    if (disk->resize_ballast_) disk->RestoreBallast();
    const int64_t above = disk->Room() - disk->BytesOf(Line::kFull);
    full = full || above <= 0 || (disk->full_ && above < disk->ResumeMargin());
    if (!full) disk->over_quota_ = false;
    if (disk != this) disk->full_ = full;
  }
  return full_.exchange(full) != full;
}

void SpaceLedger::RestoreBallast() {
  const int64_t missing = SafetyMargin() - resize_ballast_(0);
  const bool fits = free_ - unflushed_ - owed_ > 2 * SafetyMargin();
  ballast_ = resize_ballast_(fits && !has_waiters() ? missing : 0);
  if (!fits || ballast_ >= SafetyMargin()) denied_ = false;
  Measure();
  while (!ballast_path_.empty() && ballast_ > 0 &&
         spare_inodes_ < kSpareInodes && Room() > BytesOf(Line::kFull) &&
         CreateSpareInode(ballast_path_, spare_inodes_)) {
    ++spare_inodes_;
    Measure();
  }
}

bool SpaceLedger::IsOutOfSpace(const absl::Status& status) {
  if (!absl::IsResourceExhausted(status)) return false;
  // RocksDB keeps only the text of a system error.
  over_quota_ = absl::StrContains(status.message(), std::strerror(EDQUOT));
  return true;
}

absl::Status SpaceLedger::Allocate(uint64_t bytes,
                                   absl::FunctionRef<absl::Status()> allocate) {
  constexpr int64_t kMetadataBytes = 16 << 10;
  absl::Status status = allocate();
  // Some file systems need much more than the write itself, so steps double.
  for (int64_t step = static_cast<int64_t>(bytes) + kMetadataBytes;
       IsOutOfSpace(status); step *= 2) {
    const int64_t before = ballast_;
    if (before > 0) ballast_ = resize_ballast_(-step);
    if (!RemoveSpareInode(ballast_path_) && ballast_ >= before) break;
    spare_inodes_ = 0;
    if (ballast_ < before) denied_ = true;
    status = allocate();
  }
  return status;
}

void SpaceLedger::RetryWhileFull(absl::FunctionRef<absl::Status()> write) {
  if (!IsOutOfSpace(write())) return;
  // Nothing announces that another program has freed space.
  constexpr std::chrono::milliseconds kRetryAfter(100);
  const auto ended = [&] {
    std::unique_lock lock(mutex_);
    return waits_ended_.wait_for(lock, kRetryAfter, [this] { return !waits_; });
  };
  ++waiters_;
  while (!ended() && IsOutOfSpace(write())) {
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
