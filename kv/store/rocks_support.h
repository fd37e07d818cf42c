// What the files of the RocksDB engine share.
#ifndef KV739_KV_ROCKS_SUPPORT_H_
#define KV739_KV_ROCKS_SUPPORT_H_

#include <rocksdb/slice.h>
#include <rocksdb/status.h>

#include <string>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/string_view.h"
#include "kv/base/log_privacy.h"

namespace kv739::kv {

inline rocksdb::Slice ToSlice(absl::string_view bytes) {
  return rocksdb::Slice(bytes.data(), bytes.size());
}
inline absl::string_view ToView(const rocksdb::Slice& slice) {
  return absl::string_view(slice.data(), slice.size());
}

inline std::string BaseName(const std::string& path) {
  return path.substr(path.rfind('/') + 1);  // npos + 1 is 0
}
inline bool IsManifest(const std::string& path) {
  return BaseName(path).starts_with("MANIFEST-");
}

// RocksDB prints keys as hexadecimal digits after a quote. This hides them.
inline std::string WithoutKeys(std::string text) {
  bool hides = false;
  for (char& c : text) {
    if (!absl::ascii_isxdigit(c)) hides = c == '\'' && keys_hidden_from_logs;
    if (hides && c != '\'') c = '*';
  }
  return text;
}

inline absl::Status ToStatus(const rocksdb::Status& status) {
  if (status.ok()) return absl::OkStatus();
  const std::string what = WithoutKeys(status.ToString());
  if (status.IsCorruption()) return absl::DataLossError(what);
  if (status.IsIncomplete() || status.IsNoSpace()) {
    return absl::ResourceExhaustedError(what);
  }
  if (status.IsInvalidArgument()) return absl::InvalidArgumentError(what);
  return absl::InternalError(what);
}

// Of a read that has failed twice: what the disk refuses to read is lost here,
// as what fails its checksum is.
inline absl::Status ToReadStatus(const rocksdb::Status& status) {
  return status.IsIOError()
             ? absl::DataLossError(WithoutKeys(status.ToString()))
             : ToStatus(status);
}

}  // namespace kv739::kv

#endif  // KV739_KV_ROCKS_SUPPORT_H_
