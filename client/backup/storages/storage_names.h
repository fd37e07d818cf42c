// File names and listings, which are the same in every storage.
#ifndef KV739_CLIENT_BACKUP_STORAGES_STORAGE_NAMES_H_
#define KV739_CLIENT_BACKUP_STORAGES_STORAGE_NAMES_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "client/backup/storage.h"

namespace kv739::backup {

// More than a year of `backup follow`.
inline constexpr size_t kMaxListedFiles = 10'000'000;

// The part of a name before or after its slash. It cannot begin with a dot.
bool IsNamePart(absl::string_view part);
bool IsStorageName(absl::string_view name);
absl::Status CheckStorageName(absl::string_view name);

// `text` for a message: shortened, and with '?' for all but printable ASCII.
std::string PrintableText(absl::string_view text);

// Sorts by name and removes duplicates.
void SortListing(std::vector<StoredFile>* files);

absl::Status FileTooLarge(absl::string_view url);
absl::Status TooManyFiles(absl::string_view url);

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_STORAGE_NAMES_H_
