// Listings of only some chains. A backup has thousands of files for each day.
#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "client/backup/files/repository.h"

namespace kv739::backup {
namespace {

Catalog CatalogOf(std::vector<StoredFile> files) {
  std::ranges::sort(files, {}, &StoredFile::name);
  return Catalog::FromListing(files);
}

}  // namespace

absl::StatusOr<std::vector<ChainStart>> Repository::ListStarts() {
  const absl::StatusOr<std::vector<StoredFile>> top = storage_.ListTop();
  if (!top.ok()) return top.status();
  manifests_ = events_ = {};
  outside_.clear();
  std::map<std::string, ChainStart> chains;
  for (const StoredFile& file : *top) {
    const std::string folder(FolderOf(file.name));
    if (ChainDate(folder)) {
      chains[folder].folder = folder;
    } else {
      outside_.push_back(file);
    }
  }
  // A chain whose first files arrive late seems to begin later than it does. So
  // the one that seemed to be the newest is listed again.
  for (size_t n = 0; n + 1 < starts_.size(); ++n) {
    const auto chain = chains.find(starts_[n].folder);
    if (chain != chains.end()) chain->second = starts_[n];
  }
  std::vector<std::string> unknown;
  for (const auto& [folder, start] : chains) {
    if (start.number == 0) unknown.push_back(folder);
  }
  const auto first = storage_.ListFirst(unknown);
  if (!first.ok()) return first.status();
  for (const StoredFile& file : *first) {
    const std::optional<FileName> name = FileName::Parse(file.name);
    if (!name || !std::ranges::binary_search(unknown, name->chain)) continue;
    ChainStart& start = chains[name->chain];
    if (start.number == 0) start.number = name->number;
    if (!start.manifest && name->IsManifest()) start.manifest = name;
  }
  starts_.clear();
  for (auto& [folder, start] : chains) starts_.push_back(std::move(start));
  std::ranges::stable_sort(starts_, {}, &ChainStart::number);
  return starts_;
}

absl::Status Repository::ListAfter(const std::string& after,
                                   std::vector<StoredFile>* files) {
  absl::StatusOr<std::vector<StoredFile>> listing = storage_.ListAfter(after);
  if (!listing.ok()) return listing.status();
  std::erase_if(*listing, [&after](const StoredFile& file) {
    return FolderOf(file.name) != FolderOf(after) || file.name <= after;
  });
  NoteListing(*listing);
  files->insert(files->end(), listing->begin(), listing->end());
  return absl::OkStatus();
}

absl::StatusOr<Catalog> Repository::ListRecent(const std::string& after) {
  if (absl::Status status = ListStarts().status(); !status.ok()) return status;
  const bool has_own =
      std::ranges::contains(starts_, FolderOf(after), &ChainStart::folder);
  std::vector<StoredFile> files = outside_;
  bool is_last = false;
  for (auto chain = starts_.rbegin(); chain != starts_.rend() && !is_last;
       ++chain) {
    const bool is_own = chain->folder == FolderOf(after);
    is_last = has_own ? is_own : !CatalogOf(files).Points().empty();
    absl::Status status =
        ListAfter(is_own ? after : chain->folder + "/", &files);
    if (!status.ok()) return status;
  }
  return CatalogOf(std::move(files));
}

absl::StatusOr<Catalog> Repository::ListOld(uint64_t unix_ms,
                                            const std::string& also) {
  if (absl::Status status = ListStarts().status(); !status.ok()) return status;
  std::vector<StoredFile> files;
  bool is_old = false;
  for (auto chain = starts_.rbegin(); chain != starts_.rend(); ++chain) {
    is_old = is_old || ChainDate(chain->folder) <= unix_ms;
    if (!is_old && chain->folder != also) continue;
    absl::Status status = ListAfter(chain->folder + "/", &files);
    if (!status.ok()) return status;
  }
  return CatalogOf(std::move(files));
}

absl::StatusOr<ChainHead> Repository::ReadHead(const std::string& folder) {
  const auto start = std::ranges::find(starts_, folder, &ChainStart::folder);
  std::optional<FileName> first;
  if (start != starts_.end()) first = start->manifest;
  if (!first) {  // it may have come since
    std::vector<StoredFile> files;
    if (absl::Status status = ListAfter(folder + "/", &files); !status.ok())
      return status;
    for (const Catalog::File& file : Catalog::FromListing(files).files) {
      if (!first && file.name.IsManifest()) first = file.name;
    }
  }
  if (!first) {
    return absl::DataLossError(
        absl::StrCat("chain ", folder, " has no manifest"));
  }
  const absl::StatusOr<Chain> chain = LoadChain(*first);
  if (!chain.ok()) return chain.status();
  return chain->head;
}

}  // namespace kv739::backup
