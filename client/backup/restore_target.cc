#include "client/backup/restore_target.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "client/backup/checksum_collector.h"
#include "client/backup/cut_maker.h"
#include "client/backup/restore_writer.h"
#include "kv/request/key_walk.h"
#include "raft/planted.h"

namespace kv739::backup {
namespace {

using RestoreStep = kv::ChangeRestore::Step;

absl::StatusOr<kv::KeySum> Collect(Cluster* cluster, const Cut& cut,
                                   bool all_replicas) {
  ChecksumCollector collector(cluster, cut, all_replicas);
  while (true) {
    cluster->environment().OnProgress({.phase = Progress::Phase::kCounting});
    const absl::StatusOr<bool> done = collector.Advance();
    if (!done.ok()) return done.status();
    if (*done) return collector.total().persistent;
    const absl::Status waited = cluster->Wait(
        std::min(collector.wake_at(), cluster->After(Cluster::kTimeoutMs)));
    if (!waited.ok()) return waited;
  }
}

}  // namespace

bool RestoreTarget::IsScanned(uint32_t slot) const {
  if (restore_.id == 0 &&
      absl::c_binary_search(facts_.restore.lost_slots, slot)) {
    return false;
  }
  return restore_.slots.empty() || absl::c_binary_search(restore_.slots, slot);
}

absl::Status RestoreTarget::Scan(uint32_t page_keys, Visit visit) {
  kv::Request first = kv::ScanPageRequest(
      {.prefix = restore_.prefix, .max_keys = page_keys, .keys_only = true});
  first.restore = restore_.id;
  // Pages that wait to be collected do not keep a restore from beginning.
  first.extension = kv::Extend(
      {restore_.id == 0 ? kv::KeyKinds::kLong : kv::KeyKinds::kPages});
  kv::KeyWalk walk(kv::KeyWalk::Kind::kList, std::move(first));
  walk.SelectSlots(facts_.function,
                   [this](kv::Slot slot) { return IsScanned(slot); });
  while (!walk.done()) {
    const absl::StatusOr<kv::Result> result = cluster_.Execute(walk.Next());
    if (!result.ok()) return result.status();
    if (result->page == nullptr || !result->page->HasValidNext()) {
      return absl::InternalError("a server sent a malformed page");
    }
    walk.Add(*result);
    for (kv::ScanPage::Entry& entry : result->page->entries) {
      const kv::Slot slot = kv::SlotOf(facts_.function, entry.key);
      if (!IsScanned(slot)) continue;
      const absl::StatusOr<bool> continues = visit(slot, entry);
      if (!continues.ok() || !*continues) return continues.status();
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<std::string>> RestoreTarget::FindKey() {
  std::optional<std::string> key;
  if (restore_.id == 0 && facts_.restore.awaited) return key;
  const absl::Status status =
      Scan(1, [&key](kv::Slot, kv::ScanPage::Entry& entry) {
        key = std::move(entry.key);
        return false;
      });
  if (!status.ok()) return status;
  return key;
}

absl::StatusOr<bool> RestoreTarget::HasKey(
    absl::string_view prefix,
    absl::FunctionRef<bool(absl::string_view)> matches) const {
  if (!is_standby() && facts_.restore.awaited) return false;
  // Only a standby's step may read closed keys outside its own prefix.
  RestoreTarget all(
      &cluster_, facts_,
      {.id = is_standby() ? restore_.id : 0, .prefix = std::string(prefix)});
  bool found = false;
  const absl::Status status =
      all.Scan(0, [&](kv::Slot, kv::ScanPage::Entry& entry) {
        found = matches(entry.key);
        return !found;
      });
  if (!status.ok()) return status;
  return found;
}

absl::Status ChangeMap(Cluster* cluster, const kv::BackupRequest& change,
                       kv::ClusterFacts* facts) {
  absl::StatusOr<kv::BackupAnswer> answer =
      cluster->Ask(kMetadataGroup, change);
  if (!answer.ok()) return answer.status();
  if (!answer->rejection.empty() || !answer->facts) {
    return absl::FailedPreconditionError(answer->rejection);
  }
  *facts = *std::move(answer->facts);
  return absl::OkStatus();
}

absl::Status RestoreTarget::Change(RestoreStep step) {
  if (!step_) {
    return ChangeMap(&cluster_, kv::ChangeRestore{step, restore_}, &facts_);
  }
  using Step = kv::ChangeStandby::Step;
  step_->step = step == RestoreStep::kBegin ? Step::kBegin : Step::kProgress;
  step_->restore = restore_;
  return ChangeMap(&cluster_, *step_, &facts_);
}

absl::StatusOr<kv::Version> RestoreTarget::Close() {
  if (restore_.id == 0) {
    restore_.id = facts_.restore.begun + 1;
    if (KV739_PLANTED(B8_steps_share_an_id) && facts_.restore.running &&
        facts_.restore.running->arguments == restore_.arguments) {
      --restore_.id;
    }
    const absl::Status status = Change(RestoreStep::kBegin);
    // Otherwise it may have begun.
    if (absl::IsFailedPrecondition(status)) restore_.id = 0;
    if (!status.ok()) return status;
  }
  return PutBarrier(&cluster_, facts_.map_epoch);
}

absl::StatusOr<kv::Version> PutBarrier(Cluster* cluster, uint64_t map_epoch) {
  const auto closing = [map_epoch](raft::GroupId) {
    return kv::RaiseFloor{0, map_epoch};
  };
  absl::Status status = cluster->AskAll(closing).status();
  // Writes that were proposed until then may have higher versions. A cut waits
  // for those across groups, and a second entry follows the others.
  if (status.ok()) status = CutMaker(cluster).Make(std::nullopt).status();
  if (!status.ok()) return status;
  return cluster->AskAll(closing);
}

absl::Status RestoreTarget::Note(kv::Version floor, uint32_t next_slot) {
  restore_.floor = floor;
  restore_.next_slot = next_slot;
  absl::Status status = Change(RestoreStep::kProgress);
  const std::optional<kv::Restore>& running = facts_.restore.running;
  if (!status.ok() || (running && running->floor == floor)) return status;
  return absl::FailedPreconditionError(
      "another command has taken over or is abandoning this restore");
}

absl::Status RestoreTarget::RaiseVersions() {
  return cluster_
      .AskAll([this](raft::GroupId) {
        return kv::RaiseFloor{restore_.floor, 0};
      })
      .status();
}

absl::StatusOr<uint64_t> RestoreTarget::DeleteUpTo(kv::Version version,
                                                   uint64_t batch_bytes) {
  RestoreWriter writer(&cluster_, restore_.id, batch_bytes);
  writer.SetOwners(facts_.owners);
  Progress progress{.phase = Progress::Phase::kDeleting,
                    .total = kv::kSlotCount};
  bool takes_pages = false;
  bool has_pages = false;
  const auto visit = [&](kv::Slot slot,
                         kv::ScanPage::Entry& entry) -> absl::StatusOr<bool> {
    if (std::exchange(progress.done, slot) != slot) {
      cluster_.environment().OnProgress(progress);
    }
    if (entry.version > version) return true;
    if (!takes_pages && kv::RootOfPage(entry.key)) {
      has_pages = true;
      return true;
    }
    ++progress.keys;
    if (!kv::IsPageKey(entry.key)) ++deleted_keys_;
    const absl::Status deleted = writer.Delete(slot, std::move(entry.key));
    if (!deleted.ok()) return deleted;
    return true;
  };
  absl::Status status;
  do {
    status = Scan(0, visit);
    if (status.ok()) status = writer.Drain();
  } while (status.ok() && has_pages && !std::exchange(takes_pages, true));
  if (!status.ok()) return status;
  return progress.keys;
}

absl::StatusOr<kv::KeySum> RestoreTarget::Count() {
  constexpr int kMaxCounts = 8;
  CutMaker cuts(&cluster_);
  kv::ChecksumScope scope{restore_.prefix, restore_.slots};
  for (int counts = 1;; ++counts, scope.all_replicas = true) {
    const absl::StatusOr<Cut> cut = cuts.Make(scope);
    if (!cut.ok()) return cut.status();
    absl::StatusOr<kv::KeySum> sum =
        Collect(&cluster_, *cut, scope.all_replicas);
    if (!absl::IsUnavailable(sum.status()) || counts == kMaxCounts) return sum;
  }
}

absl::Status RestoreTarget::Open(RestoreStep step) {
  absl::Status status = Change(step);
  if (status.ok()) AnnounceMap(&cluster_, facts_);
  return status;
}

void AnnounceMap(Cluster* cluster, const kv::ClusterFacts& facts) {
  cluster->TellAll(facts.groups, [&facts](raft::GroupId) {
    return kv::RaiseFloor{0, facts.map_epoch};
  });
}

}  // namespace kv739::backup
