#include "server/frontend/http/keys/folder_listing.h"

#include <iterator>

#include "kv/base/key_prefix.h"
#include "kv/base/types.h"

namespace kv739::http_frontend {

absl::string_view FolderListing::FolderOf(absl::string_view key) const {
  const size_t at = delimiter_.empty() ? absl::string_view::npos
                                       : key.find(delimiter_, prefix_.size());
  return key.substr(0,
                    at == absl::string_view::npos ? 0 : at + delimiter_.size());
}

void FolderListing::Add(absl::string_view key) {
  const absl::string_view folder = FolderOf(key);
  Item& item = items_[std::string(folder.empty() ? key : folder)];
  item.is_folder = !folder.empty();
  ++item.keys;
}

std::optional<std::string> FolderListing::AddInOrder(const kv::ScanPage& page) {
  for (const kv::ScanPage::Entry& entry : page.entries) {
    if (full() && FolderOf(entry.key) != items_.rbegin()->first) {
      return entry.key;
    }
    Add(entry.key);
  }
  if (!page.more) return std::nullopt;
  const auto last = items_.rbegin();
  if (items_.empty() || FolderOf(page.next_from) != last->first) {
    return page.next_from;
  }
  last->second.skipped = true;
  std::string next = kv::PrefixEnd(last->first);
  if (next == kv::PrefixEnd(prefix_)) return std::nullopt;
  return next;
}

size_t FolderListing::bytes() const {
  constexpr size_t kNodeBytes = 96;
  return items_.size() * (kv::kMaxKeyBytes + kNodeBytes);
}

}  // namespace kv739::http_frontend
