// A hash that is stored as a tree reaches other clients than Redis in the form
// of a small one: its pages are joined into one value while that fits
// (docs/internals/collections.md). Any thread.
#ifndef KV739_KV_READ_JOINED_HASH_H_
#define KV739_KV_READ_JOINED_HASH_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "kv/format/stored_value.h"
#include "kv/request/scan_page.h"
#include "kv/store/engine.h"
#include "raft/types.h"

namespace kv739::kv {

// False unless `root` is that of a hash which may fit. It reads no page.
bool MayJoinHash(ValueType type, absl::string_view root);

// `value` is that of `key`, and `view` has its pages. If it is a hash that
// fits, it gets ValueType::kHash and points to `joined`. Any other value stays,
// and so does a hash that lacks a page. Errors are those of the store.
absl::Status JoinHash(const View& view, raft::GroupId group, Slot slot,
                      absl::string_view key, StoredValue* value,
                      std::string* joined);

// The same with another source of pages.
using PageReader =
    absl::FunctionRef<absl::StatusOr<StoredValue>(const std::string& key)>;
absl::Status JoinHash(PageReader read, absl::string_view key,
                      StoredValue* value, std::string* joined);

// The same for an entry of a scan or a range. Only an extended request gets the
// root of a collection, and a backup gets every root.
absl::Status JoinListedHash(const View& view, raft::GroupId group, Slot slot,
                            absl::string_view key, const ScanRequest& request,
                            StoredValue* value, std::string* joined);

// The same for a value that the key had before `view`. Pages change in place,
// so it is joined only if the key still has it, or if the caller knows that it
// was `replaced` as a whole, which leaves the pages as they were.
absl::Status JoinEarlierHash(const View& view, raft::GroupId group,
                             absl::string_view key, bool replaced,
                             StoredValue* value, std::string* joined);

}  // namespace kv739::kv

#endif  // KV739_KV_READ_JOINED_HASH_H_
