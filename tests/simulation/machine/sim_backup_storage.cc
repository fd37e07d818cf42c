#include "tests/simulation/machine/sim_backup_storage.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_program.h"
#include "tests/simulation/world.h"

namespace kv739::world {

SimBackupStorage::SimBackupStorage(World* world, SimProgram* program,
                                   backup::MemoryStorage* files, uint64_t seed,
                                   Changed changed)
    : world_(world),
      program_(*program),
      files_(*files),
      changed_(std::move(changed)),
      random_(seed),
      longest_nanos_((random_.Chance(1, 3) ? 10 : 1) * kMillisecond) {}

void SimBackupStorage::MakeFaults() {
  const uint64_t after = random_.Between(1'000, 16'000) * kMillisecond;
  world_->queue().Add(world_->now() + after, [this] {
    if (world_->calm()) return;
    const uint64_t lot = random_.Below(4);
    const uint64_t ms =
        random_.Between(50, random_.Chance(1, 3) ? 15'000 : 2'000);
    world_->journal().Note("storage fails", lot, ms);
    failures_ = lot < 2 ? random_.Between(1, 30) : 0;
    if (lot == 2) away_until_ = world_->now() + ms * kMillisecond;
    if (lot == 3) full_until_ = world_->now() + ms * kMillisecond;
    MakeFaults();
  });
}

absl::Status SimBackupStorage::Travel() {
  const bool fails = !world_->calm() && (world_->now() < away_until_ ||
                                         random_.Chance(failures_, 1000));
  const uint64_t nanos = random_.Between(
      50 * kMicrosecond, fails ? 500 * kMillisecond : longest_nanos_);
  if (program_.Sleep(nanos) && !fails) return absl::OkStatus();
  ++failed_calls_;
  return absl::UnavailableError("the storage does not respond");
}

absl::Status SimBackupStorage::Put(const std::string& name,
                                   absl::string_view bytes) {
  const bool lived = !program_.crashed();
  if (absl::Status status = Travel(); !status.ok()) {
    if (lived && program_.crashed()) {
      files_.Put(name + ".tmp", bytes.substr(bytes.size() / 2)).IgnoreError();
    }
    return status;
  }
  if (!world_->calm() && world_->now() < full_until_) {
    return absl::ResourceExhaustedError("the storage is full");
  }
  if (files_.files.contains(name) && *files_.Get(name) != bytes) {
    world_->checks().Fail(absl::StrCat("P23 ", name, " is overwritten"));
  }
  files_.Put(name, bytes).IgnoreError();
  changed_(name);
  // A run's last step is too short for faults at random times.
  if (name.ends_with(".notice") && failures_ > 0 && random_.Chance(1, 4)) {
    away_until_ = world_->now() + 100 * kMillisecond;
  }
  return Travel();
}

absl::StatusOr<std::string> SimBackupStorage::Get(const std::string& name) {
  if (absl::Status status = Travel(); !status.ok()) return status;
  return files_.Get(name);
}

absl::StatusOr<std::vector<backup::StoredFile>> SimBackupStorage::List() {
  if (absl::Status status = Travel(); !status.ok()) return status;
  return files_.List();
}

absl::Status SimBackupStorage::Delete(const std::string& name) {
  if (absl::Status status = Travel(); !status.ok()) return status;
  files_.Delete(name).IgnoreError();
  changed_(name);
  return Travel();
}

}  // namespace kv739::world
