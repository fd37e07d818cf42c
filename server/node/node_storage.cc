#include "server/node/node_storage.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include "kv/base/descriptor.h"
#include "server/log/logging.h"
#include "server/metrics/timed_file_system.h"
#include "server/os/exit_code.h"
#include "server/os/process_end.h"

namespace kv739::server {
namespace {

bool CopiesOnWrite(const std::string& directory) {
  constexpr uint32_t kZfs = 0x2fc12fc1;
  constexpr uint32_t kBcachefs = 0xca451a4e;
  struct statfs disk = {};
  if (statfs(directory.c_str(), &disk) != 0) return false;
  const auto type = static_cast<uint32_t>(disk.f_type);
  return type == BTRFS_SUPER_MAGIC || type == kZfs || type == kBcachefs;
}

// Otherwise btrfs reports freed space only after up to 30 s. It does not wait.
void StartBtrfsCommit(const std::string& directory) {
  const kv::Descriptor file(open(directory.c_str(), O_RDONLY | O_CLOEXEC));
  if (CopiesOnWrite(directory))
    ioctl(file.get(), BTRFS_IOC_START_SYNC, nullptr);
}

}  // namespace

absl::Status NodeStorage::Start() {
  if (const uint64_t limit = config_.settings.storage_max_bytes;
      limit != 0 && limit < 2 * config_.settings.disk_reserve_bytes) {
    return WithExit(
        absl::InvalidArgumentError("storage.max_bytes must be at least twice "
                                   "storage.disk_reserve_bytes"),
        kExitUsage);
  }
  DataDirectory* const directory = identity_->directory();
  file_system_ = MakeTimedFileSystem(wal::FileSystem::Posix(), &sync_monitor_);
  disk_ = kv::SpaceLedger::Open(directory->db_path(), directory->wal_path(),
                                config_.settings.disk_reserve_bytes,
                                config_.settings.storage_max_bytes);
  auto storage = OpenServerStorage(
      {config_.settings, config_.memory.bytes, directory, file_system_.get(),
       identity_->first_map(), identity_->self().id, identity_->HasOnlyCopy(),
       disk_.get()});
  if (!storage.ok()) return storage.status();
  opened_ = *std::move(storage);
  for (const HostedReplica& replica : opened_.replicas) {
    LogInfo(EventType::kStorage, replica.group, ": last index ",
            replica.state.last_index.value(), ", applied index ",
            replica.state.applied.value(), ", ", replica.state.entries.size(),
            replica.state.entries.size() == 1 ? " entry" : " entries",
            " to replay, ", replica.state.hard_state.term);
  }
  if (CopiesOnWrite(directory->db_path()) ||
      CopiesOnWrite(directory->wal_path())) {
    LogWarn(
        EventType::kStorage,
        "the data directory is on a file system that copies on write, so no "
        "space can be set aside; if the disk fills up, deletes and a restart "
        "may have to wait for space. Prefer ext4 or XFS");
  }
  disk_->Check();
  if (disk_->full()) LogWarn(EventType::kStorage, disk_->Describe());
  disk_->SetWaiting(true);
  wal_thread_ = wal::WalThread::Start(
      opened_.wal.get(),
      [this](const absl::Status& status) {
        if (!absl::IsResourceExhausted(status)) DieOf(status);
        RestartIfOutOfSpace(status);
      },
      nullptr, disk_->log());
  reclaimer_ = std::make_unique<SpaceReclaimer>(SpaceReclaimer::Parts{
      opened_.engine.get(), disk_.get(), [this](bool trimming) {
        wal_thread_->SetTrimming(trimming || wal_stats().converting);
      }});
  resources_ = std::make_unique<ResourceMonitor>(ResourceMonitor::Parts{
      directory->db_path(), config_.memory.bytes,
      [this] { return disk_->free_bytes(); },
      [this] {
        const wal::WalStats wal = opened_.wal->stats();
        return reclaimer_->store_bytes() +
               (wal.segments + wal.spares) * config_.settings.wal_segment_bytes;
      },
      config_.settings.storage_max_bytes});
  directory->FollowConversion();
  return absl::OkStatus();
}

std::vector<HostedReplica> NodeStorage::Equip(HostParts* parts) {
  DataDirectory* const directory = identity_->directory();
  parts->engine = opened_.engine.get();
  parts->log = wal_thread_.get();
  parts->disk = disk_.get();
  parts->install_dir = directory->install_path();
  parts->remember_lost_log = [directory](raft::GroupId group,
                                         const LostLog& log) {
    return directory->AddLostLog(group, log);
  };
  parts->on_failure = [this, directory](const absl::Status& status) {
    if (absl::IsAborted(status)) StartAfresh(status);
    EndDamagedStore(opened_.engine.get(), directory, identity_->HasOnlyCopy());
    DieOf(status);
  };
  return std::exchange(opened_.replicas, {});
}

void NodeStorage::LookAfter() const {
  if (disk_->full()) StartBtrfsCommit(identity_->directory()->db_path());
  if (disk_->has_waiters()) {
    reclaimer_->Respond(absl::ResourceExhaustedError(
        "not enough free disk space to compact; remove other files or "
        "enlarge the disk"));
  }
  RestartIfOutOfSpace(opened_.engine->background_error());
  // An idle server must not wait for a write to find that its store has failed.
  if (!opened_.engine->background_error().ok() && !identity_->HasOnlyCopy()) {
    EndDamagedStore(opened_.engine.get(), identity_->directory(),
                    /*only_copy=*/false);
  }
  resources_->LookAtDisk();
  identity_->directory()->FollowConversion();
}

// Writes wait for space. They fail only at a stop, or if a sync of a directory
// or of the store has failed, which cannot safely be repeated.
void NodeStorage::RestartIfOutOfSpace(const absl::Status& status) const {
  if (absl::IsResourceExhausted(status) && disk_->waits()) StartAfresh(status);
}

void NodeStorage::ReadCondition(Condition* condition) const {
  if (disk_->known()) {
    condition->disk = {disk_->free_bytes(), disk_->reserve_bytes(),
                       disk_->full() ? disk_->Describe() : std::string(),
                       resources_->disk_total_bytes()};
  }
  condition->store = opened_.engine->background_error();
  condition->encryption = identity_->directory()->encryption();
  condition->store_bytes = reclaimer_->store_bytes();
  condition->reclaimed_bytes = reclaimer_->reclaimed_bytes();
  const SyncMonitor::Snapshot syncs = sync_monitor_.Read();
  condition->sync_nanos = syncs.oldest_nanos;
  condition->sync_failures = syncs.failures;
}

void NodeStorage::StopWaiting() {
  if (disk_ != nullptr) disk_->SetWaiting(false);
  if (reclaimer_ != nullptr) reclaimer_->Stop();
}

void NodeStorage::Flush() {
  const absl::Status status = opened_.engine->Flush();
  if (!status.ok()) {
    // Nothing is lost: the log replays it.
    LogWarn(EventType::kStorage, "cannot flush the store: ", status.ToString());
  } else {
    LogInfo(EventType::kServer, "data flushed");
  }
}

}  // namespace kv739::server
