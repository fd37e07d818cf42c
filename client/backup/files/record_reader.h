// Reads what RecordWriter wrote, and checks each record's size, slot and order.
#ifndef KV739_CLIENT_BACKUP_FILES_RECORD_READER_H_
#define KV739_CLIENT_BACKUP_FILES_RECORD_READER_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "client/backup/files/block_file.h"
#include "client/backup/files/record_file.h"
#include "kv/base/coding.h"

namespace kv739::backup {

// Negative if `a` is first. Serials are not compared.
inline int CompareKeys(const Record& a, const Record& b) {
  return a.slot != b.slot ? a.slot - b.slot : a.key.compare(b.key);
}

class RecordReader {
 public:
  // Without a function, slots are not compared with keys.
  RecordReader(bool base, std::optional<kv::SlotFunction> function)
      : base_(base), function_(function) {}

  // May be called again at the end of a file. The order must then go on.
  absl::Status Open(std::string name, std::string file,
                    const std::optional<EncryptionKey>& key);
  // False at the end of the file, and before Open().
  absl::StatusOr<bool> Next();
  const Record& record() const { return record_; }
  // The views of records stay valid until a Next() for which this was true.
  bool at_end_of_block() const { return in_.done(); }

 private:
  const char* FindFault(const Record& next) const;

  const bool base_;
  const std::optional<kv::SlotFunction> function_;
  BlockReader blocks_;
  std::string block_;
  kv::Reader in_{absl::string_view()};
  Record record_;
  bool has_record_ = false;
  std::string last_key_;  // of the previous block
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_FILES_RECORD_READER_H_
