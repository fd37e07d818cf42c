// A key's value with its attributes, and every form in which it is stored or
// moved (docs/internals/storage_format.md). Other code passes a StoredValue on
// as a whole.
//
// Each encoder, each decoder and the hash bind all fields by a structured
// binding, so a new field does not compile until all of them handle it.
#ifndef KV739_KV_FORMAT_STORED_VALUE_H_
#define KV739_KV_FORMAT_STORED_VALUE_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/base/item.h"
#include "kv/base/types.h"
#include "kv/format/records.h"

namespace kv739::kv {

struct StoredValue {
  Version version = 0;      // 0: the key does not exist
  absl::string_view bytes;  // not owned
  Millis expiry = 0;        // on the clock of the key's slot; 0: never
  ValueType type = ValueType::kBytes;
  // Its time is up at `now`, on the same clock.
  bool IsDue(Millis now) const { return expiry != 0 && expiry < now; }
  Millis TimeLeft(Millis now) const {
    if (expiry == 0) return 0;
    return expiry > now ? expiry - now : 1;
  }
  // With the time that is left at `now`.
  ItemView ItemAt(Millis now) const {
    return {bytes, version, TimeLeft(now), expiry, type};
  }
  bool exists() const { return version != 0; }
  bool operator==(const StoredValue&) const = default;
};

// Covers the key and all fields. The checksums of records and of slot moves are
// made from it.
uint64_t HashValue(absl::string_view key, const StoredValue& value);

// The record in the store: a header with a checksum, then the bytes. `key` is
// the engine's whole key, so a record under the wrong key is detected. Large
// old values of sessions have this form too.
inline constexpr size_t kValueHeaderBytes = 14;  // without an expiry
// Replaces *out, and reuses its memory.
void EncodeValueRecord(absl::string_view key, const StoredValue& value,
                       std::string* out);
// The same without `value.bytes`, for Batch::PutParts().
void EncodeValueHeader(absl::string_view key, const StoredValue& value,
                       std::string* out);
// False if the record is corrupt or has an unknown format or flag. On success,
// out->bytes is the end of `record`.
bool DecodeValueRecord(absl::string_view key, absl::string_view record,
                       StoredValue* out);
// The same without comparing the checksum, so nothing of `out` may be passed
// on.
bool PeekAtValueRecord(absl::string_view record, StoredValue* out);

// Reads and decodes a record of an Engine or a View. The result points into
// *record. DATA_LOSS if the record is corrupt.
template <typename Store>
absl::StatusOr<StoredValue> ReadValue(const Store& store, raft::GroupId group,
                                      absl::string_view key,
                                      std::string* record) {
  const absl::StatusOr<bool> found = store.Get(key, record);
  if (!found.ok()) return found.status();
  StoredValue value;
  if (*found && !DecodeValueRecord(key, *record, &value)) {
    return Damaged(group, "value");
  }
  return value;
}

// The form in the pages of a slot move, in messages and in the Raft log. A page
// has attributes only if one of its values needs them, so that servers below
// feature level 5 can read all others.
inline bool NeedsAttributes(const StoredValue& value) {
  return value.expiry != 0 || value.type != ValueType::kBytes;
}
void AppendMovedValue(const StoredValue& value, bool attributes,
                      std::string* out);
bool ReadMovedValue(Reader* in, bool attributes, StoredValue* out);

}  // namespace kv739::kv

#endif  // KV739_KV_FORMAT_STORED_VALUE_H_
