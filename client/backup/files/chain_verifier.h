// Checks the files of one chain, with all its forks. It keeps the names of the
// files in memory, but not the cuts.
#ifndef KV739_CLIENT_BACKUP_FILES_CHAIN_VERIFIER_H_
#define KV739_CLIENT_BACKUP_FILES_CHAIN_VERIFIER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/files/merge.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

struct ChainFindings {
  std::map<std::string, absl::Status> problems;  // by file
  std::set<std::string> named;                   // by a manifest, or one itself
  uint64_t readable_manifests = 0;
  uint64_t restoring_points = 0;  // see Cut::restoring()
  uint64_t files = 0;
  uint64_t bytes = 0;
  uint64_t comparisons = 0;
  uint64_t compared_unix_ms = 0;  // of the newest comparison
  uint64_t keys = 0;              // at that cut
};

// The calls fail only with the errors of the storages, and CANCELLED.
class ChainVerifier {
 public:
  // `on_read` gets the bytes read since its last call; false cancels.
  ChainVerifier(Repository* repository, std::function<bool(uint64_t)> on_read)
      : repository_(*repository), on_read_(std::move(on_read)) {}

  // Reads these manifests, the ones before them, and all files that they name.
  absl::Status ReadFiles(const std::vector<FileName>& manifests);
  // Then compares the states that are whole with the replicas' checksums.
  absl::Status Compare(Storage* scratch, const MergeLimits& limits);

  std::vector<FileName> WholePoints() const;
  ChainFindings TakeFindings() { return std::move(findings_); }

 private:
  struct Node {
    FileName name;
    FileRef file;  // as it was read; empty if that failed
    std::optional<FileRef> previous;
    std::vector<FileRef> base;
    std::vector<FileRef> events;
    std::optional<FileRef> notice;
    std::optional<kv::SlotFunction> function;  // none without the head
    Node* parent = nullptr;
    bool whole = false;  // it, its ancestors and all their files
    bool to_compare = false;
    bool restoring = false;
  };
  // Cuts along one path that a single merge can count.
  struct Batch {
    MergeInput input;
    std::vector<std::vector<kv::Millis>> clocks;
    struct Expected {
      const Node* node;
      Node* first_unchecked;  // the one after the previous comparison
      uint64_t unix_ms;
      kv::KeySum sum;
    };
    std::vector<Expected> expected;
    Node* first_unchecked = nullptr;  // for the next of them
  };

  absl::Status ReadManifests(std::vector<FileName> pending);
  void LinkToPrevious(Node* node);
  absl::Status ReadFilesOf(Node* node);
  absl::Status ReadRecords(const FileRef& file, bool base,
                           std::optional<kv::SlotFunction> function);
  absl::Status ReadNotice(const FileRef& file);
  absl::Status Note(const std::string& file, uint64_t bytes,
                    const absl::Status& status);

  absl::Status ComparePath(Node* last, Storage* scratch,
                           const MergeLimits& limits);
  absl::Status AddToBatch(Node* node, Batch* batch, Storage* scratch);
  absl::Status CompareBatch(Batch* batch, Storage* scratch);
  absl::StatusOr<std::vector<kv::KeySum>> Count(const Batch& batch,
                                                Storage* scratch);
  bool Matches(const Batch::Expected& expected, const kv::KeySum& sum);
  void Reject(const Batch::Expected& expected, const absl::Status& why);

  Repository& repository_;
  const std::function<bool(uint64_t)> on_read_;
  // By number and name, so each comes after its parent.
  std::map<std::pair<uint64_t, std::string>, Node> nodes_;
  ChainFindings findings_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_CHAIN_VERIFIER_H_
