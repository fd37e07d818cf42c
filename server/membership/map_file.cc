#include "server/membership/map_file.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/directory/directory.h"
#include "server/base/durable_file.h"
#include "server/log/logging.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

constexpr size_t kMaxMapBytes = 4 << 20;

}  // namespace

absl::Status WriteMapFile(const std::string& path, const kv::ClusterMap& map,
                          const kv::Keyring& keys) {
  return WriteFileDurably(path,
                          kv::EncryptFile(keys, kv::EncodeClusterMap(map)));
}

absl::StatusOr<kv::ClusterMap> DecodeMap(absl::string_view bytes) {
  auto map = kv::DecodeClusterMap(bytes);
  if (!absl::IsFailedPrecondition(map.status())) return map;
  return WithExit(map.status(), kExitDirectory);
}

bool IsTooNew(const absl::Status& status) {
  return absl::IsFailedPrecondition(status) &&
         ExitCodeOf(status) == kExitDirectory;
}

absl::StatusOr<std::shared_ptr<const kv::ClusterMap>> ReadMapFile(
    const std::string& path, const kv::Keyring& keys) {
  const auto bytes = ReadDataFile(path, kMaxMapBytes, keys);
  if (absl::IsNotFound(bytes.status())) return nullptr;
  if (!bytes.ok()) return absl::DataLossError(bytes.status().message());
  auto map = DecodeMap(*bytes);
  if (IsTooNew(map.status())) return map.status();
  if (!map.ok()) {
    return absl::DataLossError(
        absl::StrCat(path, " is corrupt: ", map.status().message()));
  }
  return std::make_shared<const kv::ClusterMap>(*std::move(map));
}

void MapSaver::OnNewMap() {
  if (waiting_.exchange(true)) return;
  background_->Run([this] { Save(); });
}

// The lock is held while it writes: for Save() alone, which blocks anyway.
bool MapSaver::Save() {
  const absl::MutexLock lock(&mutex_);
  waiting_.store(false);
  const MapHolder::Map map = maps_->Get();
  if (map->epoch <= saved_) return true;
  const absl::Status status = WriteMapFile(path_, *map, keys_);
  if (status.ok()) {
    saved_ = map->epoch;
  } else {
    LogWarn(EventType::kStorage, "cluster map of epoch ", map->epoch,
            " could not be saved: ", status.ToString());
  }
  return status.ok();
}

}  // namespace kv739::server
