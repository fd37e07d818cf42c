#include "server/join/storage.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/identity_file.h"
#include "server/config/store_sizes.h"
#include "server/log/logging.h"
#include "server/os/exit_code.h"
#include "server/os/process_end.h"
#include "server/os/usable_memory.h"
#include "server/replica/replica_store.h"

namespace kv739::server {
namespace {

absl::Status OnlyCopyIsCorrupt(const absl::Status& damage) {
  return WithExit(
      absl::DataLossError(absl::StrCat(
          "the store is corrupt: ", damage.message(),
          ". No other server has a copy to rebuild it from, so the data "
          "directory was left in place. Check the disk, then start a server "
          "with an empty data directory and run `kv739 restore`")),
      kExitDirectory);
}

class StorageOpener {
 public:
  explicit StorageOpener(const StorageParts& parts)
      : parts_(parts), directory_(parts.directory) {}

  absl::Status OpenStorage();
  ServerStorage Take() {
    return {std::move(engine_), std::move(wal_), std::move(replicas_)};
  }

 private:
  absl::Status ReadStorage();
  absl::Status OpenEngine();
  absl::Status OpenLog();
  absl::Status SetStoreAside(const absl::Status& damage);
  absl::Status BeginAnew();

  const StorageParts& parts_;
  DataDirectory* const directory_;
  std::unique_ptr<kv::Engine> engine_;
  std::unique_ptr<wal::Wal> wal_;
  std::vector<HostedReplica> replicas_;
};

absl::Status StorageOpener::OpenStorage() {
  if (directory_->setting_aside()) {
    absl::Status status = BeginAnew();
    if (!status.ok()) return status;
  }
  const std::string damage = directory_->damage();
  absl::Status status = damage.empty()
                            ? ReadStorage()
                            : MarkStoreDamage(absl::DataLossError(damage));
  // Of a first start there is nothing that others could have.
  if (!IsStoreDamage(status) || !directory_->initialized()) return status;
  if (parts_.only_copy) return OnlyCopyIsCorrupt(status);
  status = SetStoreAside(status);
  return status.ok() ? ReadStorage() : status;
}

// Gives up a store that cannot be read. Others have what it had.
absl::Status StorageOpener::SetStoreAside(const absl::Status& damage) {
  engine_.reset();
  if (wal_ == nullptr) {
    absl::Status status = OpenLog();
    if (!status.ok()) {
      LogError(EventType::kStorage,
               "cannot read the WAL either: ", status.ToString());
      return damage;
    }
  }
  const LostLogs lost =
      RememberLogs(wal_->recovered(), directory_->lost_logs());
  wal_.reset();
  absl::Status status = directory_->SetAside(lost);
  if (!status.ok()) {
    return WithExit(absl::DataLossError(absl::StrCat(
                        damage.message(),
                        ". Cannot quarantine the store to rebuild it from the "
                        "other servers: ",
                        status.message(),
                        ". Alternatively, move the whole data directory away "
                        "and start this server with an empty one")),
                    kExitDirectory);
  }
  LogError(EventType::kStorage, "the store is corrupt: ", damage.message(),
           ". The store and its WAL were quarantined in ",
           directory_->DamagedPath(),
           ", and this server is being rebuilt from the other servers. That "
           "directory holds all of this server's previous data: keep it until "
           "`kv739 status` no longer reports the corruption");
  return BeginAnew();
}

// The votes are durable, and the new store is there, before anything goes on.
absl::Status StorageOpener::BeginAnew() {
  absl::Status status = OpenLog();
  if (status.ok()) status = CarryVotes(directory_->lost_logs(), wal_.get());
  wal_.reset();
  if (status.ok()) status = OpenEngine();
  if (status.ok()) status = directory_->FinishSetAside();
  return status.ok() ? status : WithExit(status, kExitDirectory);
}

absl::Status StorageOpener::OpenEngine() {
  kv::EngineOptions options = EngineOptionsOf(parts_.settings);
  options.low_memory = parts_.memory_bytes < kLowMemoryBytes;
  options.space = parts_.space;
  options.keys = directory_->keys();
  auto engine = kv::OpenRocksEngine(directory_->db_path(), options);
  if (!engine.ok()) {
    return WithExit(MarkStoreDamage(engine.status()), kExitDirectory);
  }
  kv::BufferOptions buffer =
      BufferOptionsOf(parts_.settings, parts_.memory_bytes);
  buffer.spill_directory = directory_->db_path();
  buffer.encrypts_spills = !options.keys.empty();
  buffer.space = parts_.space;
  engine_ = kv::NewBufferedEngine(*std::move(engine), buffer);
  return absl::OkStatus();
}

absl::Status StorageOpener::OpenLog() {
  wal::WalOptions wal_options;
  wal_options.segment_bytes = parts_.settings.wal_segment_bytes;
  wal_options.spare_segments = parts_.settings.wal_spare_segments;
  wal_options.cache_bytes = parts_.settings.wal_cache_bytes;
  wal_options.direct = parts_.settings.wal_direct_io;
  wal_options.keys = directory_->keys();
  wal_options.space = parts_.space->log();
  auto wal =
      wal::Wal::Open(parts_.file_system, directory_->wal_path(), wal_options);
  if (!wal.ok()) return WithExit(wal.status(), kExitDirectory);
  wal_ = *std::move(wal);
  return absl::OkStatus();
}

absl::Status StorageOpener::ReadStorage() {
  absl::Status opened;
  if (engine_ == nullptr) opened = OpenEngine();
  if (opened.ok()) opened = OpenLog();
  if (!opened.ok()) return opened;
  if (!directory_->initialized()) {
    absl::Status status =
        CreateReplicas(engine_.get(), wal_.get(), parts_.first, parts_.self);
    if (status.ok()) status = directory_->MarkInitialized();
    if (!status.ok()) return WithExit(status, kExitDirectory);
    LogInfo(EventType::kStorage, "new data directory, cluster ",
            FormatId(directory_->identity().cluster_id), ", node ",
            FormatId(parts_.self.value()));
  }
  auto replicas =
      LoadReplicas(engine_.get(), wal_.get(), directory_->install_path());
  if (!replicas.ok()) return WithExit(replicas.status(), kExitDirectory);
  replicas_ = *std::move(replicas);
  if (!SetLostEnds(directory_->lost_logs(), &replicas_)) {
    absl::Status status = directory_->ForgetLostLogs();
    if (!status.ok()) return status;
    const std::string damaged = directory_->DamagedPath();
    if (!damaged.empty()) {
      LogWarn(
          EventType::kStorage,
          "this server has been rebuilt after its store was corrupt; check the "
          "disk, then delete the quarantined data in ",
          damaged);
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<ServerStorage> OpenServerStorage(const StorageParts& parts) {
  StorageOpener opener(parts);
  if (absl::Status status = opener.OpenStorage(); !status.ok()) return status;
  return opener.Take();
}

// Files that cannot be read stop the store sooner or later, at each start anew.
// The others have what was in them.
void EndDamagedStore(kv::Engine* engine, DataDirectory* directory,
                     bool only_copy) {
  const absl::Status error = engine->background_error();
  if (!absl::IsDataLoss(error)) return;
  if (only_copy) DieOf(OnlyCopyIsCorrupt(error));
  const absl::Status marked = directory->MarkDamage(error.message());
  if (marked.ok()) StartAfresh(error);
  LogError(EventType::kStorage,
           "cannot quarantine the corrupt store: ", marked.message());
}

}  // namespace kv739::server
