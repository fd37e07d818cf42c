// The files that hold keys: of a base, or of events. Records are sorted by
// slot, key and serial (docs/internals/backup_format.md).
#ifndef KV739_CLIENT_BACKUP_FILES_RECORD_FILE_H_
#define KV739_CLIENT_BACKUP_FILES_RECORD_FILE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/cipher.h"
#include "kv/base/item.h"
#include "kv/base/types.h"

namespace kv739::backup {

using kv::EncryptionKey;

// The views are not owned, and `ttl_ms` is not stored.
struct Record : kv::ItemView {
  enum class Kind : uint8_t { kPut, kDelete, kExpired, kTouched };
  Kind kind = Kind::kPut;
  kv::Slot slot = 0;
  absl::string_view key;
  kv::Version serial = 0;  // 0 in a base

  bool exists() const { return kind == Kind::kPut || kind == Kind::kTouched; }
};

// Compresses as records come in.
class RecordWriter {
 public:
  // A file of up to `expected_bytes` is never copied as it grows.
  static std::unique_ptr<RecordWriter> Create(
      const std::optional<EncryptionKey>& key, uint64_t expected_bytes = 0);
  virtual ~RecordWriter() = default;

  virtual void Add(const Record& record) = 0;  // in their order
  // Before compression. The caller ends the file at about 32 MiB.
  virtual uint64_t raw_bytes() const = 0;
  virtual std::string Finish() = 0;  // the file; once
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_RECORD_FILE_H_
