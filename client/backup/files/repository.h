// A backup's files in their storage. Not thread-safe.
//
// Errors name the file. DATA_LOSS: it is missing, cut, changed or of another
// chain. PERMISSION_DENIED: it needs a key, or another one. UNIMPLEMENTED: its
// format is newer than this program. Others are the storage's.
#ifndef KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_
#define KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/files/manifest.h"
#include "client/backup/files/record_file.h"
#include "client/backup/storage.h"

namespace kv739::backup {

// One listing of the storage.
struct Catalog {
  struct File {
    FileName name;
    uint64_t bytes = 0;
  };
  std::vector<File> files;             // by name
  std::vector<std::string> temporary;  // left by a crash
  std::vector<std::string> foreign;    // no backup's

  uint64_t HighestNumber() const;  // 0 without files
  // The manifest with the highest number of each chain; newest chain first.
  std::vector<FileName> LastManifests() const;
  // The restore points of all chains, by date; the oldest first.
  std::vector<FileName> Points() const;
};

// A chain up to one of its manifests.
struct Chain {
  ChainHead head;
  std::vector<FileRef> base;
  std::vector<FileRef> events;
  std::vector<FileRef> notices;
  std::vector<std::string> tokens;
  FileRef last;            // that manifest
  ChainPosition position;  // of that manifest
  std::optional<Cut> newest_point;
  uint64_t newest_number = 0;  // of that point
  std::optional<CountedCut> newest_counted;

  // Takes in the next manifest, which was stored as `file`.
  void Add(const Manifest& manifest, FileRef file);
};

struct PointChoice {
  std::optional<uint64_t> at_unix_ms;  // the last point not after it
  std::optional<uint64_t> number;
  // The last manifest of the newest chain that has a point, even without a cut.
  bool loose = false;
};
// The newest point by default. For a date, the last point not after it, however
// much older that is: the caller should show its date. NOT_FOUND, with the
// first and the last point and the gaps, for an unknown number, and for a date
// before the first point or more than a minute after the last. DATA_LOSS if the
// point that would be chosen has a notice, but its manifest is missing.
absl::StatusOr<FileName> ChoosePoint(const Catalog& catalog,
                                     const PointChoice& choice);

class Repository {
 public:
  // `storage` must outlive it.
  Repository(Storage* storage, std::optional<EncryptionKey> key)
      : storage_(*storage), key_(std::move(key)) {}

  Storage& storage() const { return storage_; }
  const std::optional<EncryptionKey>& key() const { return key_; }

  absl::StatusOr<Catalog> List();

  // `read_back` also fetches the file and compares it.
  absl::StatusOr<FileRef> Write(const FileName& name, absl::string_view file,
                                bool read_back);
  // Both read the file back. The notice is `manifest` with another kind.
  absl::StatusOr<FileRef> WriteNotice(const FileName& manifest);
  absl::StatusOr<FileRef> WriteManifest(const Manifest& manifest);

  // Checks the size and the SHA-256.
  absl::StatusOr<std::string> Read(const FileRef& file);
  // Follows `previous` back to the head. It reads no base and no events.
  absl::StatusOr<Chain> LoadChain(const FileName& last);

 private:
  Storage& storage_;
  const std::optional<EncryptionKey> key_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_
