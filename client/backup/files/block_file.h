// What all files of a backup have in common: a header, compressed and perhaps
// encrypted blocks, and a checksum (docs/internals/backup_format.md). Errors
// are those of repository.h.
#ifndef KV739_CLIENT_BACKUP_FILES_BLOCK_FILE_H_
#define KV739_CLIENT_BACKUP_FILES_BLOCK_FILE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/backup/files/record_file.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace kv739::backup {

// A file has the first format that can hold it, so that older programs read
// what they can.
inline constexpr uint8_t kFirstFileFormat = 1;
inline constexpr uint8_t kNamespaceFileFormat = 2;  // only manifests
inline constexpr uint8_t kTraitsFileFormat = 3;     // only manifests
inline constexpr uint8_t kNewestFileFormat = kTraitsFileFormat;
// Before compression. Only a block with one large record exceeds the first.
inline constexpr size_t kBlockBytes = 256 << 10;
inline constexpr size_t kMaxBlockBytes = 1 << 20;
inline constexpr size_t kSha256Bytes = 32;

enum class FileContent : uint8_t { kManifest, kRecords, kNotice };

std::string Sha256(absl::string_view bytes);
absl::Status CorruptFile(absl::string_view name, absl::string_view why);
// Ends a file with the checksum of all that it has.
void AppendFileChecksum(std::string* file);
// It means something only if BlockReader accepts the file.
uint8_t FormatOfFile(absl::string_view file);

class BlockCipher;
struct FreeZstdContext {
  void operator()(ZSTD_CCtx_s* context) const;
  void operator()(ZSTD_DCtx_s* context) const;
};

class BlockWriter {
 public:
  BlockWriter(FileContent content, const std::optional<EncryptionKey>& key,
              uint8_t format = kFirstFileFormat);
  ~BlockWriter();

  void Reserve(size_t file_bytes) { file_.reserve(file_bytes); }
  void Add(absl::string_view block) { Append(block, /*last=*/false); }
  std::string Finish(absl::string_view last_block);

 private:
  void Append(absl::string_view block, bool last);

  std::string file_;
  std::string frame_;
  std::unique_ptr<ZSTD_CCtx_s, FreeZstdContext> zstd_;
  std::unique_ptr<BlockCipher> cipher_;
};

class BlockReader {
 public:
  BlockReader();
  ~BlockReader();

  // Checks the header, the checksum and the key. It may be called again.
  absl::Status Open(std::string name, std::string file, FileContent content,
                    const std::optional<EncryptionKey>& key);
  bool done() const { return done_; }
  // Unless done(). A block may be empty.
  absl::Status Next(std::string* block);
  const std::string& name() const { return name_; }

 private:
  absl::Status OpenCipher(bool encrypted,
                          const std::optional<EncryptionKey>& key);
  absl::Status Decompress(absl::string_view frame, std::string* block);

  std::string name_;
  std::string file_;  // without its checksum
  size_t offset_ = 0;
  bool done_ = true;
  std::unique_ptr<ZSTD_DCtx_s, FreeZstdContext> zstd_;
  std::unique_ptr<BlockCipher> cipher_;
};

// For files that are small enough to be handled whole.
inline constexpr size_t kMaxSmallFileBytes = 4 << 20;  // before compression
std::string EncodeSmallFile(FileContent content, absl::string_view bytes,
                            const std::optional<EncryptionKey>& key,
                            uint8_t format = kFirstFileFormat);
absl::StatusOr<std::string> DecodeSmallFile(
    std::string name, std::string file, FileContent content,
    const std::optional<EncryptionKey>& key);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_BLOCK_FILE_H_
