// Adds files and manifests to one chain. A manifest is written after its files
// are durable. After an error the writer is of no further use.
#ifndef KV739_CLIENT_BACKUP_CHAIN_WRITER_H_
#define KV739_CLIENT_BACKUP_CHAIN_WRITER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/backup/feed_reader.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {

// What the chains of one run share.
struct FileSequence {
  Repository* repository = nullptr;
  uint64_t file_bytes = 0;
  uint32_t run = 0;
  uint64_t next_number = 1;
  uint64_t stored_bytes = 0;  // so far
};

class ChainWriter {
 public:
  // What a manifest says beside its files.
  struct Contents {
    uint64_t unix_ms = 0;
    std::optional<Cut> point;
    std::optional<CountedCut> counted;
    std::vector<std::string> tokens;  // with a point
    bool ends_run = false;
    bool mismatch = false;  // the files do not come to `counted`
    std::vector<kv::NamespaceSettings> namespaces = {};  // with a point
    kv::ClusterTraits traits = {};                       // with a point
  };

  // `chain` has only a head if it is new.
  ChainWriter(FileSequence* files, std::string folder, Chain chain);

  const Chain& chain() const { return chain_; }

  // The base's next keys, and where it continues.
  void AddPage(const kv::ScanPage& page);
  uint32_t base_slot() const { return position_.base_slot; }
  const std::string& base_from() const { return position_.base_from; }
  bool has_base() const { return base_slot() == kv::kSlotCount; }
  uint64_t buffered_bytes() const {
    return base_ != nullptr ? base_->raw_bytes() : 0;
  }

  // Writes the buffered keys, the events, and a manifest. `feed` is the reader
  // that `events` were taken from.
  absl::StatusOr<FileName> Commit(const EventBatch& events,
                                  const FeedReader& feed, Contents contents);

 private:
  absl::Status WriteFile(FileName name, RecordWriter* records,
                         std::vector<FileRef>* files);
  absl::Status WriteEvents(FileName name, const EventBatch& events,
                           std::vector<FileRef>* files);

  FileSequence& files_;
  const std::string folder_;
  Chain chain_;  // what is durable
  const std::vector<kv::Version> start_serials_;
  ChainPosition position_;
  std::unique_ptr<RecordWriter> base_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_CHAIN_WRITER_H_
