// A backup's files in their storage. Not thread-safe.
//
// Errors name the file. DATA_LOSS: it is missing, cut, changed or of another
// chain. PERMISSION_DENIED: it needs a key, or another one. UNIMPLEMENTED: its
// format is newer than this program. Others are the storage's, whose denial of
// a read becomes FAILED_PRECONDITION.
#ifndef KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_
#define KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/files/manifest.h"
#include "client/backup/files/read_ahead.h"
#include "client/backup/files/record_file.h"
#include "client/backup/storage.h"

namespace kv739::backup {

// Whether the error is one of the three above. Other files may be readable.
bool IsFileProblem(const absl::Status& status);

// One listing of the storage, or of some of its chains.
struct Catalog {
  struct File {
    FileName name;
    uint64_t bytes = 0;
  };
  std::vector<File> files;             // by name
  std::vector<std::string> temporary;  // left by a crash
  std::vector<std::string> foreign;    // no backup's
  // The files of chains that have a PruneMarker(). They are no backup anymore.
  std::vector<StoredFile> pruned;

  static Catalog FromListing(const std::vector<StoredFile>& listing);

  uint64_t HighestNumber() const;  // 0 without files
  // The manifest with the highest number of each chain; newest chain first.
  std::vector<FileName> LastManifests() const;
  // The restore points of all chains, by date; the oldest first.
  std::vector<FileName> Points() const;
  // The notices that no manifest of their chain has followed.
  std::vector<FileName> LoneNotices() const;
  // Dates decide only between chains that were written at the same time, so a
  // clock that was set back hides no point.
  std::optional<FileName> Newest(const std::vector<FileName>& points) const;
};

absl::string_view FolderOf(absl::string_view name);  // empty if it has none
// An empty file that says that the chain is being removed.
std::string PruneMarker(absl::string_view chain);
// Such as "point 17 (2026-12-26T12:00:00.000Z)".
std::string DescribePoint(const FileName& point);
// The DATA_LOSS for one of Catalog::LoneNotices().
absl::Status MissingManifest(const FileName& notice);

// What the first files in a chain's folder say.
struct ChainStart {
  std::string folder;
  uint64_t number = 0;  // the lowest one; unlike dates, these never go back
  std::optional<FileName> manifest;  // the first one
};

// What the file of a manifest holds.
struct StoredManifest {
  Manifest manifest;
  // The date of the newest `counted` of the chain up to here, if it matched.
  std::optional<uint64_t> verified_unix_ms;
  FileRef file;  // not stored

  static auto Fields(auto& self) {
    return std::tie(self.manifest, self.verified_unix_ms);
  }
};

// A chain up to one of its manifests.
struct Chain {
  ChainHead head;
  std::vector<FileRef> base;
  std::vector<FileRef> events;
  std::vector<FileRef> notices;
  std::vector<FileRef> manifests;
  std::vector<std::string> tokens;
  FileRef last;            // that manifest
  ChainPosition position;  // of that manifest
  std::optional<Cut> newest_point;
  uint64_t newest_number = 0;  // of that point
  std::optional<CountedCut> newest_counted;
  bool mismatch = false;  // the files did not come to it; set by LoadChain()
  std::vector<kv::NamespaceSettings> namespaces = {};
  kv::ClusterTraits traits = {};

  // Takes in the next manifest, which was stored as `file`.
  void Add(const Manifest& manifest, FileRef file);
};

struct PointChoice {
  std::optional<uint64_t> at_unix_ms;  // the last point not after it
  std::optional<uint64_t> number;
  // The last manifest of the newest chain that has a point, even without a cut.
  bool loose = false;

  bool is_newest() const { return !at_unix_ms && !number; }
};
// The newest point by default. For a date, the last point not after it, however
// much older that is: the caller should show its date. NOT_FOUND, with the
// first and the last point and the gaps, for an unknown number, and for a date
// before the first point. DATA_LOSS if the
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
  // The cost of the next three does not grow with the number of restore points.
  // All chains, in the order in which they began.
  absl::StatusOr<std::vector<ChainStart>> ListStarts();
  // The files of a chain that sort after `after`, which may be "FOLDER/", and
  // all later chains. If there is no such chain, it goes back to the one before
  // the newest chain with a restore point, since those two may overlap.
  absl::StatusOr<Catalog> ListRecent(const std::string& after = "");
  // The chains up to the last one that began by that date, and the chain
  // `also`.
  absl::StatusOr<Catalog> ListOld(uint64_t unix_ms, const std::string& also);
  // Of a chain that one of these has found.
  absl::StatusOr<ChainHead> ReadHead(const std::string& folder);

  // `read_back` also fetches the file and compares it.
  absl::StatusOr<FileRef> Write(const FileName& name, absl::string_view file,
                                bool read_back);
  // Both read the file back. The notice is `manifest` with another kind. A
  // manifest may also fail with the errors of reading the previous one.
  absl::StatusOr<FileRef> WriteNotice(const FileName& manifest);
  absl::StatusOr<FileRef> WriteManifest(const Manifest& manifest);

  // Checks the size and the SHA-256.
  absl::StatusOr<std::string> Read(const FileRef& file);
  absl::StatusOr<StoredManifest> ReadManifest(const FileName& name);
  absl::StatusOr<StoredManifest> ReadManifest(const FileRef& file);
  // Visits `last` and the manifests before it. CANCELLED if `visit` is false.
  absl::Status WalkBack(const FileName& last,
                        const std::function<bool(StoredManifest)>& visit);
  // Follows `previous` back to the head. It reads no base and no events,
  // and no manifests before the last one of `known`.
  absl::StatusOr<Chain> LoadChain(const FileName& last,
                                  const Chain& known = {});
  // Finds missing and truncated files by one listing.
  absl::Status CheckPresent(const Chain& chain);
  // The file of the last read that gave DATA_LOSS, since ForgetLostFile().
  const std::optional<FileName>& lost_file() const { return lost_; }
  void ForgetLostFile() { lost_.reset(); }

 private:
  ReadAhead* ReadAheadOf(absl::string_view name);  // null for other kinds
  void NoteListing(const std::vector<StoredFile>& listing);
  // Appends the files of the folder of `after` that sort after it.
  absl::Status ListAfter(const std::string& after,
                         std::vector<StoredFile>* files);
  absl::StatusOr<std::string> Fetch(const std::string& name);
  template <typename Result>
  Result NoteLoss(const std::string& name, Result result);

  Storage& storage_;
  const std::optional<EncryptionKey> key_;
  ReadAhead manifests_;
  ReadAhead events_;
  std::optional<FileName> lost_;
  // As of the last ListStarts().
  std::vector<ChainStart> starts_;
  std::vector<StoredFile> outside_;  // of the chains' folders
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_REPOSITORY_H_
