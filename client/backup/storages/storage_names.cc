#include "client/backup/storages/storage_names.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace kv739::backup {

bool IsNamePart(absl::string_view part) {
  return !part.empty() && part.front() != '.' &&
         std::all_of(part.begin(), part.end(), [](char c) {
           return absl::ascii_islower(c) || absl::ascii_isdigit(c) ||
                  c == '.' || c == '_' || c == '-';
         });
}

bool IsStorageName(absl::string_view name) {
  const size_t slash = name.find('/');
  if (slash == absl::string_view::npos) return IsNamePart(name);
  return IsNamePart(name.substr(0, slash)) &&
         IsNamePart(name.substr(slash + 1));
}

absl::Status CheckStorageName(absl::string_view name) {
  if (IsStorageName(name)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "\"", PrintableText(name), "\" is not the name of a backup's file"));
}

std::string PrintableText(absl::string_view text) {
  constexpr size_t kLongest = 300;
  std::string result(text.substr(0, kLongest));
  for (char& c : result) {
    if (!absl::ascii_isprint(c)) c = '?';
  }
  if (text.size() > kLongest) result += "...";
  return result;
}

void SortListing(std::vector<StoredFile>* files) {
  std::sort(
      files->begin(), files->end(),
      [](const StoredFile& a, const StoredFile& b) { return a.name < b.name; });
  files->erase(std::unique(files->begin(), files->end()), files->end());
}

absl::Status FileTooLarge(absl::string_view url) {
  return absl::DataLossError(
      absl::StrCat(url, " is corrupt: no file of a backup is larger than ",
                   kMaxFileBytes, " bytes"));
}

absl::Status TooManyFiles(absl::string_view url) {
  return absl::FailedPreconditionError(absl::StrCat(
      url, " has more than ", kMaxListedFiles,
      " files: use a location that holds only this backup, and prune it"));
}

}  // namespace kv739::backup
