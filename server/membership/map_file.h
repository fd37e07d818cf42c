// The file `cluster_map` of a data directory: the newest cluster map that this
// node knew (kv/directory/directory.h has the form). With it a server finds its
// cluster again when the cluster file is old, and knows that it has left.
#ifndef KV739_SERVER_MAP_FILE_H_
#define KV739_SERVER_MAP_FILE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/synchronization/mutex.h"
#include "kv/cluster/cluster_map.h"
#include "kv/store/encryption.h"
#include "server/base/background.h"
#include "server/membership/map_holder.h"

namespace kv739::server {

// Durable when it returns OK; after an error the old or the new one is there.
absl::Status WriteMapFile(const std::string& path, const kv::ClusterMap& map,
                          const kv::Keyring& keys = {});

// kv::DecodeClusterMap, for the bytes of another server or life of this one.
absl::StatusOr<kv::ClusterMap> DecodeMap(absl::string_view bytes);
// The error of DecodeMap and ReadMapFile that ends a server, with
// kExitDirectory: this program does not know the cluster's feature level.
bool IsTooNew(const absl::Status& status);

// Null when there is no such file; DATA_LOSS when it is damaged.
absl::StatusOr<std::shared_ptr<const kv::ClusterMap>> ReadMapFile(
    const std::string& path, const kv::Keyring& keys = {});

// Keeps the file up with a MapHolder. A map that cannot be written is told of
// in the log and tried again with the next one.
class MapSaver {
 public:
  // `epoch` is in the file already. All must outlive it; jobs of `background`
  // must have ended when it goes.
  MapSaver(std::string path, const MapHolder* maps, Background* background,
           uint64_t epoch, kv::Keyring keys = {})
      : path_(std::move(path)),
        keys_(std::move(keys)),
        maps_(maps),
        background_(background),
        saved_(epoch) {}

  // Never blocks; any thread. At most one write waits: it takes the newest.
  void OnNewMap();
  // Blocks for the disk. Returns false if the file could not be written.
  bool Save();

 private:
  const std::string path_;
  const kv::Keyring keys_;
  const MapHolder* const maps_;
  Background* const background_;
  std::atomic<bool> waiting_{false};
  absl::Mutex mutex_;
  uint64_t saved_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace kv739::server

#endif  // KV739_SERVER_MAP_FILE_H_
